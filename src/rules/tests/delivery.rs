//! Decisions and their delivery, with three regions and two providers.

use super::*;
use crate::fixtures::delivery::{
    AP, EU, MINUTE, US, all_see, answers, deliver, fail_over, holds, serving, two_providers,
};

fn placement(cluster: &Cluster) -> String {
    cluster.service("app").placement().unwrap().to_string()
}

/// The leader has sent nothing, and withdraws the decision if it can.
fn withdraw(cluster: &mut Cluster) -> Option<String> {
    let intent = cluster.state.planner(cluster.service("app")).withdrawal()?;
    assert!(matches!(
        cluster.apply(Action::Authorise(intent)),
        Response::Authorised(_)
    ));
    Some(placement(cluster))
}

fn freeze(cluster: &mut Cluster) {
    let freeze = Freeze {
        by: "ann".into(),
        reason: "works".into(),
        until: None,
    };
    cluster.apply(Action::Freeze {
        service: None,
        freeze,
    });
}

fn roll_out(cluster: &mut Cluster, to: &str, steps: &str) {
    let plan = RolloutPlan {
        to: to.parse().unwrap(),
        steps: steps.parse().unwrap(),
        every: MINUTE,
        by: "ann".into(),
        reason: String::new(),
    };
    let service = "app".parse().unwrap();
    let change = RolloutChange::Start(plan);
    assert_eq!(
        cluster.apply(Action::Rollout { service, change }),
        Response::Done
    );
    cluster.step();
}

fn holder(cluster: &Cluster) -> Option<&str> {
    let holder = cluster
        .service("app")
        .lease_holder(cluster.state.log_time());
    holder.map(RegionName::as_str)
}

#[test]
fn a_withdrawal_leads_to_where_traffic_is() {
    // One provider has taken eu -> us. Then us -> ap stalls, and us returns.
    let mut cluster = serving();
    fail_over(&mut cluster, EU);
    holds(&mut cluster, 0);
    fail_over(&mut cluster, US);
    assert_eq!(withdraw(&mut cluster), None);
    all_see(&mut cluster, US, Outcome::Pass);
    assert_eq!(withdraw(&mut cluster).unwrap(), "us");

    // No provider has taken either, and eu returns.
    let mut cluster = serving();
    fail_over(&mut cluster, EU);
    fail_over(&mut cluster, US);
    all_see(&mut cluster, EU, Outcome::Pass);
    assert_eq!(withdraw(&mut cluster).unwrap(), "eu");
}

#[test]
fn an_abort_takes_no_traffic_to_a_dead_or_removed_region() {
    let mut cluster = serving();
    fail_over(&mut cluster, EU);
    let target = |cluster: &Cluster| cluster.service("app").abort_target();
    assert!(
        matches!(target(&cluster), Err(Refusal::WayBackDown { .. })),
        "a write may be under way"
    );

    cluster.cannot_send("app", 0);
    cluster.cannot_send("app", 1);
    assert_eq!(
        target(&cluster).unwrap().as_str(),
        "eu",
        "traffic never left"
    );
    cluster.delivers("app", 1, RecordReport::Sending);
    assert!(matches!(target(&cluster), Err(Refusal::WayBackDown { .. })));

    cluster.cannot_send("app", 1);
    let mut without_eu = two_providers();
    without_eu.regions.remove(0);
    assert_eq!(cluster.apply_service(&without_eu), Response::Done);
    assert!(matches!(target(&cluster), Err(Refusal::WayBackRemoved(_))));
}

#[test]
fn a_repeated_command_changes_neither_the_way_back_nor_an_abort() {
    let mut cluster = serving();
    for _ in 0..2 {
        cluster.apply(cluster.manual("app", "us", &[]));
        holds(&mut cluster, 0);
    }
    assert_eq!(
        cluster.apply(cluster.abort("app", "eu")),
        Response::Authorised(Epoch(4))
    );

    let mut shorter = two_providers();
    shorter.records[0].ttl = 30;
    cluster.apply_service(&shorter);
    assert_eq!(
        cluster.service("app").abort_target(),
        Err(Refusal::NothingToGoBackTo(Epoch(5)))
    );
}

#[test]
fn a_rollout_returns_to_its_own_region() {
    let mut cluster = serving();
    cluster.apply(cluster.manual("app", "us", &[]));
    deliver(&mut cluster);
    roll_out(&mut cluster, "ap", "100");
    deliver(&mut cluster);
    fail_over(&mut cluster, AP);
    assert_eq!(placement(&cluster), "us");
}

#[test]
fn a_freeze_keeps_the_shares_of_a_rollout() {
    let mut cluster = serving();
    roll_out(&mut cluster, "us", "20,60,100");
    deliver(&mut cluster);
    cluster.pass_time(MINUTE);
    cluster.step();
    assert_eq!(placement(&cluster), "40% eu, 60% us");

    freeze(&mut cluster);
    assert_eq!(withdraw(&mut cluster).unwrap(), "80% eu, 20% us");
    deliver(&mut cluster);
    assert_eq!(cluster.step(), []);
    cluster.apply(Action::Unfreeze { service: None });
    cluster.step();
    assert_eq!(
        placement(&cluster),
        "40% eu, 60% us",
        "the step is taken again"
    );
    deliver(&mut cluster);

    fail_over(&mut cluster, US);
    freeze(&mut cluster);
    assert_eq!(withdraw(&mut cluster).unwrap(), "40% eu, 60% us");
    cluster.apply(Action::Unfreeze { service: None });
    cluster.step();
    assert_eq!(placement(&cluster), "eu", "and so is the way back");
}

#[test]
fn a_dead_regions_value_is_known_beside_others_and_after_the_file_has_changed() {
    let rrset = |lasts: &[u8]| RrSet {
        ttl: 60,
        values: lasts
            .iter()
            .map(|last| RecordValue::A([192, 0, 2, *last].into()))
            .collect(),
    };
    let dead_in = |cluster: &Cluster, lasts| {
        cluster
            .service("app")
            .dead_region_in(&rrset(lasts))
            .map(ToString::to_string)
    };

    let mut cluster = serving();
    let mut moved = two_providers();
    moved.regions[0]
        .values
        .insert(RecordType::A, rrset(&[50]).values);
    cluster.apply_service(&moved);
    deliver(&mut cluster);
    assert_eq!(dead_in(&cluster, &[50, 99]), None, "eu is up");

    fail_over(&mut cluster, EU);
    assert_eq!(dead_in(&cluster, &[50, 99]).unwrap(), "eu");
    assert_eq!(dead_in(&cluster, &[0]).unwrap(), "eu", "its former address");
    assert_eq!(
        dead_in(&cluster, &[2, 99]),
        None,
        "ap is up, and the other one is somebody's decision"
    );
}

#[test]
fn a_silent_nameserver_holds_a_rollout_only_until_the_alarm() {
    let mut cluster = serving();
    roll_out(&mut cluster, "us", "50,100");
    for record in 0..2 {
        holds(&mut cluster, record);
        answers(&mut cluster, record, NameserverLine::SILENT);
    }
    let mut lagging = cluster.clone();
    answers(&mut lagging, 0, "old");
    for (mut cluster, expected) in [(cluster, "us"), (lagging, "50% eu, 50% us")] {
        cluster.pass_time(MINUTE);
        cluster.step();
        assert_eq!(placement(&cluster), expected);
    }
}

#[test]
fn only_a_new_primary_waits_for_the_lease() {
    let mut cluster = serving();
    let mut shorter = two_providers();
    shorter.records[0].ttl = 30;
    cluster.apply_service(&shorter);
    assert_eq!(holder(&cluster), Some("eu"));
    deliver(&mut cluster);
    roll_out(&mut cluster, "us", "50,100");
    assert_eq!(holder(&cluster), Some("eu"));

    // No provider ever answers. The wait counts from an entry after the decision.
    fail_over(&mut cluster, EU);
    cluster.pass_time(MINUTE);
    assert_eq!(holder(&cluster), None);
    let (service, epoch) = cluster.state.unbegun_lease_waits().pop().unwrap();
    cluster.apply(Action::BeginLeaseWait { service, epoch });
    cluster.pass_time(LEASE);
    assert_eq!(holder(&cluster), None);
    cluster.pass_time(Duration::from_secs(1));
    assert_eq!(holder(&cluster), Some("us"));

    // Us has had leases, so eu waits although it had them before.
    all_see(&mut cluster, EU, Outcome::Pass);
    cluster.apply(cluster.manual("app", "eu", &[]));
    holds(&mut cluster, 0);
    assert_eq!(holder(&cluster), None);
    cluster.apply(cluster.manual("app", "us", &[]));
    assert_eq!(holder(&cluster), Some("us"), "eu never got one");
}

#[test]
fn a_simulated_switch_stops_no_job() {
    let mut app = two_providers();
    let mut cluster = serving();
    app.observe_only = true;
    cluster.apply_service(&app);
    cluster.apply(Action::Authorise(Intent {
        service: app.name,
        epoch: Epoch(2),
        to: "eu".parse().unwrap(),
        cause: Cause::Adopt,
        found: None,
    }));
    fail_over(&mut cluster, EU);
    assert_eq!(holder(&cluster), Some("eu"));
}

#[test]
fn fences_may_be_missing_until_the_next_decision_and_for_an_hour_at_most() {
    let may_lack = |cluster: &Cluster| {
        let delivery = cluster.service("app").delivery();
        delivery.may_lack_fences(cluster.state.log_time())
    };
    let mut cluster = serving();
    assert!(!may_lack(&cluster));
    cluster.apply(Action::ReleaseFences { service: None });

    let mut switched = cluster.clone();
    fail_over(&mut switched, EU);
    assert!(!may_lack(&switched));

    cluster.pass_time(MINUTE * 59);
    assert!(may_lack(&cluster));
    cluster.pass_time(MINUTE);
    assert!(!may_lack(&cluster));
}
