//! What several integration tests need: certificates, links that can be cut, and waiting for conditions.
#![allow(dead_code, reason = "each test binary uses its part")]

pub mod advice;
pub mod clojure;
pub mod clouds;
pub mod cluster;
pub mod conda;
pub mod daemon;
pub mod databases;
pub mod dns_fault_proxy;
pub mod dns_frame;
pub mod dns_server;
pub mod fake_accelerator;
pub mod fake_channels;
pub mod fake_cloudflare;
pub mod fake_http;
pub mod fake_ovh;
pub mod fake_route53;
pub mod fault_proxy;
pub mod forwarding;
pub mod hold_proxy;
pub mod link;
pub mod locks;
pub mod ministack;
pub mod netns;
pub mod nginx;
pub mod npm;
pub mod old_store;
pub mod pki;
pub mod polls;
pub mod ports;
pub mod powerdns_server;
pub mod programs;
pub mod prometheus;
pub mod python;
pub mod recording;
pub mod route53;
pub mod seat;
pub mod servers;
pub mod slow;

use std::time::Duration;

use tokio::time::Instant;

/// Says why a test does not run. Under `QUORATE_NO_SKIP=1` it fails instead.
#[track_caller]
pub fn skip(why: &str) {
    assert!(
        std::env::var("QUORATE_NO_SKIP").as_deref() != Ok("1"),
        "{why}"
    );
    println!("SKIP: {why}");
}

/// Waits until `condition` holds; panics with `what` after `limit`.
pub async fn eventually(what: &str, limit: Duration, mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + limit;
    while !condition() {
        assert!(Instant::now() < end, "not within {limit:?}: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
