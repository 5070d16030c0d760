//! Ordinary mistakes: a probe with a typing error, and records that are changed outside Quorate.

use super::*;
use Outcome::{Fail, Pass};
use quorate_rules::fixtures::Cluster;
use quorate_rules::fixtures::mistakes::{EU, app};

const US: u32 = 1;

/// A typing error in a probe is no outage.
#[test]
fn a_probe_that_never_passed_takes_no_region_down() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    let mut app = service("app", &["eu", "us"]);
    app.regions[0].probes[0].timeout = Duration::from_millis(7);
    assert_eq!(cluster.apply_service(&app), Response::Done);
    let (edited, eu) = (
        cluster.service("app").endpoints()[0][0].0,
        "eu".parse().unwrap(),
    );
    assert_eq!(
        cluster.state.catalogue().endpoints.len(),
        3,
        "the old probe goes on"
    );
    for node in [1, 2, 3] {
        cluster.sees(node, edited, Fail, 9);
    }
    assert_eq!(
        cluster.service("app").verdict(&eu),
        Verdict::Up,
        "the old probe passes"
    );
    assert_eq!(cluster.step(), []);
    let why = cluster
        .telling()
        .readiness(cluster.service("app"))
        .not_protected()
        .unwrap();
    assert_eq!(
        why,
        "probe 1 of eu has passed from 0 of 3 sites: timeout (the earlier probe still counts)"
    );
    assert_eq!(
        cluster.state.health(cluster.service("app")).site_votes(&eu)[0].reason,
        "1 of 1 probes pass"
    );
    let conclusion = cluster
        .telling()
        .explain(&"app".parse().unwrap(), None)
        .unwrap()
        .conclusion;
    assert_eq!(
        conclusion,
        format!("eu is up at 3 of 3 sites. No switch is planned. Not protected: {why}.")
    );
    cluster.elect();
    for node in [1, 2, 3] {
        cluster.sees(node, US, Pass, 2);
        cluster.sees(node, edited, Fail, 9);
        cluster.sees(node, EU, Fail, 3);
    }
    assert_eq!(
        cluster.service("app").verdict(&eu),
        Verdict::Down,
        "both fail"
    );
    assert_eq!(cluster.step().len(), 1);
}

#[test]
fn only_the_first_probes_that_never_passed_are_named() {
    let mut cluster = app();
    let mut app = service("app", &["eu", "us"]);
    let probe = app.regions[0].probes[0].clone();
    app.regions[0].probes.extend((1..=5).map(|ms| Probe {
        timeout: Duration::from_millis(ms),
        ..probe.clone()
    }));
    assert_eq!(cluster.apply_service(&app), Response::Done);
    let why = cluster
        .telling()
        .readiness(cluster.service("app"))
        .not_protected()
        .unwrap();
    assert!(
        why.matches("has passed from").count() == 3 && why.ends_with("; and 2 more"),
        "{why}"
    );
}

#[test]
fn a_proven_probe_decides_alone() {
    let mut cluster = app();
    let mut app = service("app", &["eu", "us"]);
    app.regions[0].probes[0].timeout = Duration::from_millis(7);
    cluster.apply_service(&app);
    let (edited, eu) = (
        cluster.service("app").endpoints()[0][0].0,
        "eu".parse().unwrap(),
    );
    cluster.sees(1, edited, Pass, 1);
    cluster.sees(2, edited, Pass, 1);
    assert_eq!(
        cluster.state.catalogue().endpoints.len(),
        2,
        "a quorum has seen it pass: the old one is gone"
    );
    assert_eq!(
        cluster
            .telling()
            .readiness(cluster.service("app"))
            .not_protected(),
        None
    );
    cluster.sees(3, edited, Fail, 3);
    cluster.pass_time(Duration::from_secs(4));
    cluster.sees(1, edited, Fail, 3);
    assert_eq!(
        cluster.service("app").verdict(&eu),
        Verdict::Undecided,
        "site c never saw it pass, and saw it fail while the others did"
    );
    cluster.sees(2, edited, Fail, 3);
    assert_eq!(cluster.service("app").verdict(&eu), Verdict::Down);
    // A site that joins later counts at once, because a quorum had seen the probe pass.
    let position = Position {
        term: 1,
        index: cluster.index,
    };
    let voters = [
        (1, "a".parse().unwrap()),
        (3, "c".parse().unwrap()),
        (4, "d".parse().unwrap()),
    ]
    .into();
    cluster.state.set_voters(position, voters);
    cluster.sees(4, edited, Fail, 3);
    assert_eq!(
        cluster.service("app").verdict(&eu),
        Verdict::Down,
        "sites a and d"
    );
    cluster.state.check().unwrap();
}

/// A cluster that serves `eu`, before any probe has run.
fn adopted(app: &Service) -> Cluster {
    let mut cluster = Cluster::three();
    cluster.apply_service(app);
    let (service, to) = ("app".parse().unwrap(), "eu".parse().unwrap());
    cluster.apply(Action::Authorise(Intent {
        service,
        epoch: Epoch(1),
        to,
        cause: Cause::Adopt,
        found: None,
    }));
    cluster.settle("app");
    cluster
}

fn conclusion(cluster: &Cluster) -> String {
    cluster
        .telling()
        .explain(&"app".parse().unwrap(), None)
        .unwrap()
        .conclusion
}

#[test]
fn a_service_that_is_created_during_an_outage_says_how_to_leave_it() {
    let mut cluster = adopted(&service("app", &["eu", "us"]));
    for node in [1, 2, 3] {
        cluster.sees(node, EU, Fail, 9);
        cluster.sees(node, US, Pass, 2);
    }
    let advice = "seen it pass. If eu is really down: `quoratectl switch start app --to us`.";
    assert!(
        conclusion(&cluster).contains(advice),
        "{}",
        conclusion(&cluster)
    );
    // One site is no quorum, however long the outage lasts.
    cluster.sees(1, EU, Pass, 1);
    cluster.sees(1, EU, Fail, 9);
    assert!(
        conclusion(&cluster).contains(advice),
        "{}",
        conclusion(&cluster)
    );
}

#[test]
fn a_probe_that_never_passed_hides_no_failures_of_another_one() {
    let mut app = service("app", &["eu", "us"]);
    let mut second = app.regions[0].probes[0].clone();
    second.timeout = Duration::from_millis(7);
    app.regions[0].probes.push(second);
    let mut cluster = adopted(&app);
    let (mistyped, proven, us) = (0, 1, 2);
    for node in [1, 2, 3] {
        cluster.sees(node, us, Pass, 2);
        cluster.sees(node, mistyped, Fail, 9);
        cluster.sees(node, proven, Pass, 2);
        cluster.sees(node, proven, Fail, 1);
    }
    let explanation = cluster.telling().explain(&app.name, None).unwrap();
    assert!(
        explanation
            .conclusion
            .contains("No switch yet: one to us could come in"),
        "{}",
        explanation.conclusion
    );
    assert!(
        explanation.forecast > Some(cluster.state.log_time()),
        "two more failures are needed"
    );
    let votes = cluster
        .state
        .health(cluster.service("app"))
        .site_votes(&app.regions[0].name);
    assert_eq!(votes[0].reason, "probe 2: 1 of 3 failures: timeout");
}

#[test]
fn a_standby_that_never_passed_is_neither_promised_nor_recommended() {
    let mut cluster = adopted(&service("app", &["eu", "us"]));
    for node in [1, 2, 3] {
        cluster.sees(node, US, Fail, 9);
        cluster.sees(node, EU, Pass, 2);
        cluster.sees(node, EU, Fail, 3);
    }
    let text = conclusion(&cluster);
    assert!(
        text.contains("No switch: eu stays active.")
            && text.contains("Only if you know that us works"),
        "{text}"
    );
}

#[test]
fn a_provider_that_cannot_be_read_is_part_of_the_conclusion() {
    let mut cluster = app();
    cluster.apply(Action::Stalled {
        service: "app".parse().unwrap(),
        text: Some("BADSIG".to_owned()),
    });
    assert_eq!(
        conclusion(&cluster),
        "eu is up at 3 of 3 sites. No switch is planned. A switch may fail: BADSIG."
    );
}

#[test]
fn drift_is_explained_first_and_with_its_command() {
    let mut not_adopted = Cluster::three();
    not_adopted.apply_service(&service("app", &["eu", "us"]));
    for node in [1, 2, 3] {
        not_adopted.sees(node, EU, Fail, 9);
        not_adopted.sees(node, US, Pass, 9);
    }
    for (mut cluster, live) in [(app(), "eu"), (not_adopted, "us")] {
        let text = Some("it answers 192.0.2.99".to_owned());
        cluster.apply(Action::Drift {
            service: "app".parse().unwrap(),
            text,
            is_foreign: true,
            targets: vec![],
            is_elsewhere: false,
        });
        let text = conclusion(&cluster);
        assert!(
            text.starts_with("The record ") && text.contains("--override drift`"),
            "{text}"
        );
        let advice =
            format!("192.0.2.99. To overwrite it: `quoratectl switch start app --to {live} ");
        assert!(text.contains(&advice), "{text}");
    }
}

#[test]
fn a_record_that_is_reset_again_sends_the_operator_to_its_cause() {
    let why = LeftToPerson::ResetAgain("eu".parse().unwrap()).describe();
    assert!(why.contains("find out what changes it"), "{why}");
}
