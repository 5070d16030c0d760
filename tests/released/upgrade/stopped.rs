//! All nodes stop, and start again with this release. That is the way from every release before the last one.

use quorate::rules::Version;
use serde_json::json;

use super::killed::kill_conversions;
use super::rolling::{leader_last, take_version, version, wait_until_all_are_well};
use super::stage::{FIRST, FOURTH, SECOND, Stage, THIRD};
use super::unfinished::{ACTION, Unfinished};
use crate::cluster::stage::Watch;
use crate::common::cluster::{EAST, Node, SOON, WEST, quoratectl, until};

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
    assert_eq!(version(&stage)["current"], Version::LAST_RELEASE.0);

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

async fn upgrade_with_unfinished_work(release: &'static str) {
    let Some(mut stage) = Stage::start_with(release, ACTION).await else {
        return;
    };
    let unfinished = Unfinished::begin(&stage).await;
    stage.fail_over();
    let epochs = Unfinished::epochs(&stage);
    let history = stage.history_before();

    for id in 1..=3 {
        stage.cluster.node(id).terminate();
        stage.install(id);
    }
    stage.cluster.nodes.iter_mut().for_each(Node::start);
    stage.assert_history(&history);
    assert_eq!(version(&stage)["current"], Version::LAST_RELEASE.0);
    stage.fail_over();

    take_version(&stage);
    stage.fail_over();
    assert_eq!(
        Unfinished::epochs(&stage),
        epochs,
        "the upgrade decides nothing"
    );
    unfinished.finish(&stage);
    stage.cluster.check_hashes();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_cluster_of_the_third_release_keeps_its_unfinished_work() {
    upgrade_with_unfinished_work(THIRD).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_cluster_of_the_fourth_release_keeps_its_unfinished_work() {
    upgrade_with_unfinished_work(FOURTH).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_node_that_was_left_out_is_refused_until_it_is_upgraded() {
    let Some(mut stage) = Stage::start(FOURTH).await else {
        return;
    };
    let [left_out, first, second] = leader_last(&stage);
    for id in 1..=3 {
        stage.cluster.node(id).terminate();
    }
    stage.install(first);
    stage.install(second);
    stage.cluster.nodes.iter_mut().for_each(Node::start);

    let refusal = format!("node {left_out} runs Quorate 0.3.0, and ");
    until("member list names the node", SOON, || {
        let members = stage.cluster.at(first, &["member", "list"]).json;
        members.to_string().contains(&refusal).then_some(())
    });
    stage.fail_over();

    // It has stopped by itself if the leader sent it the new version before the leader had heard of its release.
    let node = stage.cluster.node(left_out);
    if node.ended().is_some() {
        node.kill();
    } else {
        node.terminate();
    }
    stage.install(left_out);
    stage.cluster.node(left_out).start();
    wait_until_all_are_well(&stage);
    stage.cluster.check_hashes();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_node_that_is_upgraded_alone_counts_as_missing() {
    let Some(mut stage) = Stage::start(FOURTH).await else {
        return;
    };
    let [alone, ..] = leader_last(&stage);
    stage.cluster.node(alone).terminate();
    stage.install(alone);
    stage.cluster.node(alone).start();
    until("the node has met the old ones", SOON, || {
        let log = stage.cluster.node(alone).log();
        log.contains("runs Quorate 0.3.0, and ").then_some(())
    });

    // It has answered for a moment, so only a silence that began later shows its refusal.
    let began = std::time::Instant::now();
    until("the old nodes miss it", SOON * 2, || {
        let listed = stage.old_until_ok(&["member", "list"]).to_string();
        let is_missed = listed.contains("has not answered for");
        (is_missed && began.elapsed() > std::time::Duration::from_secs(5)).then_some(())
    });
    let verdict = stage.old_until_ok(&["verdict", "get", "app"]).to_string();
    assert!(verdict.contains("no failover if node"), "{verdict}");
}
