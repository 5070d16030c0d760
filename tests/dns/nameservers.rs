//! `NameserverClient` against BIND, Knot and the fake's nameserver.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use quorate::dns::nameservers::{Answer, NameserverClient};
use quorate::dns::wire::ServerAddress;
use quorate::leader::Nameservers as _;
use quorate::providers::rfc2136::{Rfc2136, Rfc2136Config};
use quorate::providers::{ConditionalWrite, FenceReading, Provider, Reading};
use quorate::rules::{Record, RecordType, RecordValue, RrSet};
use quorate::secret::Secret;

use crate::common::dns_server::{DnsServer, KEY_NAME, SECRET};
use crate::common::fake_ovh::FakeOvh;
use crate::common::ports::free_port;

const ZONE: &str = "example.test";

fn www() -> Record {
    Record {
        provider: "main".parse().unwrap(),
        zone: ZONE.parse().unwrap(),
        name: "www.example.test".parse().unwrap(),
        rtype: RecordType::A,
        ttl: 60,
    }
}

fn rrset(value: &str) -> RrSet {
    RrSet {
        ttl: 60,
        values: BTreeSet::from([RecordValue::parse(RecordType::A, value).unwrap()]),
    }
}

fn asking(servers: &[SocketAddr]) -> NameserverClient {
    let servers: Vec<ServerAddress> = servers.iter().map(|&server| server.into()).collect();
    NameserverClient::new(BTreeMap::from([("main".parse().unwrap(), servers)]), vec![])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_nameserver_is_asked_and_all_must_agree() {
    let Some(bind) = DnsServer::bind(ZONE, &["www"]) else {
        return;
    };
    let Some(knot) = DnsServer::knot(ZONE, &["www"]) else {
        return;
    };
    let authoritative = asking(&[bind.address(), knot.address()]);
    let old = rrset("192.0.2.10");
    let answers = authoritative.ask(&www(), &old).await;
    assert!(answers.iter().all(|line| line.agrees), "{answers:?}");
    let shown: Vec<_> = answers.iter().map(|answer| answer.server.clone()).collect();
    assert_eq!(
        shown,
        [bind.address().to_string(), knot.address().to_string()]
    );

    // One server changes, the other lags: they do not agree, and the answers show which one lags.
    let provider = Rfc2136::new(&Rfc2136Config {
        server: bind.address().into(),
        key_name: KEY_NAME.parse().unwrap(),
        algorithm: "hmac-sha256".parse().unwrap(),
        secret: Secret::new(SECRET),
        timeout: Duration::from_secs(5),
    })
    .unwrap();
    let change = ConditionalWrite {
        record: www(),
        expected: Reading {
            rrset: Some(old.clone()),
            fence: FenceReading::Absent,
        },
        rrset: rrset("198.51.100.20"),
        fence: "v=1 cluster=prod epoch=1".parse().unwrap(),
    };
    provider.write(&change).await.unwrap();
    let answers = authoritative.ask(&www(), &change.rrset).await;
    let agrees: Vec<_> = answers.iter().map(|line| line.agrees).collect();
    assert_eq!(agrees, [true, false], "{answers:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nameserver_agrees_only_once_the_zone_is_published() {
    let fake = FakeOvh::start(ZONE).await;
    let id = fake.seed(ZONE, "www", "A", "203.0.113.10", 60);
    let authoritative = asking(&[fake.dns]);
    let wanted = rrset("198.51.100.20");
    fake.restage(ZONE, id, "198.51.100.20");
    assert!(authoritative.ask(&www(), &wanted).await[0].contradicts());
    fake.publish(ZONE);
    assert!(authoritative.ask(&www(), &wanted).await[0].agrees);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silence_no_record_and_another_zone_are_three_things() {
    let fake = FakeOvh::start(ZONE).await;
    let silent: SocketAddr = ([127, 0, 0, 1], free_port()).into();
    let authoritative = asking(&[fake.dns, silent]);
    let answers = authoritative.ask_all(&www()).await;
    assert_eq!(answers[0].answer, Answer::NoData);
    assert!(
        matches!(&answers[1].answer, Answer::Error(_)),
        "{answers:?}"
    );
    assert!(
        answers
            .iter()
            .all(|answer| answer.elapsed < Duration::from_secs(4))
    );

    let elsewhere = Record {
        zone: "example.org".parse().unwrap(),
        name: "www.example.org".parse().unwrap(),
        ..www()
    };
    let answers = asking(&[fake.dns]).ask_all(&elsewhere).await;
    assert_eq!(
        answers[0].answer,
        Answer::Error("answered Refused".to_owned())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nameservers_are_looked_up_where_none_are_configured() {
    // BIND serves the zone's NS records, so it can act as the resolver. The names in them have no address.
    let Some(bind) = DnsServer::bind(ZONE, &["www"]) else {
        return;
    };
    let authoritative = NameserverClient::new(BTreeMap::new(), vec![bind.address().into()]);
    let answers = authoritative.ask_all(&www()).await;
    assert_eq!(answers.len(), 1);
    assert_eq!(answers[0].server, "ns1.example.test:53", "{answers:?}");
    assert!(
        matches!(&answers[0].answer, Answer::Error(_)),
        "{answers:?}"
    );

    let nowhere: SocketAddr = ([127, 0, 0, 1], free_port()).into();
    let answers = NameserverClient::new(BTreeMap::new(), vec![nowhere.into()])
        .ask_all(&www())
        .await;
    assert!(
        matches!(&answers[0].answer, Answer::Error(why) if why.contains("name them as `nameservers`")),
        "{answers:?}"
    );
}
