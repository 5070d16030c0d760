//! The protocol case by case.

use super::*;
use Outcome::{Fail, Pass};

const EU: u32 = 0;
const US: u32 = 1;

fn app() -> Cluster {
    Cluster::serving(&[service("app", &["eu", "us"])])
}

fn refused(response: &Response) -> Option<Rule> {
    match response {
        Response::Refused(Refusal::Rule { rule, .. }) => Some(*rule),
        _ => None,
    }
}

fn conclusion(cluster: &Cluster) -> String {
    cluster
        .state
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
fn a_blind_silent_expired_or_old_report_is_never_down() {
    for spoil in ["blind", "silent", "term"] {
        let mut cluster = app();
        cluster.pass_time(Duration::from_secs(601));
        cluster.sees(1, EU, Fail, 3);
        match spoil {
            "blind" => drop(cluster.report(1, vec![], Some("2 of 3 controls fail".into()))),
            "silent" => {
                // Opinions expire after 3 intervals and the timeout: 7 s. Sites 2 and 3 report again, site 1 does not.
                cluster.now += 7_001;
            }
            _ => cluster.elect(),
        }
        for endpoint in [EU, US] {
            cluster.sees(3, endpoint, Pass, 2);
        }
        cluster.sees(2, US, Pass, 2);
        cluster.sees(2, EU, Fail, 3);
        assert_eq!(cluster.step(), [], "{spoil}: only site 2 counts");
        assert_eq!(
            cluster.service("app").verdict(&"eu".parse().unwrap()),
            Verdict::Undecided,
            "{spoil}"
        );
    }
}

#[test]
fn the_log_refuses_a_leader_that_is_wrong_or_late() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    cluster.sees(1, EU, Fail, 3);
    cluster.sees(2, EU, Fail, 3);
    let due = Action::Authorise(cluster.state.due().remove(0));
    // Between the proposal and its entry, site 2 saw the region again.
    cluster.sees(2, EU, Pass, 2);
    assert_eq!(refused(&cluster.apply(due.clone())), Some(Rule::ActiveDown));
    cluster.sees(2, EU, Fail, 3);
    assert_eq!(cluster.apply(due.clone()), Response::Authorised(Epoch(2)));
    assert!(
        matches!(cluster.apply(due), Response::Refused(Refusal::Epoch { .. })),
        "the same intent twice"
    );
    let early = Action::Observed {
        service: "app".parse().unwrap(),
        epoch: Epoch(2),
        answers: vec![],
    };
    assert_eq!(
        cluster.apply(early),
        Response::Refused(Refusal::NotOpen(Epoch(2))),
        "not yet written"
    );
    let wrong = Action::Written {
        service: "app".parse().unwrap(),
        epoch: Epoch(1),
        receipts: BTreeMap::new(),
    };
    assert_eq!(
        cluster.apply(wrong),
        Response::Refused(Refusal::NotOpen(Epoch(1)))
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

fn freeze(cluster: &mut Cluster, service: Option<&str>) {
    let freeze = Freeze {
        by: "ann".into(),
        reason: "release".into(),
        until: None,
    };
    cluster.apply(Action::Freeze {
        service: service.map(|name| name.parse().unwrap()),
        freeze,
    });
}

/// A majority of the nodes agrees.
fn two_see(cluster: &mut Cluster, endpoint: u32, outcome: Outcome) {
    for node in [1, 2] {
        cluster.sees(node, endpoint, outcome, 3);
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
fn a_region_that_flaps_for_an_hour_causes_one_switch() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    let mut switches = 0;
    for minute in 0..60 {
        let outcome = if minute % 2 == 0 { Fail } else { Pass };
        for node in [1, 2, 3] {
            cluster.sees(node, EU, outcome, 3);
        }
        switches += cluster.step().len();
        if cluster.service("app").open().is_some() {
            cluster.settle("app");
        }
        cluster.pass_time(Duration::from_secs(60));
    }
    assert_eq!(switches, 1);
}

#[test]
fn a_target_that_dies_during_the_switch_is_left_at_once() {
    let mut cluster = Cluster::serving(&[service("app", &["eu", "us", "ap"])]);
    cluster.pass_time(Duration::from_secs(601));
    for node in [1, 2] {
        cluster.sees(node, EU, Fail, 3);
    }
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(2))]);
    for node in [1, 2] {
        cluster.sees(node, US, Fail, 3);
    }
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(3))]);
    let app = cluster.service("app");
    assert_eq!(app.open().unwrap().to.as_str(), "ap");
    assert_eq!(
        app.history().back().unwrap().status(),
        SwitchStatus::Superseded
    );
}

/// The provider did not answer during the outage. When it returns, the reason of the switch is gone.
#[test]
fn a_switch_without_a_reason_is_withdrawn() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    two_see(&mut cluster, EU, Fail);
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(2))]);
    let (service, to, epoch) = ("app".parse().unwrap(), "eu".parse().unwrap(), Epoch(3));
    let withdrawal = Action::Authorise(Intent {
        service,
        to,
        epoch,
        cause: Cause::Withdraw,
        found: None,
    });
    assert_eq!(
        cluster.apply(withdrawal),
        Response::Refused(Refusal::SwitchOpen(Epoch(2))),
        "eu is still down"
    );
    two_see(&mut cluster, EU, Pass);
    assert_eq!(
        cluster.step(),
        [],
        "both are up: a write that may have been sent is completed"
    );
    two_see(&mut cluster, US, Fail);
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(3))]);
    let open = cluster.service("app").open().cloned().unwrap();
    assert_eq!((open.to.as_str(), open.cause), ("eu", Cause::Withdraw));
    cluster.settle("app");
    assert_eq!(cluster.service("app").serving().unwrap().as_str(), "eu");
}

#[test]
fn a_freeze_withdraws_a_switch_that_was_not_sent() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    for node in [1, 2] {
        cluster.sees(node, EU, Fail, 3);
    }
    cluster.step();
    freeze(&mut cluster, Some("app"));
    let withdrawal = Action::Authorise(
        cluster
            .state
            .planner(cluster.service("app"))
            .withdrawal()
            .unwrap(),
    );
    assert_eq!(cluster.apply(withdrawal), Response::Authorised(Epoch(3)));
}

#[test]
fn an_open_switch_blocks_no_person() {
    let mut cluster = app();
    cluster.pass_time(Duration::from_secs(601));
    for node in [1, 2] {
        cluster.sees(node, EU, Fail, 3);
    }
    cluster.step();
    cluster.cannot_send("app", 0);
    let mut app = service("app", &["eu", "us"]);
    app.policy.fall = 4;
    assert_eq!(cluster.apply_service(&app), Response::Done);
    assert_eq!(
        cluster.service("app").epoch(),
        Epoch(2),
        "the switch goes on: the file changes none of its values"
    );
    app.records[0].ttl = 30;
    assert_eq!(cluster.apply_service(&app), Response::Done);
    let open = cluster.service("app").open().cloned().unwrap();
    assert_eq!(
        (open.epoch, open.to.as_str()),
        (Epoch(3), "us"),
        "the switch goes on with the new values"
    );
    cluster.cannot_send("app", 0);
    assert_eq!(
        cluster.apply(cluster.abort("app", "eu")),
        Response::Authorised(Epoch(4))
    );
    assert_eq!(
        cluster.apply(cluster.manual("app", "us", &[])),
        Response::Authorised(Epoch(5))
    );
    assert_eq!(
        cluster.apply(Action::RemoveService {
            service: "app".parse().unwrap()
        }),
        Response::Done
    );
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
            .state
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
        "DNS still answers eu, which is down. us is up at 3 of 3 sites. Epoch 2 is under way to us, but it is stalled: the DNS \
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
fn two_nodes_on_one_site_are_one_vote() {
    let mut cluster = Cluster::new(&[(1, "a"), (2, "a"), (3, "b")]);
    let app = service("app", &["eu", "us"]);
    cluster.apply_service(&app);
    let eu = "eu".parse().unwrap();
    for node in [1, 2, 3] {
        cluster.sees(node, EU, Pass, 1);
    }
    cluster.sees(1, EU, Fail, 3);
    cluster.sees(2, EU, Fail, 3);
    assert_eq!(
        cluster.state.health(cluster.service("app")).tally(&eu).down,
        1
    );
    assert_eq!(cluster.service("app").verdict(&eu), Verdict::Undecided);
    cluster.sees(3, EU, Fail, 3);
    assert_eq!(cluster.service("app").verdict(&eu), Verdict::Down);
    cluster.sees(2, EU, Pass, 2);
    assert_eq!(
        cluster.service("app").verdict(&eu),
        Verdict::Undecided,
        "the nodes of site a disagree"
    );
}

/// Two services would write their own epochs into one fence.
#[test]
fn a_record_belongs_to_one_service() {
    let mut cluster = app();
    let owner_record = service("app", &["eu", "us"]).records.remove(0);
    let taken = |record: &Record| {
        let (service, owner) = ("shop".parse().unwrap(), "app".parse().unwrap());
        let (record, owner_record) = (record.clone().into(), owner_record.clone().into());
        Response::Refused(Refusal::RecordConflict {
            service,
            record,
            owner,
            owner_record,
        })
    };
    let mut shop = service("shop", &["eu", "us"]);
    let own = shop.records[0].clone();
    // Another type of the same name has the same fence, and so has another zone.
    let same = service("app", &["eu", "us"]).records.remove(0);
    let typed = Record {
        rtype: RecordType::Aaaa,
        ..same.clone()
    };
    let deeper = Record {
        zone: "app.example.com".parse().unwrap(),
        ..same.clone()
    };
    for record in [&same, &typed, &deeper] {
        shop.records = vec![own.clone(), record.clone()];
        let before = cluster.state.clone();
        assert_eq!(cluster.apply_service(&shop), taken(record), "{record}");
        assert_eq!(cluster.state.services(), before.services(), "{record}");
    }
    // The same name at another provider is another record.
    shop.records = vec![
        own.clone(),
        Record {
            provider: "inside".parse().unwrap(),
            ..same.clone()
        },
    ];
    assert_eq!(cluster.apply_service(&shop), Response::Done);
    // Its owner may change it. Once the owner is removed, another service may have it.
    let mut app = service("app", &["eu", "us"]);
    app.policy.fall = 5;
    assert_eq!(cluster.apply_service(&app), Response::Done);
    cluster.apply(Action::RemoveService {
        service: "app".parse().unwrap(),
    });
    shop.records = vec![own, same];
    assert_eq!(cluster.apply_service(&shop), Response::Done);
}

#[test]
fn only_a_file_that_changes_dns_takes_a_new_epoch() {
    let mut cluster = app();
    let mut app = service("app", &["eu", "us"]);
    assert_eq!(cluster.apply_service(&app), Response::Unchanged);
    app.policy.fall = 5;
    app.regions[1].probes[0].interval = Duration::from_secs(4);
    assert_eq!(cluster.apply_service(&app), Response::Done);
    assert!(cluster.service("app").open().is_none());
    assert_eq!(
        cluster.service("app").endpoints(),
        [[EndpointId(0)], [EndpointId(2)]],
        "a changed probe is another endpoint"
    );
    app.records[0].ttl = 30;
    assert_eq!(cluster.apply_service(&app), Response::Done);
    let open = cluster.service("app").open().cloned().unwrap();
    assert_eq!(
        (open.epoch, open.cause),
        (Epoch(2), Cause::Revise { by: "bob".into() })
    );
    cluster.settle("app");
    app.regions.remove(0);
    app.regions
        .push(service("x", &["b", "c", "ap"]).regions.remove(2));
    let removed = Response::Refused(Refusal::ActiveRegionRemoved("eu".parse().unwrap()));
    assert_eq!(cluster.apply_service(&app), removed);
    // A removed service continues its epochs when it returns.
    assert_eq!(
        cluster.apply(Action::RemoveService {
            service: "app".parse().unwrap()
        }),
        Response::Done
    );
    assert_eq!(cluster.apply_service(&app), Response::Done);
    assert_eq!(cluster.service("app").epoch(), Epoch(2));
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

#[test]
fn a_switch_that_left_no_region_cannot_be_aborted() {
    let mut cluster = Cluster::three();
    let mut app = service("app", &["eu", "us"]);
    cluster.apply_service(&app);
    let to = "eu".parse().unwrap();
    cluster.apply(Action::Authorise(Intent {
        service: app.name.clone(),
        epoch: Epoch(1),
        to,
        cause: Cause::Adopt,
        found: None,
    }));
    let nothing = |epoch| Response::Refused(Refusal::NothingToGoBackTo(Epoch(epoch)));
    assert_eq!(
        cluster.apply(cluster.abort("app", "eu")),
        nothing(1),
        "an adoption"
    );
    cluster.settle("app");
    app.records[0].ttl = 30;
    cluster.apply_service(&app);
    assert_eq!(
        cluster.apply(cluster.abort("app", "eu")),
        nothing(2),
        "a revision"
    );
    let unknown = cluster.abort("app", "eu");
    cluster.settle("app");
    assert_eq!(
        cluster.apply(unknown),
        Response::Refused(Refusal::NothingToAbort(Epoch(2))),
        "observed meanwhile"
    );
}
