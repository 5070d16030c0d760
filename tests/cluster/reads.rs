//! Every node answers linearizable reads. Without a quorum it answers stale reads, and says how old they are.

use std::time::Duration;

use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{Cluster, SOON, ZONE, until};
use crate::common::dns_server::DnsServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn every_node_reads_what_was_written_and_admits_when_it_cannot() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));

    // Every node shows at once what another one acknowledged.
    for (round, (writer, to)) in [(1, "east"), (2, "west"), (3, "east")]
        .into_iter()
        .enumerate()
    {
        let started = cluster
            .at(writer, &["switch", "start", "app", "--to", to])
            .ok();
        let epoch = started["epoch"].as_u64().unwrap();
        assert_eq!(epoch, round as u64 + 2);
        for reader in 1..=3 {
            let read = cluster.at(reader, &["verdict", "get", "app"]).ok();
            assert_eq!(
                (&read["verdict"]["epoch"], &read["read"]["answered_by"]),
                (&epoch.into(), &reader.into())
            );
            assert!(
                read["read"]["age_ms"].is_null(),
                "a linearizable read has no age: {read}"
            );
        }
        cluster.serves(to, epoch);
    }

    // Two nodes are paused, with open connections. The third knows how old its state is, and refuses other reads quickly.
    let leader = cluster.leader();
    for alone in [leader, leader % 3 + 1] {
        let others = || cluster.nodes.iter().filter(|node| node.id != alone);
        others().for_each(crate::common::cluster::Node::stop);
        until("a stale read tells a growing age", SOON, || {
            let stale = cluster
                .at(alone, &["--consistency", "stale", "verdict", "get", "app"])
                .ok();
            assert_eq!(stale["verdict"]["epoch"], 4);
            (stale["read"]["age_ms"].as_u64()? > 1500).then_some(())
        });
        for command in [["verdict", "get", "app"], ["switch", "list", "app"]] {
            let answer = cluster.at(alone, &command);
            let took = answer.took;
            let error = answer.refused(5);
            println!(
                "MEASURED node alone (leader: {}): {command:?} refused after {} ms",
                alone == leader,
                took.as_millis()
            );
            assert!(took < Duration::from_secs(10), "{took:?}: {error}");
            assert!(
                !error["message"].as_str().unwrap_or_default().is_empty(),
                "{error}"
            );
        }
        others().for_each(crate::common::cluster::Node::resume);
        until("the cluster goes on", SOON, || {
            (cluster.at(alone, &["verdict", "get", "app"]).exit == 0).then_some(())
        });
    }
    cluster.check_switches(&["adopt", "manual", "manual", "manual"]);
    cluster.check_hashes();
}
