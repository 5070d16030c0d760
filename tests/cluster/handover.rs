//! A leader that cannot write to the DNS server hands over to a node that can. If no node can, nothing moves. A leader that is
//! stopped in order hands over too.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::cluster::stage::{Health, POLICY, Regions, Watch, with_defaults};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::{DnsServer, faketime};
use crate::common::link::Link;

/// Between the death of the active region and the new answer, while the leader cannot write.
const BOUND: Duration = Duration::from_secs(30);

/// The server with a key that it does not know by this secret.
pub fn with_wrong_key(server: &DnsServer) -> Place {
    Place::local(rfc2136(server.address(), server.address()).replace("E2E_TSIG", "E2E_WRONG_TSIG"))
}

/// Node 3 leads and cannot write from the moment of `break_leader` on, when the active region dies too.
async fn fails_over_without_the_leader(
    server: &DnsServer,
    third: Place,
    what: &str,
    break_leader: impl FnOnce(),
) {
    let regions = Regions::start().await;
    let able = Place::local(rfc2136(server.address(), server.address()));
    let cluster = Cluster::start(vec![able.clone(), able, third]);
    if cluster.leader() == 3 {
        cluster.ctl(&["member", "lead", "1"]).ok();
    }
    cluster.apply(&with_defaults(&regions.service(POLICY)));
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    cluster.ctl(&["member", "lead", "3", "--force"]).ok();
    break_leader();
    let died = regions.west.set(Health::Closed);
    let moved = watch.until(EAST, BOUND).duration_since(died);
    println!(
        "MEASURED the leader has {what}: outage to dig {} ms",
        moved.as_millis()
    );
    assert!(moved < BOUND, "{moved:?}");
    cluster.serves("east", 2);
    assert_ne!(cluster.leader(), 3);

    let log = cluster.nodes[2].log();
    let handovers: Vec<&str> = log
        .lines()
        .filter(|line| line.contains("hands leadership over to node"))
        .collect();
    assert!(
        handovers.len() == 1
            && handovers[0].contains("node 3 cannot write app.example.test A at main"),
        "{log}"
    );
    let audit = until("the handover has its outcome", SOON, || {
        let audit = cluster.ctl(&["history", "audit"]).ok();
        let handover = audit["entries"]
            .as_array()?
            .iter()
            .find(|entry| entry["by"] == "quorate")?
            .clone();
        (handover["outcome"] == "done").then_some(handover)
    });
    assert!(
        audit["reason"]
            .as_str()
            .is_some_and(|reason| reason.contains("cannot write")),
        "{audit}"
    );
    assert_eq!(watch.end(), [WEST, EAST]);
    cluster.check_switches(&["adopt", "failover"]);
    cluster.check_hashes();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_leader_has_a_wrong_key() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    fails_over_without_the_leader(&server, with_wrong_key(&server), "a wrong key", || {}).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_clock_of_the_leader_is_off() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let Some(library) = faketime() else { return };
    let able = Place::local(rfc2136(server.address(), server.address()));
    let third = Place {
        clock: Some((library, 900)),
        ..able
    };
    fails_over_without_the_leader(&server, third, "a clock 15 minutes off", || {}).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn the_leader_loses_its_route_when_the_region_dies() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let link = Link::to(server.address()).await;
    let third = Place::local(rfc2136(link.address, server.address()));
    fails_over_without_the_leader(&server, third, "no route", || link.set(false)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn nothing_moves_if_no_node_can_write() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::start(vec![with_wrong_key(&server); 3]);
    let file = cluster.file("app.toml", &regions.service(POLICY));
    cluster
        .ctl(&["service", "apply", "--yes", file.to_str().expect("UTF-8")])
        .ok();
    let members = || cluster.ctl(&["member", "list"]).ok();
    let cannot_write = |member: &Value| {
        member["write_errors"][0]
            .as_str()
            .is_some_and(|error| error.contains("BADSIG"))
    };
    let before = until("every node reports its wrong key", SOON, || {
        let members = members();
        members["members"]
            .as_array()?
            .iter()
            .all(cannot_write)
            .then_some(members)
    });
    let refused = cluster.ctl(&["member", "lead", "2"]).refused(3);
    assert!(
        refused["reason"] == "CANNOT_WRITE" && refused["message"].to_string().contains("BADSIG"),
        "{refused}"
    );
    // A leader that cannot write checks again every five seconds.
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(12) {
        let now = members();
        assert_eq!(
            (&now["leader"], &now["term"]),
            (&before["leader"], &before["term"]),
            "leadership moved"
        );
        std::thread::sleep(Duration::from_millis(500));
    }
    assert!(
        cluster
            .nodes
            .iter()
            .all(|node| !node.log().contains("hands leadership over"))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_leader_that_is_stopped_hands_over_first() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    // Nobody would notice its silence before the test gives up.
    let timing = "[timing]\nround_trip = '5s'";
    let mut cluster = Cluster::start(vec![
        Place {
            timing,
            ..Place::local(rfc2136(server.address(), server.address()))
        };
        3
    ]);
    let leader = cluster.leader();
    cluster.node(leader).terminate();
    assert_ne!(cluster.leader(), leader);
}
