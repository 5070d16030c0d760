//! How a replay judges: which switches were false, and which outages were missed. Also with several active regions, and drains.

use std::time::Duration;

use quorate::history::replay::{self, CandidatePolicies, Options, PolicyOutcome};
use quorate::rules::{Action, ClusterVersion, DeployId, Freeze, Response};

use super::policies::{POLICY, events, fault, replay};
use crate::common::recording::{self, World};

const ALL_ACTIVE: &str = "fall = 3\nrise = 2\nsteady = '100ms'\nactive = 'all'\n";

/// A world in which these regions fail for all sites, from one second to another.
fn world_of(file: String, outages: &[(&str, u64, u64)]) -> World {
    let mut world = World::new(&[file], 1_000);
    for (region, from, to) in outages {
        world
            .faults
            .push(fault(region, from * 1_000, to * 1_000, &[1, 2, 3]));
    }
    world
}

fn file(policy: &str) -> String {
    recording::service("app", 1, "1s", policy)
}

/// Runs until the outages are over.
fn record(file: String, outages: &[(&str, u64, u64)]) -> World {
    let mut world = world_of(file, outages);
    let end = world.faults.iter().map(|fault| fault.to).max().unwrap();
    world.run(end + 20_000);
    world
}

fn candidate(policy: &str) -> Options {
    let file = ("candidate.toml".to_owned(), format!("[policy]\n{policy}"));
    Options {
        candidates: CandidatePolicies::new(vec![file], vec![]),
        ..Options::default()
    }
}

/// Each switch after the adoption, with the regions that it leads to.
fn moves(outcome: &PolicyOutcome) -> Vec<String> {
    let switches = outcome.switches.iter().skip(1);
    switches
        .map(|switch| format!("{} {}", switch.cause, switch.active_regions.join("+")))
        .collect()
}

#[track_caller]
fn assert_about(ms: u64, seconds: u64) {
    assert!(
        ms.abs_diff(seconds * 1_000) <= 1_000,
        "{ms} ms, not {seconds} s"
    );
}

#[test]
fn a_failure_during_a_deploy_is_an_outage_only_if_it_outlasts_the_deploy() {
    for (until, outages) in [(35, 0), (80, 1)] {
        let mut world = world_of(file(POLICY), &[("west", 10, until)]);
        world.apply(Action::RaiseVersion(ClusterVersion::proposed()));
        world.run(8_000);
        world.apply(Action::BeginDeploy {
            services: ["app".parse().unwrap()].into(),
            id: DeployId(1),
            freeze: Freeze {
                by: "ci".into(),
                reason: "deploy".into(),
                until: None,
            },
            lasts: Duration::from_secs(40),
        });
        world.run(100_000);
        let report = replay(&world, &Options::default());
        assert_eq!(report.outages.len(), outages, "until {until} s");
        assert_eq!(report.recorded.missed, []);
        assert_eq!(report.recorded.false_switches, 0);
    }
}

#[test]
fn only_a_brief_failure_makes_a_failover_false() {
    for (seconds, false_switches) in [(4, 1), (9, 1), (12, 0), (60, 0), (240, 0)] {
        let world = record(file(POLICY), &[("west", 10, 10 + seconds)]);
        let outcome = replay(&world, &Options::default()).recorded;
        assert_eq!(moves(&outcome), ["failover east"]);
        assert_eq!(outcome.false_switches, false_switches, "{seconds} s");
        assert_eq!(outcome.missed, []);
        assert_about(outcome.on_failed_ms, 2);
    }
}

#[test]
fn a_slow_policy_is_late_or_misses_the_outage() {
    let world = record(file(POLICY), &[("west", 10, 70)]);
    let late = replay(&world, &candidate("fall = 56")).candidate;
    assert_eq!(moves(&late), ["failover east"]);
    assert_eq!(late.false_switches, 0);
    assert!(late.on_failed_ms > 54_000, "{late:?}");

    let never = replay(&world, &candidate("fall = 90")).candidate;
    assert_eq!(never.missed.len(), 1);
    assert_about(never.on_failed_ms, 60);
}

#[test]
fn a_crash_loop_is_one_outage() {
    let world = record(
        file(POLICY),
        &[("west", 10, 17), ("west", 19, 26), ("west", 28, 35)],
    );
    let report = replay(&world, &Options::default());
    assert_eq!(report.outages.len(), 1);
    assert_eq!(report.recorded.false_switches, 0);
}

#[test]
fn a_total_outage_is_reported_whichever_region_returns_first() {
    for (east_returns, west_returns, missed) in [(270, 260, 1), (260, 270, 0)] {
        let world = record(
            file(POLICY),
            &[("east", 10, east_returns), ("west", 20, west_returns)],
        );
        for false_within in [None, Some(Duration::from_mins(10))] {
            let report = replay(
                &world,
                &Options {
                    false_within,
                    ..Options::default()
                },
            );
            let [total] = &report.total_outages[..] else {
                panic!("{:?}", report.total_outages);
            };
            assert_about(total.to_wall_ms.unwrap() - total.from_wall_ms, 240);
            assert_eq!(report.recorded.missed.len(), missed);
            assert!(report.recorded.on_failed_ms >= 240_000);
        }
    }
}

#[test]
fn an_outage_ends_with_its_service() {
    let mut world = world_of(file("fall = 90"), &[("west", 10, 100)]);
    world.run(30_000);
    let service = "app".parse().unwrap();
    assert_eq!(
        world.apply(Action::RemoveService { service }),
        Response::Done
    );
    world.now = 100_000;
    world.apply(Action::Tick);
    assert_about(
        replay(&world, &Options::default()).recorded.on_failed_ms,
        20,
    );
}

#[test]
fn a_spare_probe_that_fails_is_no_outage() {
    let file = recording::service("app", 2, "1s", POLICY)
        .replace("name = 'west'", "name = 'west'\nneed = 1");
    let mut world = world_of(file, &[]);
    world.run(10_000);
    world
        .broken
        .push(world.state.services()["app"].endpoints()[0][0]);
    world.run(40_000);
    assert_eq!(replay(&world, &Options::default()).outages, []);
}

#[test]
fn a_dead_address_counts_only_while_it_gets_traffic() {
    let file = recording::service("app", 2, "1s", POLICY)
        .replace("['192.0.2.2']", "['192.0.2.2', '192.0.2.3']")
        .replace("192.0.2.2/1", "192.0.2.3/1");
    let mut world = world_of(file, &[("west", 20, 90)]);
    world.run(10_000);
    world
        .broken
        .push(world.state.services()["app"].endpoints()[1][1]);
    world.run(60_000);

    let report = replay(&world, &Options::default());
    assert_eq!(moves(&report.recorded), ["failover east"]);
    assert_eq!(report.outages[0].address, "192.0.2.3".parse().ok());
    assert_eq!(report.total_outages, []);
    assert_eq!(report.recorded.missed, []);
    assert_about(report.recorded.on_failed_ms, 2);
}

#[test]
fn each_active_region_is_judged() {
    let world = record(file(ALL_ACTIVE), &[("east", 20, 60), ("east", 90, 94)]);
    let report = replay(
        &world,
        &candidate("active = 'all'\nsteady = '100ms'\nfall = 90"),
    );
    assert!(report.reproduces_recording);
    assert_eq!(events(&report.recorded.switches), events(&report.actual));
    assert!(replay::svg(&report).contains("west + east"));

    let recorded = &report.recorded;
    assert_eq!(
        moves(recorded),
        [
            "join west+east",
            "leave west",
            "join west+east",
            "leave west",
            "join west+east"
        ]
    );
    assert_eq!(recorded.false_switches, 1);
    assert_about(recorded.detection_max_ms.unwrap(), 2);
    assert_eq!(recorded.missed, []);

    assert_eq!(report.candidate.missed.len(), 1);
    assert_eq!(report.candidate.missed[0].region, "east");
    assert_about(report.candidate.on_failed_ms, 44);
}

#[test]
fn a_candidate_may_have_one_active_region_or_all() {
    let outages = [("east", 20, 60)];
    let all = replay(&record(file(POLICY), &outages), &candidate(ALL_ACTIVE));
    assert_eq!(
        moves(&all.candidate),
        ["join west+east", "leave west", "join west+east"]
    );

    // This replay begins with a state in which both regions are active.
    let options = Options {
        since: Some(recording::WALL + 15_000),
        ..candidate(POLICY)
    };
    let one = replay(&record(file(ALL_ACTIVE), &outages), &options);
    assert_about(one.recorded.on_failed_ms, 2);
    assert_eq!(one.candidate.on_failed_ms, 0);
}

fn drain(world: &mut World, region: &str, lasts: Option<Duration>) {
    let action = Action::Drain {
        region: region.parse().unwrap(),
        by: "ada".into(),
        reason: "repairs".into(),
        lasts,
    };
    assert_eq!(world.apply(action), Response::Done);
}

#[test]
fn a_drain_moves_a_service_from_where_each_policy_has_it() {
    let mut world = record(file(POLICY), &[("west", 10, 14)]);
    drain(&mut world, "west", None);
    world.faults.push(fault("west", 40_000, 70_000, &[1, 2, 3]));
    world.run(80_000);

    let report = replay(&world, &candidate("fall = 9\nsteady = '100ms'"));
    assert_eq!(moves(&report.recorded), ["failover east"]);
    assert_eq!(moves(&report.candidate), ["drain east"]);
    assert_eq!(report.candidate.false_switches, 0);
    assert_eq!(report.candidate.missed, []);
}

#[test]
fn a_drain_and_its_end_are_repeated() {
    for (region, left) in [("west", "drain east"), ("east", "drain west")] {
        let mut world = world_of(file(ALL_ACTIVE), &[]);
        world.run(20_000);
        drain(&mut world, region, Some(Duration::from_secs(60)));
        world.run(100_000);

        let report = replay(&world, &Options::default());
        assert!(report.reproduces_recording);
        assert_eq!(events(&report.recorded.switches), events(&report.actual));
        let moves = moves(&report.recorded);
        assert_eq!(moves[1], left);
        assert!(moves[2].starts_with("join"), "{moves:?}");
        assert_eq!(report.recorded.false_switches, 0);
    }
}

#[test]
fn a_drained_server_leaves_under_the_policy_that_has_its_region_active() {
    let two_servers = recording::service("app", 2, "1s", POLICY)
        .replace(
            "['192.0.2.1'] }",
            "['192.0.2.1', '192.0.2.9'] }\nmin_up = 1",
        )
        .replace("192.0.2.1/1", "192.0.2.9/1");
    let mut world = world_of(two_servers, &[("west", 10, 14)]);
    world.apply(Action::RaiseVersion(ClusterVersion::proposed()));
    world.run(30_000);
    let address = "192.0.2.9".parse().unwrap();
    world.apply(Action::DrainServer {
        address,
        by: "ada".into(),
        reason: "repairs".into(),
        lasts: None,
    });
    world.run(40_000);
    world.apply(Action::UndrainServer { address });
    world.run(60_000);

    let report = replay(&world, &candidate("fall = 9\nsteady = '100ms'"));
    assert_eq!(moves(&report.recorded), ["failover east"]);
    assert_eq!(moves(&report.candidate), ["drain west", "addresses west"]);
}
