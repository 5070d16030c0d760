//! Probes reach only the networks that the node's file allows.
//!
//! No test names a metadata service as a target: if the guard broke, the test would call it. `config/networks.rs` tests those
//! addresses without a connection, and this file shows that every kind of probe asks there.

use std::time::Duration;

use quorate::aws::dynamodb::DynamoDb;
use quorate::aws::{Access, Settings};
use quorate::probe::networks::Networks;
use quorate::probe::{Client, probe_once};
use quorate::rules::{Check, DnsCheck, GrpcCheck, Probe, RecordType, Target, TcpCheck};
use rustls::RootCertStore;
use tokio::net::TcpListener;

use super::get;

/// The reason why a probe does not count, in a node whose file says nothing about probes.
async fn refusal(check: Check) -> String {
    let dynamodb = DynamoDb::new(Access::new(Settings::default()));
    let client = Client::new(Networks::default(), RootCertStore::empty(), dynamodb);
    let probe = Probe {
        interval: Duration::from_secs(20),
        timeout: Duration::from_secs(10),
        check: check.into(),
        max_latency: None,
        family: None,
        address: None,
    };
    probe_once(&client, &probe, &[])
        .await
        .expect_err("the probe counts")
}

/// The checks that connect to an address, all with this target.
fn checks(target: &Target) -> [Check; 4] {
    let mut http = get(([127, 0, 0, 1], 1).into());
    http.target = target.clone();
    let name = "app.example.com".parse().unwrap();
    [
        Check::Http(http),
        Check::Tcp(TcpCheck {
            target: target.clone(),
            send: Some("hello".into()),
            expect: None,
        }),
        Check::Dns(DnsCheck {
            target: target.clone(),
            name,
            rtype: RecordType::A,
            values: [].into(),
        }),
        Check::Grpc(GrpcCheck {
            target: target.clone(),
            tls: None,
            service: String::new(),
            access: quorate::rules::Access::default(),
        }),
    ]
}

#[tokio::test]
async fn no_kind_of_probe_connects_to_a_network_that_is_not_allowed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    // `localhost` and the number become addresses only when they are resolved.
    for host in ["127.0.0.1", "::ffff:127.0.0.1", "localhost", "0x7f000001"] {
        for check in checks(&Target {
            host: host.into(),
            port,
        }) {
            let refusal = refusal(check).await;
            assert!(
                refusal.ends_with("it is not in `allow` of [probes] in node.toml"),
                "{host}: {refusal}"
            );
        }
    }
    let connection = tokio::time::timeout(Duration::from_millis(50), listener.accept()).await;
    assert!(connection.is_err(), "a probe connected");
}
