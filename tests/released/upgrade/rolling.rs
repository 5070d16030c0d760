//! The second release is upgraded one node after the other, and regions die meanwhile.

use std::time::Duration;

use serde_json::Value;

use super::stage::{CONVERTED, SECOND, Stage};
use crate::cluster::stage::Watch;
use crate::common::cluster::{EAST, Node, Place, SOON, WEST, rfc2136, run_quoratectl, until};

/// What the guide promises.
pub(super) const LONGEST_GAP: Duration = Duration::from_secs(10);

/// Stops a node as systemd does, and starts this release there.
pub(super) fn upgrade(stage: &mut Stage, id: u64) {
    stage.cluster.node(id).terminate();
    stage.install(id);
    stage.cluster.node(id).start();
}

/// Waits as the guide says between two nodes.
#[track_caller]
pub(super) fn wait_until_all_are_well(stage: &Stage) {
    until("all nodes are well", SOON, || {
        let seen = stage.cluster.seen();
        let is_well = |member: &Value| member["health"] == "ok" && member["release"] != "";
        let sees_all_well = |seen: &Value| {
            seen["members"]
                .as_array()
                .is_some_and(|all| all.iter().all(is_well))
        };
        (seen.len() == stage.cluster.nodes.len() && seen.iter().all(sees_all_well)).then_some(())
    });
}

fn is_converted(stage: &Stage) -> bool {
    stage
        .cluster
        .nodes
        .iter()
        .any(|node| node.log().contains(CONVERTED))
}

/// The followers, and then the leader.
pub(super) fn leader_last(stage: &Stage) -> [u64; 3] {
    let leader = stage.cluster.leader();
    [leader % 3 + 1, (leader + 1) % 3 + 1, leader]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_region_dies_at_each_mixture_of_releases() {
    let Some(mut stage) = Stage::start(SECOND).await else {
        return;
    };
    stage.live_long().await;
    stage.old_until_ok(&["unfreeze", "app"]);
    let watch = Watch::begin(stage.server.address());

    for id in leader_last(&stage) {
        assert!(
            !is_converted(&stage),
            "the earlier release leads while it can"
        );
        let history = stage.history_before();
        let zone = stage.zone();
        upgrade(&mut stage, id);
        wait_until_all_are_well(&stage);
        stage.assert_history(&history);
        assert_eq!(stage.zone(), zone, "an upgrade writes nothing to DNS");

        let took = stage.fail_over();
        println!("MEASURED outage to dig after node {id} was upgraded: {took:.1?}");
        stage.cluster.check_hashes();
    }

    assert_eq!(watch.end(), [WEST, EAST, WEST, EAST]);
    stage.wait_until_converted();
    let index = |log: String| Some(log.split_once(CONVERTED)?.1.lines().next()?.to_owned());
    let indices: Vec<_> = stage
        .cluster
        .nodes
        .iter()
        .map(|node| index(node.log()))
        .collect();
    assert!(
        indices.iter().all(|index| *index == indices[0]),
        "all convert at one entry: {indices:?}"
    );
}

/// The worst order at the worst moments.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_region_dies_whenever_the_leader_is_upgraded() {
    let Some(mut stage) = Stage::start(SECOND).await else {
        return;
    };
    println!(
        "MEASURED outage to dig without an upgrade: {:.1?}",
        stage.fail_over()
    );
    let watch = Watch::begin(stage.server.address());

    for step in 1..=3 {
        let old_node = stage.old_node();
        let leader = until("the earlier release leads", SOON, || {
            let leader = stage.cluster.leader();
            (stage.cluster.node(leader).program == old_node).then_some(leader)
        });
        let outage = stage.begin_outage();
        upgrade(&mut stage, leader);
        let took = outage.end(&stage);
        println!("MEASURED outage to dig while leader {step} of 3 is upgraded: {took:.1?}");
        assert!(took < LONGEST_GAP, "{took:?}");
        wait_until_all_are_well(&stage);
        stage.cluster.check_hashes();
    }
    assert_eq!(watch.end(), [EAST, WEST, EAST, WEST]);
    stage.wait_until_converted();

    // It has skipped a release, and takes today's version all the same.
    stage
        .cluster
        .ctl(&["cluster", "version", "--take", "--yes"])
        .ok();
    stage.fail_over();
    stage.cluster.check_hashes();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn the_last_old_node_dies_with_the_region_and_returns() {
    let Some(mut stage) = Stage::start(SECOND).await else {
        return;
    };
    let [first, second, last] = leader_last(&stage);
    for id in [first, second] {
        upgrade(&mut stage, id);
        wait_until_all_are_well(&stage);
    }
    let watch = Watch::begin(stage.server.address());

    let outage = stage.begin_outage();
    stage.cluster.node(last).kill();
    let took = outage.end(&stage);
    println!("MEASURED outage to dig when the last old node dies too: {took:.1?}");
    assert!(took < LONGEST_GAP, "{took:?}");
    stage.wait_until_converted();

    // It cannot read the log any more. It must do no harm, and people must learn what to do.
    stage.cluster.node(last).start();
    until("member list names the node", SOON, || {
        let members = stage
            .cluster
            .at(first, &["member", "list"])
            .json
            .to_string();
        members
            .contains(&format!(
                "node {last} runs Quorate 0.1.0, which cannot read"
            ))
            .then_some(())
    });
    stage
        .cluster
        .at(first, &["member", "lead", &last.to_string()])
        .refused(3);
    stage.fail_over();

    upgrade(&mut stage, last);
    wait_until_all_are_well(&stage);
    stage.cluster.check_hashes();
    assert_eq!(watch.end(), [WEST, EAST, WEST]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_new_node_joins_an_old_cluster_and_a_backup_leads_back() {
    let Some(mut stage) = Stage::start(SECOND).await else {
        return;
    };
    stage.fail_over();
    let place = Place::local(rfc2136(stage.server.address(), stage.server.address()));
    stage.cluster.add_node(place.clone()).start();
    let member = stage.cluster.node(4).as_member();
    stage.old_until_ok(&["member", "add", &member]);
    wait_until_all_are_well(&stage);
    stage.cluster.check_hashes();

    // Until the conversion, even a node of this release gives evidence and backups that the earlier one reads.
    let evidence = stage
        .cluster
        .dir()
        .join("evidence.json")
        .display()
        .to_string();
    stage
        .cluster
        .at(4, &["history", "evidence", "--out", &evidence])
        .ok();
    run_quoratectl(&stage.old_ctl(), &["history", "verify", &evidence]).ok();
    let backup = stage
        .cluster
        .dir()
        .join("before.backup")
        .display()
        .to_string();
    stage.cluster.at(4, &["backup", &backup]).ok();
    let switches = stage.cluster.switches();
    for id in leader_last(&stage) {
        upgrade(&mut stage, id);
        wait_until_all_are_well(&stage);
    }
    stage.wait_until_converted();
    stage.fail_over();

    // The way back. DNS has a later fence than the backup, and the restored cluster follows it.
    stage.cluster.nodes.iter_mut().for_each(Node::kill);
    stage.cluster.add_node(place);
    stage.make_old(5);
    let file = stage
        .cluster
        .node(5)
        .home()
        .join("node.toml")
        .display()
        .to_string();
    run_quoratectl(
        &stage.old_ctl(),
        &[
            "restore",
            &backup,
            "--node-config",
            &file,
            "--yes",
            "--reason",
            "back",
        ],
    )
    .ok();
    stage.cluster.node(5).start();
    until("the record is read", SOON, || {
        stage
            .cluster
            .app()
            .filter(|app| app["active_region"] == "west")
    });
    assert_eq!(stage.cluster.switches()[..2], switches);
}
