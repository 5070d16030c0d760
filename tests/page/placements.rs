//! Page and metrics with several active regions, drains and dropped addresses.

use std::sync::Arc;

use quorate::api::{
    http::Answers,
    metrics::{Counters, NodeAnswers},
};
use quorate::rules::{Action, Response};

use super::APP;
use super::fleet::{self, EU};
use super::overview::{Routes, expect};
use crate::cli::fake::Fake;

/// `billing-1`, with three regions.
fn active_active() -> String {
    fleet::file(1) + "[policy]\nactive = 'all'\n"
}

/// `app`, with a second address in its first region.
fn two_addresses() -> String {
    APP.replace(
        r#"["203.0.113.10"] }"#,
        "['203.0.113.10', '203.0.113.11'] }\nmin_up = 1",
    )
    .replace(
        r#"{ http = "https://203.0.113.10/health" }"#,
        "[{ tcp = '203.0.113.10:443' }, { tcp = '203.0.113.11:443' }]",
    )
}

fn kill_second_address(fake: &Fake) {
    fake.report_each(|_, it| !it.probe.check.to_string().contains("203.0.113.11"));
    fleet::lead(fake);
}

pub fn drain(fake: &Fake, region: &str) {
    let drain = Action::Drain {
        region: region.parse().unwrap(),
        by: "ada".into(),
        reason: "new switches".into(),
        lasts: None,
    };
    assert_eq!(fake.apply(drain), Response::Done);
}

/// All of it at once, for a screenshot.
pub fn mixed() -> Arc<Fake> {
    let fake = fleet::of([active_active(), two_addresses(), fleet::file(0)]);
    kill_second_address(&fake);
    drain(&fake, "ap-south-1");
    fleet::lead(&fake);
    fake
}

/// The regions for which a metric is 1.
fn regions_with(fake: &Arc<Fake>, metric: &str) -> Vec<String> {
    let counters = Counters::default();
    let text = NodeAnswers::new(fake.clone(), counters)
        .metrics()
        .collect::<String>();
    let region = |line: &str| {
        let labels = line.strip_prefix(metric)?.strip_suffix("\"} 1")?;
        Some(labels.split_once("region=\"")?.1.to_owned())
    };
    let mut regions: Vec<_> = text.lines().filter_map(region).collect();
    regions.sort();
    regions
}

#[tokio::test]
async fn every_active_region_counts_and_not_only_the_primary() {
    let fake = fleet::of([active_active()]);
    fleet::lead(&fake);
    expect(&fake, "calm", "billing-1 is up and protected.").await;
    assert_eq!(regions_with(&fake, "quorate_region_active").len(), 3);
    assert_eq!(regions_with(&fake, "quorate_region_primary"), [EU]);

    fake.report(|_, region| region != "us-east-1");
    expect(
        &fake,
        "urgent",
        "us-east-1 is down: billing-1 sends users to a dead region.",
    )
    .await;
    let event = Routes::of(&fake).first_event("").await;
    assert_eq!(
        event["service"]["headline"],
        "us-east-1 is active and down."
    );

    fleet::lead(&fake);
    let row = expect(
        &fake,
        "warning",
        "us-east-1 is down: billing-1 has failed over.",
    )
    .await;
    assert_eq!(row["address"], "192.0.2.30 and 203.0.113.2");
    assert_eq!(
        regions_with(&fake, "quorate_region_active"),
        ["ap-south-1", EU]
    );
}

#[tokio::test]
async fn a_drained_region_is_trouble_only_while_it_has_traffic() {
    let fake = fleet::of([fleet::file(1)]);
    drain(&fake, EU);
    let row = expect(
        &fake,
        "warning",
        "eu-west-3 is drained: billing-1 has a warning.",
    )
    .await;
    assert_eq!(row["note"], "eu-west-3 is drained, and still gets traffic");

    fleet::lead(&fake);
    fleet::kill(&fake, |_, region| region == EU);
    expect(&fake, "note", "eu-west-3 is drained: billing-1 has moved.").await;
    assert_eq!(regions_with(&fake, "quorate_region_drained"), [EU]);
}

#[tokio::test]
async fn a_dropped_address_is_named() {
    let fake = fleet::of([two_addresses()]);
    kill_second_address(&fake);
    let row = expect(&fake, "warning", "app has a warning.").await;
    assert!(
        row["note"]
            .as_str()
            .unwrap()
            .starts_with("eu-west-3 serves without 203.0.113.11"),
        "{row}"
    );
    assert_eq!(row["address"], "203.0.113.10");
    assert_eq!(
        regions_with(&fake, "quorate_region_dropped_addresses"),
        [EU]
    );
    assert_eq!(regions_with(&fake, "quorate_region_degraded"), [EU]);
}

#[tokio::test]
async fn a_dead_server_is_not_blamed_on_another_region() {
    let fake = fleet::of([two_addresses()]);
    fake.report(|_, region| region == EU);
    fake.report_each(|_, it| it.probe.check.to_string().contains("203.0.113.10"));
    let sentence = "us-east-1 is down; app sends users to a dead server in eu-west-3.";
    expect(&fake, "urgent", sentence).await;
}
