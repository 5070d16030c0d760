//! Probes of real local servers, the schedule, and the report tracker against a simple model of its receiver.

mod checks;
mod http;
mod networks;
mod report_tracker;
mod schedule;
mod tls;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use quorate::aws::dynamodb::DynamoDb;
use quorate::aws::{Access, Settings};
use quorate::config::networks::Networks;
use quorate::core::{Check, HttpCheck, Observation, Probe, Target};
use quorate::probe::{Client, probe_once};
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
    HttpCheck {
        target: target(address),
        tls: None,
        host: None,
        path: "/health".into(),
        method: "GET".into(),
        statuses: [200].into(),
        json: [].into(),
        headers: [].into(),
        body: None,
        redirects: 0,
    }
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
    };
    probe_once(client, &probe, &["us-east-1".parse().unwrap()])
        .await
        .expect("this process did not stand still")
}
