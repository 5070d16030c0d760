//! The protocol case by case.

use super::*;
use Outcome::{Fail, Pass};
use quorate_rules::fixtures::Cluster;
use quorate_rules::fixtures::scenarios::{EU, US, app, freeze, refused, two_see};

fn conclusion(cluster: &Cluster) -> String {
    cluster
        .telling()
        .explain(&"app".parse().unwrap(), None)
        .unwrap()
        .conclusion
}

#[test]
fn a_quorum_of_sites_moves_the_service_once() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    cluster.sees(1, EU, Fail, 3);
    assert_eq!(cluster.step(), [], "one site alone");
    let forming = "1 of 3 sites report eu down, 2 needed. No switch yet: one to us could come in 3 s at the earliest.";
    assert_eq!(conclusion(&cluster), forming);
    cluster.sees(2, EU, Fail, 2);
    assert_eq!(cluster.step(), [], "two failures are too few");
    cluster.sees(2, EU, Fail, 3);
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(2))]);
    assert_eq!(
        cluster.step(),
        [],
        "the intent is open: nothing more is due"
    );
    let open = cluster.service("app").open().cloned().unwrap();
    assert_eq!(
        (open.from.unwrap().as_str(), open.to.as_str(), open.epoch),
        ("eu", "us", Epoch(2))
    );
    assert_eq!(open.evidence.get().regions["eu"].tally.down, 2);
    cluster.settle("app");
    cluster.sees(3, EU, Fail, 3);
    assert_eq!(cluster.step(), [], "one outage, one switch (invariant 11)");
    assert_eq!(cluster.service("app").serving().unwrap().as_str(), "us");
    assert_eq!(
        cluster
            .service("app")
            .switches()
            .map(|s| s.epoch.0)
            .collect::<Vec<_>>(),
        [2, 1]
    );
}

#[test]
fn rules_block_an_automatic_switch_and_say_why() {
    type Hold = fn(&mut Cluster);
    let cases: [(&str, Hold, Rule); 5] = [
        ("frozen", |c| freeze(c, Some("app")), Rule::Frozen),
        ("cluster frozen", |c| freeze(c, None), Rule::Frozen),
        (
            "candidate down",
            |c| drop((c.sees(1, US, Fail, 3), c.sees(2, US, Fail, 3))),
            Rule::CandidateUp,
        ),
        (
            "active region coming back",
            |c| drop((c.sees(1, EU, Pass, 1), c.sees(2, EU, Pass, 1))),
            Rule::ActiveDown,
        ),
        (
            "candidate begins to fail",
            |c| drop((c.sees(1, US, Fail, 1), c.sees(2, US, Fail, 1))),
            Rule::CandidateUp,
        ),
    ];
    for (name, hold, rule) in cases {
        let mut cluster = app();
        cluster.pass_time(Duration::from_secs(601));
        cluster.sees(1, EU, Fail, 3);
        cluster.sees(2, EU, Fail, 3);
        assert_eq!(cluster.state.due().len(), 1, "{name}: due without the rule");
        let intent = Action::Authorise(cluster.state.due().remove(0));
        hold(&mut cluster);
        assert_eq!(cluster.step(), [], "{name}");
        assert_eq!(
            refused(&cluster.apply(intent)),
            Some(rule),
            "{name}: the log refuses it as well"
        );
        let explained = conclusion(&cluster);
        assert!(
            explained.contains(&format!("Blocked by {rule}: ")) || rule == Rule::ActiveDown,
            "{name}: {explained}"
        );
    }
}

/// The first switch leaves a region at once. After it, a region that came back must stay up for a while.
#[test]
fn the_new_region_dies_soon_after_a_failover() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    two_see(&mut cluster, EU, Fail);
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(2))]);
    cluster.settle("app");
    cluster.pass_time(Duration::from_secs(20));
    two_see(&mut cluster, EU, Pass);
    cluster.pass_time(Duration::from_secs(10));
    two_see(&mut cluster, US, Fail);
    assert_eq!(cluster.step(), [], "eu is up for 10 s only");
    assert!(
        conclusion(&cluster).contains("Blocked by steady: 20 s left"),
        "{}",
        conclusion(&cluster)
    );
    // An election must not restart the wait.
    cluster.elect();
    for node in [1, 2, 3] {
        cluster.sees(node, EU, Pass, 3);
        cluster.sees(node, US, Fail, 3);
    }
    cluster.pass_time(Duration::from_secs(19));
    assert_eq!(cluster.step(), []);
    cluster.pass_time(Duration::from_secs(1));
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(3))]);
    assert_eq!(cluster.service("app").frozen(), None);
}

#[test]
fn a_manual_switch_overrides_a_rule_only_by_its_name() {
    let mut cluster = app();
    freeze(&mut cluster, Some("app"));
    let response = cluster.apply(cluster.manual("app", "us", &[]));
    assert_eq!(
        response,
        Response::Authorised(Epoch(2)),
        "a freeze blocks only automatic switches"
    );
    // A switch back takes a new epoch, and a region that is down must be named.
    for node in [1, 2] {
        cluster.sees(node, EU, Fail, 3);
    }
    assert_eq!(
        refused(&cluster.apply(cluster.manual("app", "eu", &[]))),
        Some(Rule::CandidateUp)
    );
    let response = cluster.apply(cluster.manual("app", "eu", &["candidate-up"]));
    assert_eq!(response, Response::Authorised(Epoch(3)));
    let app = cluster.service("app");
    let rules = &app.open().unwrap().evidence.get().rules;
    assert!(
        rules
            .iter()
            .any(|result| result.rule == Rule::CandidateUp && result.overridden),
        "the evidence names it"
    );
    assert_eq!(
        app.frozen().unwrap().reason.to_string(),
        "switched to eu, which was down",
        "nothing undoes it at once"
    );
    let explained = |cluster: &Cluster| {
        let explanation = cluster
            .telling()
            .explain(&"app".parse().unwrap(), Some(&"eu".parse().unwrap()))
            .unwrap();
        assert_eq!(
            (
                explanation.intent,
                explanation.rules.len(),
                explanation.due,
                explanation.forecast
            ),
            (None, 0, false, None),
            "no switch to speak of"
        );
        explanation.conclusion
    };
    assert_eq!(explained(&cluster), "epoch 3 is under way to `eu` already");
    cluster.settle("app");
    assert_eq!(explained(&cluster), "`eu` is the active region already");
    let response = cluster.apply(cluster.manual("app", "eu", &["candidate-up"]));
    assert_eq!(
        response,
        Response::Authorised(Epoch(4)),
        "an operator may have the record written again"
    );
}

#[test]
fn a_stalled_switch_is_explained_by_what_users_get() {
    let mut cluster = app();
    for node in [1, 2] {
        cluster.sees(node, EU, Fail, 3);
    }
    cluster.step();
    let text = Some("the DNS server refuses the key".to_owned());
    cluster.apply(Action::Stalled {
        service: "app".parse().unwrap(),
        text,
    });
    assert_eq!(
        conclusion(&cluster),
        "DNS still answers eu, which is down. us is up at 3 of 3 sites. Epoch 2 is under way to us, but it is stuck: the DNS \
         server refuses the key. Why eu is down: timeout."
    );
    for node in [1, 2] {
        cluster.sees(node, EU, Pass, 3);
    }
    let text = conclusion(&cluster);
    assert!(
        text.ends_with(
            "refuses the key. eu is up. To call off the switch: `quoratectl switch abort app`."
        ),
        "{text}"
    );
    cluster.apply(Action::Authorise(
        cluster
            .state
            .planner(cluster.service("app"))
            .withdrawal()
            .unwrap(),
    ));
    let text = conclusion(&cluster);
    assert!(
        text.starts_with(
            "eu is up at 3 of 3 sites. The switch was called off. Epoch 3 returns to eu"
        ),
        "{text}"
    );
}

#[test]
fn a_failback_waits_until_the_region_is_up_for_long() {
    let mut app = service("app", &["eu", "us"]);
    app.policy.failback = Failback::Automatic;
    let mut cluster = Cluster::serving(&[app]);
    cluster.pass_time(Duration::from_secs(601));
    for node in [1, 2] {
        cluster.sees(node, EU, Fail, 3);
    }
    cluster.step();
    cluster.settle("app");
    for node in [1, 2] {
        cluster.sees(node, EU, Pass, 2);
    }
    cluster.pass_time(Duration::from_secs(599));
    assert_eq!(cluster.step(), []);
    assert_eq!(
        conclusion(&cluster),
        "us is up at 3 of 3 sites. A switch to eu is due in 1 s. Blocked by steady: 1 s left until eu is up long enough \
         (1 automatic switch in the last hour). The service is protected."
    );
    cluster.pass_time(Duration::from_secs(1));
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(3))]);
    assert_eq!(
        cluster.service("app").open().unwrap().cause,
        Cause::Failback
    );
}

#[test]
fn a_failover_that_was_not_sent_can_be_aborted() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    assert_eq!(
        cluster.apply(cluster.abort("app", "eu")),
        Response::Refused(Refusal::NothingToAbort(Epoch(1)))
    );
    for node in [1, 2] {
        cluster.sees(node, EU, Fail, 3);
    }
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(2))]);
    cluster.cannot_send("app", 0);
    // Compare and set: the epoch must be the one that follows, and the region the one that was active.
    let mut late = cluster.abort("app", "eu");
    if let Action::Authorise(intent) = &mut late {
        intent.epoch = Epoch(2);
    }
    assert!(matches!(
        cluster.apply(late),
        Response::Refused(Refusal::Epoch { .. })
    ));
    let elsewhere = Response::Refused(Refusal::NothingToGoBackTo(Epoch(2)));
    assert_eq!(cluster.apply(cluster.abort("app", "us")), elsewhere);

    // The verdict on eu does not block it, because traffic is still there. Its evidence says so.
    let abort = cluster.abort("app", "eu");
    assert_eq!(cluster.apply(abort.clone()), Response::Authorised(Epoch(3)));
    let app = cluster.service("app");
    let open = app.open().cloned().unwrap();
    assert_eq!(
        (
            open.from.unwrap().as_str(),
            open.to.as_str(),
            open.cause.by()
        ),
        ("us", "eu", "ann")
    );
    let evidence = open.evidence.get();
    let up = evidence
        .rules
        .iter()
        .find(|result| result.rule == Rule::CandidateUp)
        .unwrap();
    assert!(
        up.overridden && up.detail.to_string().starts_with("1 of 3"),
        "{up:?}"
    );
    assert_eq!(
        app.history().back().unwrap().status(),
        SwitchStatus::Superseded
    );
    assert!(
        matches!(
            cluster.apply(abort),
            Response::Refused(Refusal::Epoch { .. })
        ),
        "the same abort twice"
    );
    let again = Response::Refused(Refusal::NothingToGoBackTo(Epoch(3)));
    assert_eq!(
        cluster.apply(cluster.abort("app", "us")),
        again,
        "an abort is not aborted"
    );
    let late = Action::Written {
        service: "app".parse().unwrap(),
        epoch: Epoch(2),
        receipts: BTreeMap::new(),
    };
    assert_eq!(
        cluster.apply(late),
        Response::Refused(Refusal::NotOpen(Epoch(2))),
        "the aborted one is over"
    );
    cluster.settle("app");
    assert_eq!(cluster.service("app").serving().unwrap().as_str(), "eu");
    assert_eq!(cluster.step(), [], "the cluster does not undo the abort");
    let explained = conclusion(&cluster);
    assert!(
        explained
            .contains("Blocked by frozen: service frozen by ann: switched to eu, which was down"),
        "{explained}"
    );
}
