//! Nodes of two releases in one cluster: a region may die at any moment of an upgrade or a downgrade.
//!
//! One program plays three releases in a row. The next one raises the cluster version, and with it a changed rule: automatic switches
//! no longer count as recent. It also words a sentence differently. This release knows the rule, and the one before does not.
//! `tests/released/upgrade` has the upgrades from the programs that were released.
#![cfg(feature = "testing")]

use serde_json::Value;

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, SOON, WEST, ZONE, until};
use crate::common::dns_server::DnsServer;

/// The release that the program plays.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Release(Option<&'static str>);

const THIS: Release = Release(None);
const LAST: Release = Release(Some("last-release"));
const NEXT: Release = Release(Some("next-release"));

fn start(cluster: &mut Cluster, id: u64, release: Release) {
    let node = cluster.node(id);
    node.kill();
    let environment: Vec<_> = release
        .0
        .map(|plays| ("QUORATE_SABOTAGE", plays))
        .into_iter()
        .collect();
    node.start_with(&environment);
}

/// Replaces a node's program, and waits until `member list` shows that every node is well.
fn install(cluster: &mut Cluster, id: u64, release: Release) {
    start(cluster, id, release);
    until("all nodes are well", SOON, || {
        let seen = cluster.seen();
        let is_well = |member: &Value| member["health"] == "ok" && member["release"] != "";
        let sees_all_well = |seen: &Value| {
            seen["members"]
                .as_array()
                .is_some_and(|all| all.iter().all(is_well))
        };
        (seen.len() == 3 && seen.iter().all(sees_all_well)).then_some(())
    });
}

/// How many recent automatic switches the cluster counts.
fn counted(cluster: &Cluster) -> u64 {
    until("the service can be read", SOON, || {
        cluster.app()?["recent_automatic_switches"].as_u64()
    })
}

/// Installs `new` on one node after the other. The active region dies after each step.
async fn replace_programs(server: &DnsServer, old: Release, new: Release) -> Cluster {
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(server);
    for id in (1..=3).filter(|_| old != THIS) {
        install(&mut cluster, id, old);
    }
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    let sides = [(&regions.west, "east", EAST), (&regions.east, "west", WEST)];
    for (id, (active, other, value)) in (1..=3).zip(sides.into_iter().cycle()) {
        install(&mut cluster, id, new);
        until("both regions are up", SOON, || {
            let app = cluster.app()?;
            app["regions"]
                .as_array()?
                .iter()
                .all(|region| region["verdict"] == "up")
                .then_some(())
        });
        let died = active.set(Health::Closed);
        let moved = watch.until(value, SOON).duration_since(died);
        println!(
            "MEASURED {id} of 3 programs replaced: outage to dig {} ms",
            moved.as_millis()
        );
        cluster.serves(other, id + 1);
        cluster.check_hashes();
        active.set(Health::Up);
    }
    assert_eq!(watch.end(), [WEST, EAST, WEST, EAST]);
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_region_dies_at_every_step_of_an_upgrade() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let mut cluster = replace_programs(&server, THIS, NEXT).await;
    assert!(
        counted(&cluster) < 3,
        "with the new rule the last switch does not count"
    );
    // The two releases word the same state differently.
    install(&mut cluster, 1, THIS);
    for (id, sentence) in [
        (1, "east is up long enough"),
        (2, "east has been up long enough"),
    ] {
        until(sentence, SOON, || {
            let shown = cluster.at(id, &["switch", "show", "app", "4"]);
            shown.json.to_string().contains(sentence).then_some(())
        });
    }
    cluster.check_hashes();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_region_dies_at_every_step_of_a_downgrade() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let mut cluster = replace_programs(&server, NEXT, THIS).await;
    assert_eq!(
        counted(&cluster),
        0,
        "this release applies the new rule too"
    );
    // The release before does not know it, and says so before it applies anything.
    start(&mut cluster, 3, LAST);
    until("the node stops", SOON, || cluster.node(3).ended());
    let log = cluster.node(3).log();
    let advice = concat!(
        "install Quorate ",
        env!("CARGO_PKG_VERSION"),
        ", and start this node again"
    );
    assert!(log.contains(advice), "{log}");
    install(&mut cluster, 3, THIS);
    cluster.check_hashes();
}
