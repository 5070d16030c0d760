//! All nodes stop, and start again with this release. For the first release that is the only way.

use serde_json::json;

use super::killed::kill_conversions;
use super::stage::{FIRST, SECOND, Stage};
use crate::cluster::stage::Watch;
use crate::common::cluster::{EAST, WEST, quoratectl};

/// Exports the evidence with the release's own programs, and returns the file.
fn export_old_evidence(stage: &Stage) -> String {
    let file = stage
        .cluster
        .dir()
        .join("before.json")
        .display()
        .to_string();
    let command = if stage.release == FIRST {
        ["evidence", "export"]
    } else {
        ["history", "evidence"]
    };
    stage.old_until_ok(&[command[0], command[1], "app", "--out", &file]);
    file
}

async fn upgrade_with_kills(release: &'static str) {
    let Some(mut stage) = Stage::start(release).await else {
        return;
    };
    stage.live_long().await;
    let history = stage.history_before();
    let old_evidence = export_old_evidence(&stage);
    let zone = stage.zone();
    let watch = Watch::begin(stage.server.address());

    for id in 1..=3 {
        stage.cluster.node(id).kill();
        stage.install(id);
    }
    kill_conversions(&mut stage, &history);
    assert_eq!(stage.zone(), zone, "an upgrade writes nothing to DNS");

    stage.cluster.ctl(&["unfreeze", "app"]).ok();
    stage.fail_over();
    stage
        .cluster
        .check_switches(&["adopt", "failover", "manual", "failover"]);
    stage.cluster.check_hashes();
    assert_eq!(watch.end(), [WEST, EAST]);

    // One chain of hashes runs through both releases, and only the new switch is judged.
    let evidence = stage.cluster.dir().join("after.json").display().to_string();
    stage
        .cluster
        .ctl(&["history", "evidence", "app", "--out", &evidence])
        .ok();
    let verified = quoratectl(&["history", "verify", &evidence, "--previous", &old_evidence]).ok();
    assert_eq!(verified["services"]["app"]["not_judged"], json!([1, 2, 3]));

    // So does the node's recording.
    let replay = stage.cluster.ctl(&["history", "replay"]).ok();
    let actual = replay["actual"].as_array().expect("the switches");
    let failovers: Vec<_> = actual
        .iter()
        .filter(|switch| switch["cause"] == "failover")
        .collect();
    assert_eq!(
        failovers
            .iter()
            .map(|switch| &switch["epoch"])
            .collect::<Vec<_>>(),
        [2, 4],
        "{replay}"
    );
    assert_eq!(replay["recording"]["diverged"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_cluster_of_the_first_release_is_whole_after_killed_conversions() {
    upgrade_with_kills(FIRST).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_cluster_of_the_second_release_is_whole_after_killed_conversions() {
    upgrade_with_kills(SECOND).await;
}
