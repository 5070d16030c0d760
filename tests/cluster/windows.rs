//! A region dies during a maintenance window: no automatic switch happens, and a manual one does. Then the window is removed.

use std::time::Duration;

use time::{OffsetDateTime, macros::format_description};

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, SOON, WEST, ZONE, until};
use crate::common::dns_server::DnsServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_window_blocks_automatic_switches_until_it_ends() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    // A window that began an hour ago and lasts two, by this machine's clock.
    let from = OffsetDateTime::now_utc() - Duration::from_secs(3600);
    let from = from
        .format(format_description!("[year]-[month]-[day]T[hour]:[minute]Z"))
        .unwrap();
    cluster.apply(&regions.service(&format!("{POLICY}windows = ['{from}/PT2H']\n")));
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    regions.west.set(Health::Closed);
    let explained = until("explain names the window as what holds", SOON, || {
        let explained = cluster.ctl(&["explain", "app"]).json;
        // Only the window's end is missing once the verdict is there.
        (explained["blocked_by"] == "window" && explained["due_in_ms"].is_u64())
            .then_some(explained)
    });
    let left = explained["due_in_ms"]
        .as_u64()
        .unwrap_or_else(|| panic!("{explained:#}"));
    assert!(
        (58 * 60_000..=60 * 60_000).contains(&left),
        "an hour is left, to the minute: {explained:#}"
    );
    assert_eq!(
        explained["earliest_in_ms"], explained["due_in_ms"],
        "{explained:#}"
    );
    std::thread::sleep(Duration::from_secs(2));
    assert_eq!(
        cluster.app().expect("the service")["epoch"],
        1,
        "nothing moves by itself"
    );
    let held = cluster.ctl(&["switch", "drill", "app"]);
    assert_eq!(held.exit, 3, "{}", held.json);
    let window = held.json["findings"]
        .as_array()
        .unwrap()
        .iter()
        .find(|finding| finding["subject"] == "window")
        .unwrap();
    assert!(
        window["stops"] == true && window["hint"] == "it passes by itself",
        "{window}"
    );

    // A manual switch works.
    cluster
        .ctl(&["switch", "start", "app", "--to", "east", "--wait=20s"])
        .ok();
    watch.until(EAST, SOON);
    // The region comes back and the other one dies: blocked again, until the window is removed from the file.
    regions.west.set(Health::Up);
    until("west is up again", SOON, || {
        (cluster.app()?["regions"][0]["verdict"] == "up").then_some(())
    });
    regions.east.set(Health::Closed);
    until("the window holds", SOON, || {
        let explained = cluster.ctl(&["explain", "app"]).json;
        (explained["blocked_by"] == "window" && explained["due_in_ms"].is_u64()).then_some(())
    });
    let file = cluster.file("open.toml", &regions.service(POLICY));
    let unconfirmed = cluster.ctl(&["service", "apply", file.to_str().unwrap()]);
    assert_eq!(
        unconfirmed.exit, 3,
        "without the window, traffic moves: {}",
        unconfirmed.json
    );
    cluster
        .ctl(&["service", "apply", "--yes", file.to_str().unwrap()])
        .ok();
    watch.until(WEST, SOON);
    assert_eq!(watch.end(), [WEST, EAST, WEST]);
    cluster.check_switches(&["adopt", "manual", "failover"]);
    cluster.check_hashes();
}
