//! What people learn of, once, in spite of elections.

use super::*;

/// What a leader does: logs what is new and what is over, then delivers all of it. Returns the texts.
fn tell(cluster: &mut Cluster) -> Vec<String> {
    let news = cluster.state.news();
    for (topic, text) in news.clone() {
        cluster.apply(Action::NoticeBegins { topic, text });
    }
    let open: Vec<Topic> = cluster.state.notices.open().cloned().collect();
    for topic in open.into_iter().filter(|topic| !news.contains_key(topic)) {
        let text = cluster.state.resolved_text(&topic);
        cluster.apply(Action::NoticeEnds { topic, text });
    }
    let pending: Vec<_> = cluster.state.notices.pending("chat").cloned().collect();
    let texts = pending.iter().map(|notice| notice.text.clone()).collect();
    if let Some(last) = pending.last() {
        cluster.apply(Action::NoticesDelivered {
            channel: "chat".into(),
            up_to: last.index,
        });
    }
    texts
}

#[test]
fn an_outage_is_one_notice_and_its_end_in_spite_of_elections() {
    let mut cluster = Cluster::serving(&[service("app", &["west", "east"])]);
    assert_eq!(
        tell(&mut cluster),
        [""; 0],
        "all is well, and an adoption is no news"
    );
    let [west, east] = [0, 1].map(|i| cluster.state.catalogue().endpoints[i].id.0);
    for node in 1..=3 {
        cluster.sees(node, west, Outcome::Fail, 3);
    }
    assert_eq!(
        tell(&mut cluster),
        [
            "app: users are sent to a dead region; region west is down (seen from a, b and c): timeout; see `quoratectl explain app`"
        ]
    );
    cluster.elect();
    assert_eq!(tell(&mut cluster), [""; 0]);
    for node in 1..=3 {
        cluster.sees(node, west, Outcome::Fail, 4);
        cluster.sees(node, east, Outcome::Pass, 4);
    }
    assert_eq!(tell(&mut cluster), [""; 0], "an election is no news");
    for intent in cluster.state.due() {
        cluster.apply(Action::Authorise(intent));
    }
    // The leader is lost before it says a word, and its successor finds the switch done.
    cluster.settle("app");
    let texts = tell(&mut cluster);
    assert_eq!(
        texts,
        [
            "failover app: west -> east (3 of 3 sites report west down)",
            "app: users would not be moved in an outage; not protected: west is down, so it cannot take over: see `quoratectl explain app`"
        ]
    );
    assert!(tell(&mut cluster)[0].starts_with("app: DNS answers east, "));
    for node in 1..=3 {
        cluster.sees(node, west, Outcome::Pass, 2);
    }
    assert_eq!(
        tell(&mut cluster),
        [
            "app: region west is up again (3 of 3 sites report it up)",
            "app: protected again"
        ]
    );
    assert_eq!(tell(&mut cluster), [""; 0]);
}

#[test]
fn a_new_channel_learns_what_is_not_over() {
    let mut cluster = Cluster::serving(&[service("app", &["west", "east"])]);
    let freeze = Freeze {
        by: "ada".into(),
        reason: "a migration".to_owned().into(),
        until: None,
    };
    cluster.apply(Action::Freeze {
        service: Some("app".parse().unwrap()),
        freeze,
    });
    let frozen = "app: automatic switches are stopped by ada: a migration; `quoratectl unfreeze app` ends that";
    assert_eq!(tell(&mut cluster), [frozen]);
    let pending = |cluster: &Cluster| cluster.state.notices.pending("pager").count();
    assert_eq!(pending(&cluster), 1);
    cluster.apply(Action::Unfreeze {
        service: Some("app".parse().unwrap()),
    });
    assert_eq!(
        tell(&mut cluster),
        ["app: automatic switches are allowed again"]
    );
    assert_eq!(pending(&cluster), 0);
    cluster.apply(Action::RemoveService {
        service: "app".parse().unwrap(),
    });
    assert_eq!(tell(&mut cluster), [""; 0]);
}

#[test]
fn a_site_that_sees_nothing_protects_nothing() {
    let mut cluster = Cluster::serving(&[service("app", &["west", "east"])]);
    let why = |cluster: &Cluster| {
        cluster
            .state
            .readiness(cluster.service("app"))
            .not_protected()
    };
    assert_eq!(why(&cluster), None);
    cluster.report(1, vec![], Some("its controls fail".into()));
    assert_eq!(why(&cluster), None, "two sites are enough");
    cluster.report(2, vec![], Some("its controls fail".into()));
    assert_eq!(
        why(&cluster).unwrap(),
        "only 1 of 3 sites report probe results, and 2 must agree"
    );
    assert!(
        cluster
            .state
            .news()
            .contains_key(&Topic::NotProtected("app".parse().unwrap()))
    );
}

#[test]
fn a_planned_switch_gets_its_notice_although_a_later_one_is_due_with_it() {
    let mut cluster = Cluster::serving(&[service("app", &["west", "east"])]);
    let switch = |epoch| Topic::Switch {
        service: "app".parse().unwrap(),
        epoch: Epoch(epoch),
    };
    let topics = [Topic::Planned(Box::new(switch(2))), switch(3)];
    let due = topics.clone().map(|topic| (topic, "a switch".to_owned()));

    let changes = cluster.state.begin_notices(due.into(), &[]);
    cluster.apply(Action::Notices(changes));

    assert!(cluster.state.notices.open().eq(&topics));
}
