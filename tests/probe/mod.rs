//! Probes of real local servers, the schedule, and the report tracker against a simple model of its receiver.

mod access;
mod checks;
mod dependencies;
mod grey;
mod http;
mod irregular;
mod networks;
mod report_tracker;
mod schedule;
mod tls;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use quorate::aws::dynamodb::DynamoDb;
use quorate::aws::{Access, Settings};
use quorate::probe::networks::Networks;
use quorate::probe::{Client, probe_once};
use quorate::rules::{Check, HttpCheck, Observation, Probe, Target};
use quorate::service_file;
use rustls::RootCertStore;

/// The target at that address.
fn target(address: SocketAddr) -> Target {
    Target {
        host: address.ip().to_string(),
        port: address.port(),
    }
}

/// A plain `GET /health` that wants 200.
fn get(address: SocketAddr) -> HttpCheck {
    HttpCheck::get(target(address), "/health")
}

/// Public addresses and this machine.
fn networks() -> Networks {
    Networks::public_and(&["127.0.0.0/8".parse().unwrap()])
}

/// A client that trusts these authorities and reaches [`networks`].
fn client(roots: RootCertStore) -> Arc<Client> {
    Client::new(
        networks(),
        roots,
        DynamoDb::new(Access::new(Settings::default())),
    )
}

/// The probe that these lines of a service file describe.
fn parse(lines: &str) -> Probe {
    let file = format!(
        "name = 'app'\nmode = 'answer'\n[[region]]\nname = 'us'\nprobe = {{ tcp = '192.0.2.1:1' }}\n\
         [[region]]\nname = 'eu'\n[[region.probe]]\ninterval = '20s'\ntimeout = '10s'\n{lines}"
    );
    let (service, _) = service_file::parse(&file).unwrap_or_else(|problems| panic!("{problems}"));
    service.regions[1].probes[0].clone()
}

/// `pass` with the warnings, `slow`, the reason of a failure, or `unknown` with the node's trouble.
async fn result(client: &Client, lines: &str) -> String {
    match probe_once(client, &parse(lines), &[]).await {
        Ok(seen) if seen.is_slow => "slow".to_owned(),
        Ok(seen) if seen.is_bad() => seen.reason,
        Ok(seen) => seen
            .warnings
            .values()
            .fold("pass".into(), |all, text| format!("{all}: {text}")),
        Err(why) => format!("unknown: {why}"),
    }
}

/// Each probe's result must begin with its words; `pass` stands alone.
async fn expect_results(client: &Client, cases: &[(String, &str)]) {
    let mut wrong = vec![];
    for (lines, wanted) in cases {
        let got = result(client, lines).await;
        if !got.starts_with(wanted) || *wanted == "pass" && got != "pass" {
            wrong.push(format!("{lines}\n  wanted: {wanted}\n  got:    {got}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Asks once, as for region eu-west-3.
async fn ask(check: Check, timeout: Duration) -> Observation {
    let client = client(RootCertStore::empty());
    ask_with(&client, check, timeout).await
}

async fn ask_with(client: &Client, check: Check, timeout: Duration) -> Observation {
    let probe = Probe {
        interval: timeout * 2,
        timeout,
        check: check.into(),
        max_latency: None,
        family: None,
        address: None,
    };
    probe_once(client, &probe, &["us-east-1".parse().unwrap()])
        .await
        .expect("this process did not stand still")
}
