//! A service that Quorate only observes: the decisions are those of any other, and no switch ever opens.

use super::*;
use crate::status::switch::describe_switch;
use Outcome::{Fail, Pass};

const EU: u32 = 0;
const US: u32 = 1;

/// The record answers `to`: the leader has read it.
fn follow(cluster: &mut Cluster, to: &str) {
    let service = cluster.service("app");
    let cause = if service.serving().is_none() {
        Cause::Adopt
    } else {
        Cause::Outside
    };
    let intent = Intent {
        service: "app".parse().unwrap(),
        epoch: service.epoch().next(),
        to: to.parse().unwrap(),
        cause,
        found: None,
    };
    assert!(matches!(
        cluster.apply(Action::Authorise(intent)),
        Response::Authorised(_)
    ));
}

fn all_see(cluster: &mut Cluster, endpoint: u32, outcome: Outcome) {
    for node in 1..=3 {
        cluster.sees(node, endpoint, outcome, 3);
    }
}

/// The causes and statuses of the switches since the last call, after everything that is due was proposed.
fn news(cluster: &mut Cluster, known: &mut usize) -> Vec<(&'static str, SwitchStatus)> {
    while !cluster.step().is_empty() {}
    let app = cluster.service("app");
    assert_eq!(app.open(), None, "a leader writes what is open");
    let news = app
        .history()
        .iter()
        .skip(*known)
        .map(|switch| (switch.cause.word(), switch.status()))
        .collect();
    *known = app.history().len();
    news
}

#[test]
fn each_outage_is_one_simulated_switch() {
    let observed = Service {
        observe_only: true,
        ..service("app", &["eu", "us", "ap"])
    };
    let mut cluster = Cluster::serving(&[service("app", &["eu", "us", "ap"])]);
    assert_eq!(cluster.apply_service(&observed), Response::Done);
    follow(&mut cluster, "eu");
    let mut known = cluster.service("app").history().len();
    let failover = ("failover", SwitchStatus::Simulated);

    all_see(&mut cluster, EU, Fail);
    assert_eq!(news(&mut cluster, &mut known), [failover]);
    let app = cluster.service("app");
    assert_eq!(
        app.serving(),
        Some(&"eu".parse().unwrap()),
        "the record has not moved"
    );
    let text = describe_switch(app.history().back().unwrap(), &app.config().name);
    assert_eq!(
        text,
        "app: would have switched eu -> us, because 3 of 3 sites report eu down; nothing was written"
    );
    cluster.pass_time(Duration::from_secs(5));
    cluster.elect();
    all_see(&mut cluster, EU, Fail);
    all_see(&mut cluster, US, Pass);
    all_see(&mut cluster, US + 1, Pass);
    assert_eq!(
        news(&mut cluster, &mut known),
        [],
        "the next leader does not repeat it"
    );

    // Traffic would be in us now, so an outage there is one more switch.
    all_see(&mut cluster, US, Fail);
    assert_eq!(news(&mut cluster, &mut known), [failover]);
    follow(&mut cluster, "ap");
    assert_eq!(
        news(&mut cluster, &mut known),
        [("outside", SwitchStatus::Observed)],
        "the other system has moved it"
    );
    all_see(&mut cluster, EU, Pass);
    cluster.pass_time(Duration::from_mins(1));
    all_see(&mut cluster, US + 1, Fail);
    assert_eq!(news(&mut cluster, &mut known), [failover]);

    let by_hand = cluster.manual("app", "us", &["candidate-up"]);
    assert_eq!(
        cluster.apply(by_hand),
        Response::Refused(Refusal::ObserveOnly("app".parse().unwrap()))
    );
}

#[test]
fn a_new_mode_must_be_confirmed_and_starts_with_what_the_record_answers() {
    let normal = service("app", &["eu", "us"]);
    let observed = Service {
        observe_only: true,
        ..normal.clone()
    };
    let mut cluster = Cluster::serving(std::slice::from_ref(&normal));
    let by_hand = cluster.manual("app", "us", &[]);
    cluster.apply(by_hand);
    assert_eq!(
        cluster.apply_service(&observed),
        Response::Refused(Refusal::SwitchOpen(Epoch(2)))
    );
    cluster.settle("app");
    for service in [&observed, &normal] {
        let (boxed, source, by) = (Box::new(service.clone()), String::new(), "bob".to_owned());
        let unconfirmed = Action::ApplyService {
            service: boxed,
            source,
            by,
            confirmed: String::new(),
        };
        assert!(matches!(
            cluster.apply(unconfirmed),
            Response::Refused(Refusal::Unconfirmed(_))
        ));
        assert_eq!(cluster.apply_service(service), Response::Done);
        assert_eq!(
            cluster.service("app").primary(),
            None,
            "the leader reads the record first"
        );
        follow(&mut cluster, "us");
        assert_eq!(
            cluster.service("app").open().is_some(),
            !service.observe_only
        );
    }
}

/// The lost cluster may be alive, so the restored one only follows the record.
#[test]
fn a_restored_cluster_writes_nothing_until_a_person_decides() {
    let app = service("app", &["eu", "us"]);
    let restored = || {
        let mut cluster = Cluster::serving(std::slice::from_ref(&app));
        let stamp = Stamp {
            at: LogTime(1),
            wall: 1,
            term: 1,
            index: 99,
        };
        cluster.restores(stamp);
        follow(&mut cluster, "eu");
        let app = cluster.service("app");
        assert!(
            app.is_only_observed() && app.open().is_none() && app.serving().is_some(),
            "nothing is to be written"
        );
        cluster
    };
    let mut changed = app.clone();
    changed.records[0].ttl = 30;
    let decisions: [&dyn Fn(&mut Cluster) -> Response; 2] =
        [&|cluster| cluster.apply_service(&changed), &|cluster| {
            cluster.apply(cluster.manual("app", "us", &["candidate-up"]))
        }];
    for decide in decisions {
        let mut cluster = restored();
        decide(&mut cluster);
        assert!(
            cluster.service("app").open().is_some() && !cluster.service("app").is_only_observed()
        );
    }
    let mut cluster = restored();
    cluster.apply(Action::Unfreeze { service: None });
    let app = cluster.service("app");
    assert!(
        !app.is_only_observed() && app.serving().is_none(),
        "the leader adopts the record, and writes its fence"
    );
}
