//! Links that work only in part, and a wrong clock. A majority that can work does work, and one that could not says so beforehand.

use std::fs;
use std::time::Duration;

use crate::cluster::isolation::World;
use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::{DnsServer, faketime};
use crate::common::netns::Cut;

/// Longer than the time between two large messages on a link.
const LINK_CHECK: Duration = Duration::from_mins(1);

/// Waits until `app` is protected, and at risk for a reason with these words. Without words, it must not be at risk.
pub fn await_risk(cluster: &Cluster, words: Option<&str>) {
    until(&format!("the risk is {words:?}"), LINK_CHECK, || {
        let app = cluster.app()?;
        let has_risk = match (words, app["at_risk"].as_str()) {
            (Some(words), Some(risk)) => risk.contains(words),
            (words, risk) => words == risk,
        };
        (has_risk && app["not_protected"].is_null()).then_some(())
    });
}

pub fn await_status(cluster: &Cluster, words: &str) {
    until(&format!("the status says `{words}`"), SOON, || {
        let status = cluster.ctl(&["status"]).json;
        status["findings"].to_string().contains(words).then_some(())
    });
}

fn site_of(id: u64) -> u8 {
    id.try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_leader_that_no_follower_can_connect_to_is_replaced_and_named() {
    let Some(world) = World::start().await else {
        return;
    };
    let (cluster, watch) = (&world.cluster, Watch::begin(world.server.address()));
    await_risk(cluster, None);
    let leader = site_of(cluster.leader());
    let port = cluster.nodes[usize::from(leader) - 1].grpc.port();
    World::others(leader).for_each(|other| world.net.close_port(leader, port, other));
    world.regions.west.set(Health::Closed);
    watch.until(EAST, SOON);
    await_status(cluster, &format!("cannot connect to node {leader}"));

    world.regions.west.set(Health::Up);
    await_risk(cluster, Some("look for a firewall"));
    world.net.heal(leader, Cut::Sites);
    await_risk(cluster, None);
    assert_eq!(watch.end(), [WEST, EAST]);
    cluster.check_hashes();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn links_that_lose_large_packets_are_a_risk_and_cost_the_leadership() {
    let Some(world) = World::start().await else {
        return;
    };
    let cluster = &world.cluster;
    await_risk(cluster, None);
    let leader = site_of(cluster.leader());
    let follower = World::others(leader).next().unwrap();
    for site in [follower, leader] {
        World::others(site).for_each(|other| world.net.lose_large_packets(site, other));
        await_risk(cluster, Some("loses large packets"));
        await_status(cluster, "check its MTU");
        until("another node leads", SOON, || {
            (site_of(cluster.leader()) != site).then_some(())
        });

        (1..=3).for_each(|site| world.net.heal(site, Cut::Sites));
        await_risk(cluster, None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_clock_that_jumps_by_years_is_named_and_changes_no_duration() {
    let (Some(server), Some(library)) = (DnsServer::bind(ZONE, &["app"]), faketime()) else {
        return;
    };
    let shift = tempfile::NamedTempFile::new().unwrap();
    fs::write(&shift, "+0d").unwrap();
    let usual = Place::local(rfc2136(server.address(), server.address()));
    let shifted = Place {
        environment: vec![
            ("LD_PRELOAD", library.to_owned()),
            (
                "FAKETIME_TIMESTAMP_FILE",
                shift.path().display().to_string(),
            ),
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ],
        ..usual.clone()
    };
    let regions = Regions::start().await;
    let cluster = Cluster::start(vec![usual.clone(), usual, shifted]);
    cluster.apply(&regions.service(POLICY));
    cluster.ctl(&["member", "lead", "3", "--force"]).ok();
    await_risk(&cluster, None);
    cluster.ctl(&["freeze", "app", "--reason", "test"]).ok();
    regions.west.set(Health::Closed);
    let incident = || {
        Some(
            cluster.ctl(&["history", "incidents"]).json["incidents"]
                .get(0)?
                .clone(),
        )
    };
    until("an incident begins", SOON, incident);

    fs::write(&shift, "+4000d").unwrap();
    await_status(&cluster, "the clock of node 3 (dublin) is 4000 days ahead");
    let refusal = cluster.at(3, &["status"]).json.to_string();
    assert!(refusal.contains("the node's clock is wrong"), "{refusal}");
    until("another node leads", SOON, || {
        (cluster.ctl(&["unfreeze", "app"]).exit == 0).then_some(())
    });
    Watch::begin(server.address()).until(EAST, SOON);

    let incident = incident().unwrap();
    let mut figures = incident.as_object().unwrap().iter();
    assert!(incident["affected_ms"].as_u64().unwrap() > 0, "{incident}");
    let is_short = |(key, value): (&String, &serde_json::Value)| {
        !key.ends_with("_ms") || value.as_u64() < Some(300_000)
    };
    assert!(figures.all(is_short), "{incident}");
}
