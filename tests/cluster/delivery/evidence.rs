//! The verifier accepts what the cluster's own rules have permitted.

use super::stage::{Dns, PATIENCE, Stage};
use crate::cluster::stage::Health;
use crate::common::cluster::{quoratectl, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_override_to_a_region_that_begins_to_fail_has_evidence_that_verifies() {
    const WARNING: &str = "us begins to fail";
    let Some(dns) = Dns::start() else {
        return;
    };
    let stage = Stage::without_service(&dns).await;
    // A region that fails still counts as up for more than a minute.
    let file = stage.file().replace("fall = 3", "fall = 100");
    stage.cluster.apply(&file);
    stage.region("us").set(Health::Closed);
    until(WARNING, PATIENCE, || {
        let explained = stage.run("explain app --to us").json;
        explained.to_string().contains(WARNING).then_some(())
    });

    stage.run("switch start app --to us").refused(3);
    stage
        .run("switch start app --to us --override candidate-up --wait=45s")
        .ok();
    let shown = stage.run("switch show app").ok();
    assert!(shown.to_string().contains(WARNING), "{shown}");

    let file = stage.cluster.dir().join("evidence.json");
    let file = file.to_str().expect("a path");
    let export = ["history", "evidence", "app", "--out", file];
    stage.cluster.ctl(&export).ok();
    let verified = quoratectl(&["history", "verify", file]).ok();
    assert_eq!(
        verified["services"]["app"]["epochs"],
        serde_json::json!([1, 2])
    );
}
