//! The forecasts of `explain`, and the maintenance windows.

use std::time::Duration;

use proptest::prelude::*;

use quorate_rules::Outcome::{Fail, Pass};

use super::*;

fn explain(cluster: &Cluster) -> Explanation {
    cluster
        .state
        .explain(&"app".parse().unwrap(), None)
        .unwrap()
}

fn rule(explained: &Explanation, rule: Rule) -> &RuleForecast {
    explained
        .rules
        .iter()
        .find(|forecast| forecast.result.rule == rule)
        .unwrap()
}

fn app(steady: u64) -> Cluster {
    let mut app = service("app", &["west", "east"]);
    app.policy.steady = Duration::from_secs(steady);
    Cluster::serving(&[app])
}

#[test]
fn every_rule_answers() {
    let mut back = service("app", &["west", "east"]);
    back.policy.failback = Failback::Automatic;
    back.regions[0].dynamodb = Some(Table {
        table: "t".into(),
        region: "eu-west-3".into(),
    });
    back.policy.max_replication_lag = Some(Duration::from_secs(2));
    let mut cluster = Cluster::serving(&[back]);
    cluster.apply(cluster.manual("app", "east", &[]));
    cluster.settle("app");
    let explained = explain(&cluster);
    for name in [
        "frozen",
        "steady",
        "candidate-up",
        "gate:dynamodb-replica",
        "gate:dynamodb-lag",
        "window",
    ] {
        let found = rule(&explained, name.parse().unwrap());
        assert!(!found.result.detail.to_string().is_empty(), "{found:?}");
    }
    assert_eq!(
        rule(&explained, Rule::GateLag).result.outcome,
        RuleOutcome::Unknown
    );
    assert_eq!(
        (explained.forecast, explained.blocked_by),
        (None, Some(Rule::GateReplica)),
        "time alone brings no sample"
    );
}

/// Interval 2 s, timeout 1 s, fall 3: the third failure of a site that failed twice comes an interval after the second, which may
/// itself have taken a second.
#[test]
fn a_forming_verdict_has_a_forecast() {
    let mut cluster = app(0);
    let quiet = explain(&cluster);
    assert!(
        quiet.conclusion
            == "west is up at 3 of 3 sites. No switch is planned. The service is protected.",
        "{}",
        quiet.conclusion
    );
    assert_eq!(
        quiet.forecast,
        Some(cluster.state.log_time().after(Duration::from_secs(3))),
        "3 failures: 2 intervals less a timeout"
    );

    cluster.sees(1, 0, Fail, 2);
    cluster.sees(2, 0, Fail, 1);
    let explained = explain(&cluster);
    assert_eq!(explained.due_at, None, "time alone brings no verdict");
    assert_eq!(
        rule(&explained, Rule::ActiveDown).forecast,
        Some(LogTime(3000)),
        "two sites are needed, the second has two to go"
    );
    assert_eq!(explained.blocked_by, Some(Rule::ActiveDown));
    let forming = "0 of 3 sites report west down, 2 needed. No switch yet: one to east could come in 3 s at the earliest.";
    assert_eq!(explained.conclusion, forming);

    cluster.pass_time(Duration::from_secs(2));
    cluster.sees(2, 0, Fail, 2);
    assert_eq!(
        explain(&cluster).forecast,
        Some(LogTime(3000)),
        "site 2 from 2 s, site 1 since 1 s"
    );
    cluster.sees(1, 0, Fail, 3);
    cluster.sees(2, 0, Fail, 3);
    let due = explain(&cluster);
    assert_eq!(
        (due.due, due.forecast, due.blocked_by),
        (true, Some(cluster.state.log_time()), None)
    );
}

#[test]
fn the_rule_that_clears_last_is_named_unless_one_waits_for_a_person() {
    let mut cluster = app(0);
    cluster
        .state
        .rules
        .suppose_file(|app, _| app.policy.steady = Duration::from_secs(600));
    cluster.pass_time(Duration::from_secs(1));
    // The other region came back just now.
    for outcome in [Fail, Pass] {
        cluster.sees(1, 1, outcome, 3);
        cluster.sees(2, 1, outcome, 3);
    }
    cluster.sees(1, 0, Fail, 2);
    let explained = explain(&cluster);
    assert_eq!(
        (explained.forecast, explained.blocked_by),
        (Some(LogTime(601_000)), Some(Rule::Steady))
    );
    let freeze = Freeze {
        by: "ann".into(),
        reason: "migration".into(),
        until: None,
    };
    cluster.apply(Action::Freeze {
        service: None,
        freeze,
    });
    let explained = explain(&cluster);
    assert_eq!(
        (explained.forecast, explained.blocked_by),
        (None, Some(Rule::Frozen))
    );
    assert_eq!(
        rule(&explained, Rule::Steady).forecast,
        Some(LogTime(601_000)),
        "each rule keeps its own"
    );
}

/// 26 December 2026, 02:30 UTC, a Saturday.
const SATURDAY: u64 = 1_798_252_200_000;

#[test]
fn a_window_blocks_only_automatic_switches() {
    let mut app = service("app", &["west", "east"]);
    app.policy.steady = Duration::ZERO;
    app.policy.windows = vec!["Sat 02:00-04:00".parse().unwrap()];
    let mut cluster = Cluster::serving(&[app]);
    let at = |cluster: &mut Cluster, wall, action| {
        cluster.index += 1;
        let command = Command {
            at: LogTime(cluster.now),
            wall,
            action,
        };
        cluster.state.apply(
            Position {
                term: 1,
                index: cluster.index,
            },
            &command,
        )
    };
    assert_eq!(
        rule(&explain(&cluster), Rule::Window).result.outcome,
        RuleOutcome::Unknown,
        "no stamp was seen"
    );
    for node in 1..=3 {
        cluster.sees(node, 0, Fail, 3);
    }
    at(&mut cluster, SATURDAY, Action::Tick);
    let explained = explain(&cluster);
    let window = rule(&explained, Rule::Window);
    assert_eq!(
        window.result.detail.to_string(),
        "`Sat 02:00-04:00` is open until Sat 2026-12-26 04:00 UTC, 1 h 30 m left"
    );
    assert_eq!(
        (explained.due_at, explained.blocked_by),
        (Some(LogTime(90 * 60_000)), Some(Rule::Window))
    );
    assert_eq!(cluster.state.due(), []);

    // The log refuses a leader that proposes it all the same with a stamp in the window.
    let failover = {
        let mut free = cluster.state.clone();
        free.rules.suppose_file(|app, _| app.policy.windows.clear());
        free.due().remove(0)
    };
    let refused = at(&mut cluster, SATURDAY, Action::Authorise(failover.clone()));
    assert!(
        matches!(
            &refused,
            Response::Refused(Refusal::Rule {
                rule: Rule::Window,
                ..
            })
        ),
        "{refused:?}"
    );

    // A clock that jumps out of the window allows the switch, which still needs its verdict.
    at(&mut cluster, SATURDAY + 90 * 60_000, Action::Tick);
    assert_eq!(cluster.state.due(), [failover]);
    // A clock that jumps back blocks it again.
    at(&mut cluster, SATURDAY, Action::Tick);
    assert_eq!(cluster.state.due(), []);
    let manual = cluster.manual("app", "east", &[]);
    assert_eq!(
        at(&mut cluster, SATURDAY, manual),
        Response::Authorised(Epoch(2))
    );
}

#[test]
fn a_jump_of_the_wall_clock_causes_no_switch() {
    let mut app = service("app", &["west", "east"]);
    app.policy.windows = vec!["daily 03:00-04:00".parse().unwrap()];
    let mut cluster = Cluster::serving(&[app]);
    for wall in [0, 1, SATURDAY, SATURDAY + 3_600_000, 1, u64::MAX] {
        cluster.index += 1;
        let command = Command {
            at: LogTime(cluster.now),
            wall,
            action: Action::Tick,
        };
        cluster.state.apply(
            Position {
                term: 1,
                index: cluster.index,
            },
            &command,
        );
        assert_eq!(cluster.state.due(), [], "{wall}");
    }
}

#[test]
fn wall_time_is_kept_only_for_windows() {
    let mut cluster = app(0);
    cluster.apply(Action::Tick);
    let command = Command {
        at: LogTime(1),
        wall: SATURDAY,
        action: Action::Tick,
    };
    cluster
        .state
        .apply(Position { term: 1, index: 99 }, &command);
    assert_eq!(
        cluster.state.wall(),
        0,
        "clusters without windows store no wall time"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Sites probe at any phase, answers take any time, and the region dies at any moment. The switch is never due before its
    /// forecast.
    #[test]
    fn the_forecast_is_a_lower_bound(
        phases in prop::array::uniform3(0_u64..20), dies in prop::array::uniform3(0_u64..120),
        late in prop::collection::vec(0_u64..10, 256), steady in prop::sample::select(vec![0_u64, 5, 9]),
    ) {
        let mut cluster = app(steady);
        let mut counts = [[2_u32, 0]; 3];
        let (mut pending, mut late): (Vec<(u64, usize, bool)>, _) = (vec![], late.into_iter().cycle());
        let mut bound = LogTime(0);
        for tick in 0..400_u64 {
            cluster.now = tick * 100;
            cluster.heartbeats();
            for (site, phase) in phases.iter().enumerate() {
                if tick % 20 == *phase {
                    pending.push((tick + late.next().unwrap_or_default(), site, tick >= dies[site]));
                }
            }
            for (_, site, failed) in pending.extract_if(.., |(reported, ..)| *reported == tick) {
                let [passes, fails] = &mut counts[site];
                (*passes, *fails) = if failed { (0, *fails + 1) } else { (*passes + 1, 0) };
                let (outcome, count) = if failed { (Fail, *fails) } else { (Pass, *passes) };
                cluster.sees(site as u64 + 1, 0, outcome, count);
            }
            let explained = explain(&cluster);
            if explained.due {
                prop_assert!(cluster.state.log_time() >= bound, "due at {:?}, never before {bound:?}", cluster.state.log_time());
                return Ok(());
            }
            bound = bound.max(explained.forecast.unwrap_or_default());
        }
        prop_assert!(false, "the region died and nothing was due");
    }
}

#[test]
fn sites_look_at_a_failure_until_it_is_confirmed_or_old() {
    let mut quick = service("app", &["west", "east"]);
    quick.policy.confirm = Some(Duration::from_secs(1));
    let mut cluster = Cluster::serving(&[quick, service("slow", &["west", "east"])]);
    let failing = |cluster: &Cluster| {
        cluster
            .state
            .unconfirmed_failures()
            .into_iter()
            .map(|id| id.0)
            .collect::<Vec<_>>()
    };
    let endpoints = cluster.state.catalogue().endpoints;
    let [app, slow] = ["app", "slow"].map(|name| {
        endpoints
            .iter()
            .find(|e| e.service.as_str() == name)
            .unwrap()
    });
    assert_eq!(
        [app, slow].map(|endpoint| endpoint.confirm_interval.as_millis()),
        [500, 2000]
    );
    cluster.sees(1, app.id.0, Fail, 1);
    cluster.sees(1, slow.id.0, Fail, 1);
    assert_eq!(
        failing(&cluster),
        [app.id.0],
        "only where the policy asks for it"
    );
    cluster.sees(1, app.id.0, Fail, 3);
    assert!(failing(&cluster).is_empty(), "three failures are certain");
    cluster.sees(2, app.id.0, Fail, 1);
    cluster.pass_time(Duration::from_secs(10));
    assert!(failing(&cluster).is_empty(), "nobody went on probing");
}
