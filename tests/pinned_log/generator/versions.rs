//! Scripts for the rules that differ between versions 0 and 1, and for the way from one to the other.

use std::time::Duration;

use quorate_rules::{
    Action, Cause, Departure, Failback, InOutage, Intervention, NextMove, NoticeChange, Placement,
    Practice, Promotion, Refusal, Response, Rule, RuleOutcome, Service, StepPhase, Topic, Version,
};

use super::cluster::Cluster;
use super::dice::Dice;
use super::probes::Trouble;
use super::scripts::{
    app, at_rest_in, authorise, bring_to_rest, decide, degrade, drain, fail_only, fail_probes,
    follow, intervene, manual, pass, quick_file, roll_out, settle,
};
use super::servers::active_active;
use super::watchdogs::{database, lease_wait, push_steps, run_steps};
use super::{files, leader, people};
use crate::fixture::History;

/// Plays one situation in a version, and tells whether the outcome is that of version 1.
type Script = fn(Version) -> (Cluster, bool);

const SCRIPTS: &[(&str, Script)] = &[
    ("a switch before the adoption", switch_unadopted),
    ("the adoption of a part", adopt_part),
    ("a failback to a fresh server", fail_back_early),
    ("a failback to fewer servers", fail_back_to_fewer),
    ("a drained region dies in a window", die_drained_in_window),
    ("a drained region has no verdict", leave_without_verdict),
    ("a dead region returns degraded", return_degraded),
    ("a region joins in part", join_in_part),
    ("a rollout to a degraded region", roll_out_to_degraded),
    ("checks before the fence", check_before_fence),
    ("a standby without a watchdog", avoid_unwatched),
    ("a server dies during the steps", lose_server_in_steps),
    (
        "a server dies before the approval",
        lose_server_before_approval,
    ),
    ("a held switch and a more urgent one", replace_held_switch),
    ("a fence spares the last wait", spare_last_wait),
];

pub fn histories() -> Vec<History> {
    let mut histories = vec![];
    for (name, script) in SCRIPTS {
        for version in [Version::V0, Version::V1] {
            let name = format!("{name}, in version {version}");
            let (cluster, has_new_outcome) = script(version);
            assert_eq!(
                has_new_outcome,
                version == Version::V1,
                "`{name}` misses its rule"
            );
            histories.push(cluster.into_history(&name, 1));
        }
    }
    for moves in [0, 2, 5] {
        let name = format!("a raise after {moves} moves of the steps");
        histories.push(raise_in_steps(moves).into_history(&name, 1));
    }
    histories.push(raise_with_notices().into_history("notices across a raise and a restore", 1));
    for (name, mut cluster) in [
        ("a raise in a rollout", begin_rollout()),
        ("a raise in a practice", begin_practice()),
        ("a raise in a drain", begin_drain()),
        ("a raise while a server leaves", begin_dropping()),
        ("a raise in a relapse", relapse()),
    ] {
        cluster.raise_version();
        settle(&mut cluster);
        for _ in 0..3 {
            pass(&mut cluster, 61_000);
            follow(&mut cluster);
            cluster.health.clear();
        }
        histories.push(cluster.into_history(name, 1));
    }
    histories
}

fn begin_rollout() -> Cluster {
    let mut cluster = roll_out(at_rest_in(Version::V0, quick_file()));
    decide(&mut cluster);
    cluster
}

fn begin_practice() -> Cluster {
    let mut file = quick_file();
    file.policy.practice = Some(Practice {
        window: "daily 00:01-02:00".parse().unwrap(),
        by: "ann".into(),
    });
    let mut cluster = at_rest_in(Version::V0, file);
    pass(&mut cluster, 3_600_000);
    decide(&mut cluster);
    cluster
}

fn begin_drain() -> Cluster {
    let mut cluster = at_rest_in(Version::V0, quick_file());
    drain(&mut cluster, "eu");
    decide(&mut cluster);
    cluster
}

fn begin_dropping() -> Cluster {
    let mut cluster = at_rest_in(Version::V0, files::with_servers(2, 2, Some(1)));
    fail_probes(&mut cluster, &[("eu", 1)]);
    decide(&mut cluster);
    cluster
}

fn relapse() -> Cluster {
    let mut cluster = at_rest_in(Version::V0, quick_file());
    for down in [["eu"].as_slice(), &[], &["eu"]] {
        fail_only(&mut cluster, down);
        pass(&mut cluster, 2_000);
    }
    decide(&mut cluster);
    cluster
}

fn is_authorised(response: &Response) -> bool {
    matches!(response, Response::Authorised(_))
}

fn is_refused_by(response: &Response, meant: Rule) -> bool {
    matches!(response, Response::Refused(Refusal::Rule { rule, .. }) if *rule == meant)
}

fn has_dropped(cluster: &Cluster, region: &str) -> bool {
    !cluster
        .any_service()
        .dropped_in(&region.parse().unwrap())
        .is_empty()
}

fn tolerant(mut file: Service) -> Service {
    file.policy.fall = 2;
    file.policy.fall_among = Some(10);
    file
}

fn promoting(mut file: Service, promotion: Promotion) -> Service {
    file.policy.promotion = promotion;
    file.steps
        .push(files::step("promote", StepPhase::Promote, InOutage::Need));
    file
}

fn unadopted(version: Version, file: Service) -> Cluster {
    let mut cluster = Cluster::new(Dice::new(0), "a", version);
    people::apply_file(&mut cluster, file);
    fail_only(&mut cluster, &[]);
    cluster
}

fn switch_unadopted(version: Version) -> (Cluster, bool) {
    let mut cluster = unadopted(version, database(2));
    let response = authorise(&mut cluster, "us", manual());
    (cluster, is_refused_by(&response, Rule::Drift))
}

fn adopt_part(version: Version) -> (Cluster, bool) {
    let mut cluster = unadopted(version, files::with_servers(2, 2, None));
    let service = cluster.any_service();
    let mut eu = service.config().regions[0].clone();
    eu.probes.truncate(1);
    let mut file = service.config().clone();
    file.regions[0] = eu.clone();
    people::apply_file(&mut cluster, file);

    // No probe tests the missing server, so version 0 cannot leave it out.
    let mut found = Placement::whole(&eu.name);
    found
        .dropped
        .insert(eu.name.clone(), eu.addresses().skip(1).collect());
    let mut intent = leader::intent(&service, &eu.name, Cause::Adopt);
    intent.found = Some(Box::new(found));
    cluster.propose(Action::Authorise(intent));
    let keeps_part = has_dropped(&cluster, "eu");
    (cluster, keeps_part)
}

/// Traffic is in us, and eu has had one of its two servers for an hour.
fn await_failback(version: Version) -> Cluster {
    let mut file = files::with_servers(2, 2, Some(1));
    file.policy.failback = Failback::Automatic;
    let mut cluster = at_rest_in(version, file);
    fail_only(&mut cluster, &["eu"]);
    follow(&mut cluster);
    fail_probes(&mut cluster, &[("eu", 1)]);
    pass(&mut cluster, 3_600_000);
    cluster
}

fn fail_back_early(version: Version) -> (Cluster, bool) {
    let mut cluster = await_failback(version);
    fail_only(&mut cluster, &[]);
    pass(&mut cluster, 2_000);
    let response = authorise(&mut cluster, "eu", Cause::Failback);
    (cluster, is_refused_by(&response, Rule::Steady))
}

fn fail_back_to_fewer(version: Version) -> (Cluster, bool) {
    let mut cluster = await_failback(version);
    let response = authorise(&mut cluster, "eu", Cause::Failback);
    (cluster, !is_authorised(&response))
}

fn die_drained_in_window(version: Version) -> (Cluster, bool) {
    let mut file = quick_file();
    file.policy
        .windows
        .push("daily 00:00-04:00".parse().unwrap());
    let mut cluster = at_rest_in(version, file);
    drain(&mut cluster, "eu");
    fail_only(&mut cluster, &["eu"]);
    let response = authorise(&mut cluster, "us", Cause::Failover);
    (cluster, is_authorised(&response))
}

fn leave(cluster: &mut Cluster, why: Departure) -> Response {
    let region = "us".parse().unwrap();
    authorise(cluster, "eu", Cause::Leave { region, why })
}

/// One of two sites sees us up again, so no quorum calls it up or down.
fn leave_without_verdict(version: Version) -> (Cluster, bool) {
    let mut cluster = bring_to_rest(
        Cluster::new(Dice::new(0), "ab", version),
        active_active(2, 1, None, 1),
    );
    follow(&mut cluster);
    fail_only(&mut cluster, &["us"]);
    cluster.troubles.insert(2, Trouble::Loses("us"));
    fail_only(&mut cluster, &[]);
    drain(&mut cluster, "us");
    let response = leave(&mut cluster, Departure::Drained);
    (cluster, is_authorised(&response))
}

/// us passes again, but not `rise` times in a row.
fn return_degraded(version: Version) -> (Cluster, bool) {
    let mut file = tolerant(active_active(2, 1, None, 1));
    file.policy.rise = 6;
    let mut cluster = at_rest_in(version, file);
    for _ in 0..5 {
        pass(&mut cluster, 2_000);
    }
    follow(&mut cluster);
    fail_only(&mut cluster, &["us"]);
    pass(&mut cluster, 2_000);
    degrade(&mut cluster, "us", 0);
    let response = leave(&mut cluster, Departure::Degraded);
    (cluster, is_authorised(&response))
}

fn join_in_part(version: Version) -> (Cluster, bool) {
    let mut cluster = at_rest_in(version, active_active(3, 3, Some(2), 2));
    fail_probes(
        &mut cluster,
        &[("us", 0), ("us", 1), ("ap", 0), ("ap", 1), ("ap", 2)],
    );
    pass(&mut cluster, 60_000);
    let region = "us".parse().unwrap();
    let response = authorise(&mut cluster, "eu", Cause::Join { region });
    (cluster, is_authorised(&response))
}

fn roll_out_to_degraded(version: Version) -> (Cluster, bool) {
    let mut cluster = at_rest_in(version, tolerant(quick_file()));
    pass(&mut cluster, 2_000);
    let mut cluster = roll_out(cluster);
    decide(&mut cluster);
    settle(&mut cluster);
    degrade(&mut cluster, "us", 0);
    let response = authorise(
        &mut cluster,
        "eu",
        Cause::TakeBack {
            why: "other".into(),
        },
    );
    (cluster, is_authorised(&response))
}

fn check_before_fence(version: Version) -> (Cluster, bool) {
    let mut cluster = at_rest_in(version, promoting(quick_file(), Promotion::Ask));
    authorise(&mut cluster, "us", manual());
    let next = cluster
        .state()
        .sequencer(&cluster.any_service())
        .next_move();
    push_steps(&mut cluster);
    (cluster, matches!(next, Some(NextMove::Check(_))))
}

fn ask_for_leases(cluster: &mut Cluster, regions: &[&str]) {
    for region in regions {
        let region = region.parse().unwrap();
        cluster.propose(Action::Watchdog {
            service: app(),
            region,
        });
    }
}

/// `apply` chooses the candidate itself only where a failover overtakes a pending switch.
fn avoid_unwatched(version: Version) -> (Cluster, bool) {
    let mut file = database(3);
    file.policy.promotion = Promotion::AlwaysAsk;
    let mut cluster = at_rest_in(version, file);
    authorise(&mut cluster, "us", manual());
    ask_for_leases(&mut cluster, &["eu", "ap"]);
    fail_only(&mut cluster, &["eu"]);
    pass(&mut cluster, 5_000);
    let response = authorise(&mut cluster, "ap", Cause::Failover);
    (cluster, is_authorised(&response))
}

fn await_approval(version: Version) -> Cluster {
    let file = promoting(files::with_servers(2, 2, Some(1)), Promotion::AlwaysAsk);
    let mut cluster = at_rest_in(version, file);
    authorise(&mut cluster, "us", manual());
    cluster
}

fn lose_server_in_steps(version: Version) -> (Cluster, bool) {
    let mut cluster = await_approval(version);
    intervene(&mut cluster, Intervention::Approve);
    fail_probes(&mut cluster, &[("us", 1)]);
    push_steps(&mut cluster);
    let leaves_it_out = has_dropped(&cluster, "us");
    (cluster, leaves_it_out)
}

fn lose_server_before_approval(version: Version) -> (Cluster, bool) {
    let mut cluster = await_approval(version);
    fail_probes(&mut cluster, &[("eu", 1)]);
    let region = "eu".parse().unwrap();
    let response = authorise(&mut cluster, "eu", Cause::Addresses { region });
    (cluster, is_authorised(&response))
}

fn replace_held_switch(version: Version) -> (Cluster, bool) {
    let mut file = tolerant(quick_file());
    file.steps
        .push(files::step("scale", StepPhase::Prepare, InOutage::Need));
    let mut cluster = at_rest_in(version, file);
    pass(&mut cluster, 2_000);
    drain(&mut cluster, "eu");
    decide(&mut cluster);
    run_steps(&mut cluster, 2, RuleOutcome::Fail);
    degrade(&mut cluster, "eu", 0);
    pass(&mut cluster, 60_000);
    let response = authorise(&mut cluster, "us", Cause::Degraded);
    (cluster, is_authorised(&response))
}

fn with_fence() -> Service {
    let mut file = quick_file();
    file.policy.lease = Some(Duration::from_secs(3));
    file.steps = vec![
        files::step("fence", StepPhase::Fence, InOutage::Try),
        files::step("catch-up", StepPhase::Fence, InOutage::Skip),
        lease_wait(Some("fence")),
    ];
    promoting(file, Promotion::AlwaysAsk)
}

fn spare_last_wait(version: Version) -> (Cluster, bool) {
    let mut cluster = at_rest_in(version, with_fence());
    pass(&mut cluster, 60_000);
    authorise(&mut cluster, "us", manual());
    intervene(&mut cluster, Intervention::Approve);
    push_steps(&mut cluster);
    let service = cluster.any_service();
    let evidence = service.switches().next().unwrap().evidence.get();
    let knows_loss = evidence
        .lost_writes
        .as_ref()
        .is_some_and(|loss| loss.bound.is_some());
    (cluster, knows_loss)
}

/// Without a move, the switch is not approved yet. After 2 the primary is fenced, and after 5 the promotion runs.
fn raise_in_steps(moves: usize) -> Cluster {
    let mut cluster = at_rest_in(Version::V0, with_fence());
    people::hold_version(&mut cluster);
    pass(&mut cluster, 60_000);
    ask_for_leases(&mut cluster, &["eu", "us"]);
    authorise(&mut cluster, "us", manual());
    if moves > 0 {
        intervene(&mut cluster, Intervention::Approve);
        run_steps(&mut cluster, moves, RuleOutcome::Pass);
    }

    cluster.raise_version();
    intervene(&mut cluster, Intervention::Approve);
    for _ in 0..2 {
        push_steps(&mut cluster);
        pass(&mut cluster, 1_000);
        ask_for_leases(&mut cluster, &["eu", "us"]);
    }
    settle(&mut cluster);
    cluster
}

/// What begins in version 0 has no key, also when it is repeated after a restore.
fn raise_with_notices() -> Cluster {
    let mut cluster = at_rest_in(Version::V0, quick_file());
    fail_only(&mut cluster, &["eu"]);
    decide(&mut cluster);
    leader::notify(&mut cluster);
    cluster.raise_version();
    cluster.raise_version();

    let topics = [
        Topic::NoWrites(app()),
        Topic::Watchdog(app()),
        Topic::WatchdogCertificate(app()),
        Topic::Finding {
            kind: "later".into(),
            service: Some(app()),
            subject: "eu".into(),
        },
        Topic::Planned(Box::new(Topic::Blocked(app()))),
    ];
    let begin = |topic| NoticeChange::Begins {
        topic,
        text: "trouble".into(),
        group: None,
        channels: vec![],
        brief: None,
    };
    let begin_all = || Action::Notices(topics.clone().map(begin).into());
    let sweep = || {
        Action::Notices(vec![NoticeChange::Swept {
            channel: "pager".into(),
        }])
    };
    cluster.propose(begin_all());
    cluster.propose(sweep());

    people::restore(&mut cluster);
    for action in [begin_all(), begin_all(), sweep(), sweep()] {
        cluster.propose(action);
    }
    cluster.keep_snapshot();
    pass(&mut cluster, 10_000);
    leader::notify(&mut cluster);
    cluster
}
