//! What the nodes have seen suffices for a failover, so it must come.

use super::is_protected;
use crate::cluster::stage::{Health, Region, Regions};
use crate::common::cluster::{Cluster, ZONE};
use crate::common::dns_server::DnsServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_slow_probe_does_not_hold_a_failover_after_a_restart() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let (mut cluster, regions) = (Cluster::on(&server), Regions::start().await);
    // Two passes at this interval would take longer than any test waits.
    let probes = |region: &Region| {
        let address = region.address();
        format!(
            "probe = [{{ http = 'http://{address}/health', interval = '1s', timeout = '900ms' }}, {{ tcp = '{address}', interval = '5m' }}]"
        )
    };
    let mut standby_follows = false;
    let line = |line: &str| match line.strip_prefix("probe = ") {
        Some(_) if std::mem::replace(&mut standby_follows, true) => probes(&regions.east),
        Some(_) => probes(&regions.west),
        None => line.to_owned(),
    };
    let service: Vec<_> = regions
        .service("fall = 2\nrise = 2\n")
        .lines()
        .map(line)
        .collect();
    cluster.apply(&service.join("\n"));

    for node in 1..=3 {
        cluster.node(node).terminate();
        cluster.node(node).start();
        cluster.leader();
    }
    is_protected(&cluster, "app");
    regions.west.set(Health::Closed);
    cluster.serves("east", 2);
}
