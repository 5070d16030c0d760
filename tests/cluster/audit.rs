//! The audit log: an acknowledged action is in it although the leader dies at once (invariant 7). Every node has the same log
//! (invariant 8), with the name in the operator's certificate.

use serde_json::Value;

use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{Cluster, SOON, ZONE, make_person, until};
use crate::common::dns_server::DnsServer;

fn entries(cluster: &Cluster) -> Vec<Value> {
    let listed = until("the record can be read", SOON, || {
        Some(cluster.ctl(&["history", "audit"])).filter(|answer| answer.exit == 0)
    });
    listed.json["entries"].as_array().expect("entries").clone()
}

fn line(entry: &Value) -> String {
    let word = |field: &str| entry[field].as_str().unwrap_or("-").to_owned();
    format!(
        "{} {} {} {}: {}",
        word("by"),
        word("role"),
        word("action"),
        word("service"),
        word("outcome")
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn an_acknowledged_action_is_in_the_audit_log_though_the_leader_dies() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    until("the audit log says who formed the cluster", SOON, || {
        entries(&cluster)
            .iter()
            .any(|entry| line(entry) == "e2e admin init-cluster -: done")
            .then_some(())
    });
    let bob = make_person(&cluster.pki(), "bob", "operator");
    let follower = |cluster: &Cluster| {
        cluster
            .nodes
            .iter()
            .find(|node| node.id != cluster.leader())
            .unwrap()
            .grpc
    };
    let ask = |cluster: &Cluster, args: &[&str]| bob.ctl(&follower(cluster).to_string(), args);

    // A follower names the leader, which reads the operator's name. It dies as soon as the action is acknowledged.
    let through = follower(&cluster).to_string();
    let leader = cluster.leader();
    bob.ctl(
        &through,
        &["freeze", "app", "--reason", "before the leader dies"],
    )
    .ok();
    cluster.node(leader).kill();
    cluster.leader();
    let newest = entries(&cluster).remove(0);
    assert_eq!(line(&newest), "bob operator freeze app: done");
    assert_eq!(newest["reason"], "before the leader dies");

    // Raft itself transfers leadership: the log has one entry before the transfer, and one with its outcome.
    cluster.node(leader).start();
    cluster.leader();
    let to = cluster
        .nodes
        .iter()
        .find(|node| node.id != cluster.leader())
        .unwrap()
        .id
        .to_string();
    ask(&cluster, &["member", "lead", &to]).ok();
    ask(&cluster, &["switch", "start", "app", "--to", "north"]).refused(4);
    ask(&cluster, &["service", "remove", "app", "--yes"]).refused(7);
    // The new leader logs the outcome of the transfer.
    let all = until("the transfer has its outcome", SOON, || {
        let all = entries(&cluster);
        (line(&all[1]) == "bob operator transfer-leadership -: done").then_some(all)
    });
    assert_eq!(line(&all[0]), "bob operator switch app: refused");
    assert!(
        all[0]["why"]
            .as_str()
            .unwrap()
            .contains("has no region `north`"),
        "{}",
        all[0]
    );
    let denied = |node: &crate::common::cluster::Node| node.log().contains("denied a call");
    assert!(
        cluster.nodes.iter().any(denied),
        "the node that denied a call says so in its log"
    );
    cluster.check_hashes();

    // All nodes die, and the log is still the same.
    for node in &mut cluster.nodes {
        node.kill();
    }
    for node in &mut cluster.nodes {
        node.start();
    }
    cluster.leader();
    assert_eq!(entries(&cluster), all);
    cluster.check_hashes();
}
