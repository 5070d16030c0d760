//! Decisions and their delivery, with three regions and two providers.

use super::*;
use quorate_rules::fixtures::Cluster;
use quorate_rules::fixtures::delivery::{
    AP, EU, MINUTE, US, all_see, answers, deliver, fail_over, holds, serving,
};

fn status(cluster: &Cluster) -> ServiceStatus {
    cluster.telling().status(cluster.service("app"))
}

#[test]
fn a_reset_is_corrected_while_another_provider_is_down() {
    let mut cluster = serving();
    fail_over(&mut cluster, EU);
    holds(&mut cluster, 0);
    cluster.cannot_send("app", 1);
    cluster.reset("app", 0, "eu");
    let restore = cluster
        .state
        .planner(cluster.service("app"))
        .answer_outside_change();
    assert_eq!(
        cluster.apply(Action::Authorise(restore.unwrap().unwrap())),
        Response::Authorised(Epoch(3))
    );
    assert!(
        status(&cluster).stalled.is_some(),
        "the second provider is still down"
    );

    // Each record is corrected once.
    deliver(&mut cluster);
    let is_corrected = |cluster: &Cluster| {
        cluster
            .state
            .planner(cluster.service("app"))
            .answer_outside_change()
            .unwrap()
            .is_ok()
    };
    cluster.reset("app", 0, "eu");
    assert!(!is_corrected(&cluster));
    cluster.reset("app", 1, "eu");
    assert!(is_corrected(&cluster));
}

#[test]
fn time_alone_observes_no_switch() {
    let mut cluster = serving();
    fail_over(&mut cluster, EU);
    holds(&mut cluster, 0);
    answers(&mut cluster, 0, "new");
    assert_eq!(status(&cluster).phase, Phase::Authorised);
    holds(&mut cluster, 1);
    let mut quick = cluster.clone();
    answers(&mut quick, 1, "new");
    assert_eq!(
        status(&quick).phase,
        Phase::Written,
        "the first answer may be old"
    );
    answers(&mut cluster, 0, "new");
    answers(&mut cluster, 1, "old");
    assert_eq!(
        (status(&cluster).phase, status(&cluster).stalled),
        (Phase::Written, None)
    );

    cluster.pass_time(MINUTE);
    answers(&mut cluster, 1, NameserverLine::SILENT);
    assert_eq!(status(&cluster).phase, Phase::Written);
    assert_eq!(
        status(&cluster).stalled.unwrap().describe(),
        "app.example.com A at second: not every nameserver answers the new values after 1 m, ns: old"
    );
    answers(&mut cluster, 1, "new");
    assert_eq!(
        (status(&cluster).phase, status(&cluster).stalled),
        (Phase::Serving, None)
    );

    // The nameserver goes back to an old zone.
    answers(&mut cluster, 1, "old");
    cluster.pass_time(MINUTE);
    assert!(status(&cluster).stalled.is_some());
}

#[test]
fn a_blocked_failover_is_news_during_a_switch_and_outlasts_an_election() {
    let blocked = Topic::Blocked("app".parse().unwrap());
    let mut cluster = serving();
    fail_over(&mut cluster, EU);
    all_see(&mut cluster, AP, Outcome::Fail);
    all_see(&mut cluster, US, Outcome::Fail);
    assert!(cluster.telling().news()[&blocked].contains("ALL regions are down"));

    cluster.elect();
    assert!(!cluster.telling().news().contains_key(&blocked));
    assert!(!cluster.telling().is_over(&blocked));
    all_see(&mut cluster, US, Outcome::Pass);
    assert!(cluster.telling().is_over(&blocked));
}

#[test]
fn drift_is_over_only_when_the_nameservers_answer_the_decision_that_replaced_it() {
    let mut cluster = serving();
    let drift = Topic::Drift("app".parse().unwrap());
    cluster.reset("app", 0, "ap");
    assert!(cluster.telling().news().contains_key(&drift));

    cluster.apply(cluster.manual("app", "us", &[]));
    (0..2).for_each(|record| holds(&mut cluster, record));
    answers(&mut cluster, 0, "new");
    answers(&mut cluster, 1, "ap");
    assert!(!cluster.telling().news().contains_key(&drift));
    assert!(!cluster.telling().is_over(&drift));

    answers(&mut cluster, 1, "new");
    assert!(cluster.telling().is_over(&drift));
}

#[test]
fn no_region_is_answered_while_the_first_write_of_a_record_hangs() {
    let mut cluster = Cluster::three();
    cluster.apply_service(&service("app", &["eu", "us"]));
    let eu = "eu".parse().unwrap();
    let adoption = cluster.service("app").next_intent(&eu, Cause::Adopt);
    cluster.apply(Action::Authorise(adoption));
    all_see(&mut cluster, US, Outcome::Pass);
    let switch = cluster.manual("app", "us", &[]);
    assert_eq!(cluster.apply(switch), Response::Authorised(Epoch(2)));

    let answered = |cluster: &Cluster| {
        let telling = cluster.telling();
        join(telling.answered_regions(cluster.service("app")), " ")
    };
    assert_eq!(answered(&cluster), "");
    holds(&mut cluster, 0);
    answers(&mut cluster, 0, "new");
    assert_eq!(answered(&cluster), "us");
}
