//! The real store on slow disks, and real processes that starve. `tests/simulation/scripts/slow.txt` has the times.

use std::time::Duration;

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::{DnsServer, available};
use crate::common::slow::{SlowDisk, Starved};

const MAX_WAIT: Duration = Duration::from_mins(1);

/// Three nodes with the default timing, and a service on `west`.
async fn start() -> Option<(DnsServer, Regions, Cluster, Watch)> {
    let server = DnsServer::bind(ZONE, &["app"]).filter(|_| available("strace", "strace"))?;
    let place = Place {
        timing: "",
        ..Place::local(rfc2136(server.address(), server.address()))
    };
    let (regions, cluster) = (Regions::start().await, Cluster::start(vec![place; 3]));
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    wait_for_status(&cluster, "up and protected");
    Some((server, regions, cluster, watch))
}

fn wait_for_status(cluster: &Cluster, text: &str) -> String {
    until(text, MAX_WAIT, || {
        Some(cluster.ctl(&["status"]).json.to_string()).filter(|status| status.contains(text))
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn slow_disks_elect_a_leader_and_fail_over() {
    let Some((_server, regions, mut cluster, watch)) = start().await else {
        return;
    };
    let leader = cluster.leader();
    let sync = Duration::from_millis(700);
    let _slow = [1, 2, 3].map(|id| SlowDisk::of(cluster.node(id).pid().unwrap(), sync));
    let took = cluster.ctl(&["freeze", "--reason", "a commit"]).took;
    assert!(took > sync * 2, "the disks are not slow: {took:?}");
    cluster.ctl(&["unfreeze"]).ok();

    cluster.node(leader).kill();
    regions.west.set(Health::Closed);
    watch.until(EAST, MAX_WAIT);
    assert_eq!(watch.end(), [WEST, EAST]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_disk_that_hangs_is_named_and_protects_the_other_voters() {
    let Some((_server, _regions, mut cluster, _watch)) = start().await else {
        return;
    };
    let hanging = cluster.leader() % 3 + 1;
    let disk = SlowDisk::of(
        cluster.node(hanging).pid().unwrap(),
        Duration::from_hours(1),
    );
    let site = cluster.node(hanging).site;
    let named = format!("node {hanging} ({site}) cannot store");
    wait_for_status(&cluster, &named);
    wait_for_status(&cluster, "at-risk");

    let own = until("the node names its own disk", MAX_WAIT, || {
        let said = cluster.at(hanging, &["status"]).json.to_string();
        said.contains("This node's disk hangs").then_some(said)
    });
    assert!(
        !own.contains("no quorum") && !own.contains("nothing switches"),
        "{own}"
    );

    let other = (hanging % 3 + 1).to_string();
    let refusal = cluster.ctl(&["member", "remove", &other]).refused(3);
    assert!(refusal.to_string().contains(&named), "{refusal}");
    drop(disk);
    wait_for_status(&cluster, "up and protected");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_leader_with_a_twentieth_of_a_core_prevents_no_failover() {
    let Some((_server, regions, mut cluster, watch)) = start().await else {
        return;
    };
    let leader = cluster.leader();
    let _starved = Starved::of(cluster.node(leader).pid().unwrap());
    regions.west.set(Health::Closed);
    watch.until(EAST, MAX_WAIT);
    assert_eq!(watch.end(), [WEST, EAST]);
}
