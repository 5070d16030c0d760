//! The page words the findings of the log, and each of them once.

use std::sync::atomic::Ordering;

use serde_json::json;

use super::fleet;
use super::overview::{Routes, expect};
use super::placements::drain;

#[tokio::test]
async fn the_details_have_every_finding_of_the_core() {
    let fake = fleet::outage(1);
    let state = fleet::state_of(&fake);
    let found = state.findings(state.services().values().next().unwrap());
    let event = Routes::of(&fake).first_event("").await;
    let shown = event["service"]["findings"].as_array().unwrap();

    assert_eq!(shown.len(), found.len());
    for (line, finding) in shown.iter().zip(&found) {
        assert_eq!(line["key"], finding.key());
        assert_eq!(line["text"], finding.text);
        assert_eq!(line["cause"], json!(finding.cause));
    }
    assert_eq!(shown[0]["kind"], "blocked");
    assert_eq!(shown[0]["severity"], "urgent");
    assert_eq!(shown[0]["harm"], "users are sent to a dead region");
    assert_eq!(shown[0]["command"], "quoratectl unfreeze api-1");
}

#[tokio::test]
async fn one_lost_node_is_one_line() {
    let fake = fleet::calm(3);
    fake.report_blind(3, "2 of 3 controls fail");
    let row = expect(
        &fake,
        "warning",
        "3 services are at risk; a node needs attention.",
    )
    .await;
    assert_eq!(row["note"], "");

    let event = Routes::of(&fake).first_event("").await;
    let lines = event["cluster"]["findings"].as_array().unwrap();
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert_eq!(lines[0]["text"], "node 3 (rome) is blind");
}

#[tokio::test]
async fn a_service_whose_only_standby_is_drained_is_at_risk() {
    let fake = fleet::calm(1);
    drain(&fake, "us-east-1");
    let row = expect(&fake, "warning", "us-east-1 is drained: api-1 is at risk.").await;
    assert_eq!(row["readiness"], "at-risk");

    let event = Routes::of(&fake).first_event("").await;
    assert_eq!(
        event["service"]["protection"],
        "At risk: only the drained region us-east-1 could take over."
    );
}

#[tokio::test]
async fn without_a_leader_nothing_counts_the_sites() {
    for fake in [fleet::calm(1), fleet::outage(1)] {
        let details = async || Routes::of(&fake).first_event("").await["service"].to_string();
        assert!(details().await.contains("3 of 3 sites"));

        fake.is_alone.store(true, Ordering::Relaxed);
        let details = details().await;
        for claim in ["of 3 sites", r#""sites_up":3"#, r#""sites_down":3"#] {
            assert!(!details.contains(claim), "{claim} in {details}");
        }
    }
}
