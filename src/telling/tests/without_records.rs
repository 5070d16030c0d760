//! A service without records: the decisions are those of any other, and none is ever written or observed.

use super::*;

fn with_records() -> Service {
    service("app", &["eu", "us"])
}

fn without_records() -> Service {
    let mut app = with_records();
    app.records.clear();
    for region in &mut app.regions {
        region.values.clear();
    }
    app
}

/// `app` had records, and has dropped them.
fn answering() -> Cluster {
    let mut cluster = Cluster::serving(&[with_records()]);
    assert_eq!(cluster.apply_service(&without_records()), Response::Done);
    cluster
}

fn kill_eu(cluster: &mut Cluster) {
    for node in 1..=3 {
        cluster.sees(node, 0, Outcome::Fail, 3);
    }
    assert!(matches!(cluster.step()[..], [Response::Authorised(_)]));
}

fn answered(cluster: &Cluster) -> Option<&str> {
    let region = cluster.service("app").answered_region();
    region.map(RegionName::as_str)
}

#[test]
fn a_failover_is_decided_and_claims_nothing_about_dns() {
    let mut cluster = answering();
    kill_eu(&mut cluster);
    let app = cluster.service("app");
    let switch = app.history().back().unwrap();
    assert_eq!(switch.status(), SwitchStatus::Decided);
    assert_eq!((switch.written, switch.observed), (None, None));
    assert_eq!(app.phase(), Phase::Answering);
    assert_eq!(
        app.abort_target(),
        Err(Refusal::NothingToAbort(app.epoch()))
    );
    let topic = Topic::Switch {
        service: app.config().name.clone(),
        epoch: app.epoch(),
    };
    assert!(cluster.state.news().contains_key(&topic));
    assert_eq!(
        cluster.state.resolved_text(&topic),
        "app: the nodes answer that us is active; Quorate does not see whether DNS follows"
    );

    // No report of a delivery begins the wait for the lease.
    cluster.pass_time(Duration::from_secs(1));
    for (service, epoch) in cluster.state.unbegun_lease_waits() {
        cluster.apply(Action::BeginLeaseWait { service, epoch });
    }
    let holder = |cluster: &Cluster| {
        let now = cluster.state.log_time();
        cluster.service("app").lease_holder(now).cloned()
    };
    assert_eq!(holder(&cluster), None);
    cluster.pass_time(Duration::from_mins(2));
    assert_eq!(holder(&cluster), "us".parse().ok());
    assert_eq!(
        cluster.state.sequencer(cluster.service("app")).stalled(),
        None
    );
}

#[test]
fn dropping_the_records_keeps_the_region_and_ends_their_alarms() {
    let mut cluster = Cluster::serving(&[with_records()]);
    kill_eu(&mut cluster);
    cluster.cannot_send("app", 0);
    assert_eq!(cluster.apply_service(&without_records()), Response::Done);
    cluster.apply(Action::Stalled {
        service: "app".parse().unwrap(),
        text: Some("a late reading".into()),
    });
    assert_eq!(answered(&cluster), Some("us"));
    assert_eq!(
        cluster.state.sequencer(cluster.service("app")).stalled(),
        None
    );

    assert_eq!(cluster.apply_service(&with_records()), Response::Done);
    let app = cluster.service("app");
    assert_eq!(app.phase(), Phase::Authorised);
    assert_eq!(app.primary(), "us".parse().ok().as_ref());
}

#[test]
fn a_restored_cluster_names_no_region_until_a_person_confirms_its_last_one() {
    let mut cluster = answering();
    kill_eu(&mut cluster);
    let stamp = cluster.service("app").history().back().unwrap().authorised;
    let entry = |cluster: &mut Cluster| {
        cluster.step();
        answered(cluster).map(str::to_owned)
    };
    cluster.restores(stamp);
    assert_eq!(entry(&mut cluster), None);
    let shown = cluster.service("app").primary();
    assert_eq!(shown, "us".parse().ok().as_ref());

    cluster.apply(Action::Unfreeze { service: None });
    assert_eq!(entry(&mut cluster).as_deref(), Some("us"));
}

#[test]
fn a_rollout_has_one_step_whose_time_counts_from_the_decision() {
    let start = |steps: &str| Action::Rollout {
        service: "app".parse().unwrap(),
        change: RolloutChange::Start(RolloutPlan {
            to: "us".parse().unwrap(),
            steps: steps.parse().unwrap(),
            every: Duration::from_mins(1),
            by: "ann".into(),
            reason: String::new(),
        }),
    };
    let mut cluster = answering();
    let refusal = Refusal::StepsWithoutRecords("app".parse().unwrap());
    assert_eq!(cluster.apply(start("5,100")), Response::Refused(refusal));

    assert_eq!(cluster.apply(start("100")), Response::Done);
    cluster.pass_time(Duration::from_mins(5));
    cluster.step();
    assert_eq!(answered(&cluster), Some("us"));
    assert_eq!(cluster.state.finished_rollouts(), []);
    cluster.pass_time(Duration::from_mins(1));
    assert_eq!(cluster.state.finished_rollouts().len(), 1);

    let mut cluster = Cluster::serving(&[with_records()]);
    assert_eq!(cluster.apply(start("5,100")), Response::Done);
    let dropped = cluster.apply_service(&without_records());
    assert!(matches!(
        dropped,
        Response::Refused(Refusal::RolloutRunning { .. })
    ));
}

const EU: &str = "192.0.2.1";
const US: &str = "192.0.2.2";

fn values(text: &str) -> std::collections::BTreeSet<RecordValue> {
    let parse = |text| RecordValue::parse(WatchedDns::type_of(text), text).unwrap();
    text.split_whitespace().map(parse).collect()
}

/// One node's opinion while eu is active. Each answer is that of one nameserver.
fn opinion(wanted: [&str; 2], answers: &[&str]) -> DnsOpinion {
    let name: DomainName = "app.example.com".parse().unwrap();
    let of_region = |(region, text): (&str, &str)| {
        (
            region.parse().unwrap(),
            [(RecordType::A, values(text))].into(),
        )
    };
    let mut app = without_records();
    app.dns = Some(Box::new(WatchedDns {
        zone: "example.com".parse().unwrap(),
        names: [name.clone()].into(),
        values: ["eu", "us"]
            .into_iter()
            .zip(wanted)
            .map(of_region)
            .collect(),
        nameservers: vec![],
        max_delay: std::time::Duration::ZERO,
    }));
    let mut cluster = answering();
    assert_eq!(cluster.apply_service(&app), Response::Done);

    let reply = |answer: &&str| DnsReply {
        server: "ns".to_owned(),
        values: if *answer == "SERVFAIL" {
            Err("SERVFAIL".to_owned())
        } else {
            Ok(values(answer))
        },
    };
    let round = DnsRound {
        replies: [((name, RecordType::A), answers.iter().map(reply).collect())].into(),
        aliases: [("eu.example.net", EU), ("us.example.net", US)]
            .map(|(target, address)| (target.parse().unwrap(), [address.parse().unwrap()].into()))
            .into(),
    };
    cluster
        .state
        .judge_dns(cluster.service("app"), &round)
        .unwrap()
}

#[test]
fn only_the_values_of_the_active_region_are_a_right_answer() {
    assert_eq!(opinion([EU, US], &[EU, EU]), DnsOpinion::Right);
    for other in [
        US,
        "",
        "192.0.2.9",
        "192.0.2.1 192.0.2.2",
        "other.example.net",
    ] {
        assert!(opinion([EU, US], &[EU, other]).is_wrong(), "{other}");
    }
}

#[test]
fn an_error_harms_users_only_if_no_other_nameserver_answers() {
    assert!(matches!(
        opinion([EU, US], &[EU, "SERVFAIL"]),
        DnsOpinion::Incomplete(_)
    ));
    assert!(opinion([EU, US], &["SERVFAIL", "SERVFAIL"]).is_wrong());
}

#[test]
fn an_alias_is_known_by_the_addresses_of_its_target() {
    let aliases = ["alias:Z1:eu.example.net", "alias:Z2:us.example.net"];
    assert_eq!(
        opinion(aliases, &["192.0.2.1 192.0.2.9"]),
        DnsOpinion::Right
    );
    assert_eq!(opinion(aliases, &["192.0.2.9"]), DnsOpinion::Unattributed);
    assert!(opinion(aliases, &[US]).is_wrong());
    assert!(opinion(aliases, &[""]).is_wrong());
}
