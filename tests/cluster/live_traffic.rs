//! Invariants 12 and 14 on a day with ordinary mistakes: traffic is on a living region, and never moves for a mistake alone.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::cluster::failover::nsupdate;
use crate::cluster::preview::needs_yes;
use crate::cluster::stage::{Health, INTERVAL, POLICY, Regions, Watch, with_defaults};
use crate::common::cluster::{Answer, Cluster, EAST, FENCE, RECORD, SOON, WEST, ZONE, until};
use crate::common::dns_server::DnsServer;

/// Applies a service file, confirms what it changes, and does not wait for its regions.
fn apply(cluster: &Cluster, toml: &str) -> Answer {
    let file = cluster.file("changed.toml", toml);
    cluster.ctl(&["service", "apply", "--yes", file.to_str().unwrap()])
}

fn verdict(cluster: &Cluster, region: usize, wanted: &str) {
    until(&format!("region {region} is {wanted}"), SOON, || {
        (cluster.app()?["regions"][region]["verdict"] == wanted).then_some(())
    });
}

/// Waits until the note has this text.
fn notes(cluster: &Cluster, field: &str, text: &str) -> Value {
    until(&format!("{field}: {text}"), SOON, || {
        let app = cluster.app()?;
        app[field].as_str()?.contains(text).then_some(app)
    })
}

/// Waits until a switch is open that the DNS server, which stands still, cannot take.
fn is_authorised(cluster: &Cluster) {
    until("a switch is authorised", SOON, || {
        (cluster.app()?["phase"] == "authorised").then_some(())
    });
}

fn set_record(server: &DnsServer, value: &str) {
    nsupdate(
        server,
        &format!("update delete {RECORD} A\nupdate add {RECORD} 30 A {value}"),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_typing_error_in_a_probe_is_no_outage() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    let good = regions.service(POLICY);
    cluster.apply(&good);
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    apply(
        &cluster,
        &good.replacen("'/status' = 'UP'", "'/status' = 'Up'", 1),
    )
    .ok();
    let app = notes(
        &cluster,
        "not_protected",
        "probe 1 of west has passed from 0 of 3 sites: ",
    );
    assert_eq!(app["active_region"], "west");
    // Many more failures than `fall` need not move anything.
    std::thread::sleep(INTERVAL * 6);
    assert_eq!(
        (
            cluster.app().unwrap()["epoch"].as_u64(),
            server.dig(RECORD, "A")
        ),
        (Some(1), vec![WEST.to_owned()])
    );
    // The old probe still protects the service.
    let died = regions.west.set(Health::Closed);
    let moved = watch.until(EAST, SOON);
    println!(
        "MEASURED with an edited probe that never passed: outage to dig {} ms",
        (moved - died).as_millis()
    );
    assert_eq!(watch.end(), [WEST, EAST]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_lower_threshold_counts_what_was_seen() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(&POLICY.replace("fall = 2", "fall = 50")));
    let watch = Watch::begin(server.address());
    regions.west.set(Health::Closed);
    until("each site has seen three failures", SOON, || {
        let app = cluster.app()?;
        let opinions = app["regions"][0]["opinions"].as_array()?.clone();
        let is_failing = |opinion: &Value| {
            opinion["reason"]
                .as_str()
                .is_some_and(|why| !why.starts_with(['0', '1', '2']))
        };
        opinions.iter().all(is_failing).then_some(())
    });
    for policy in [
        POLICY,
        &format!("{POLICY}windows = ['2099-01-01T00:00Z/PT2H']\n"),
    ] {
        needs_yes(
            &cluster,
            &regions.service(policy),
            "switch",
            &["app switches to east at once"],
        );
    }
    let began = Instant::now();
    apply(&cluster, &regions.service(POLICY)).ok();
    watch.until(EAST, SOON);
    println!(
        "MEASURED `fall` lowered during an outage: to dig {} ms",
        began.elapsed().as_millis()
    );
    assert_eq!(watch.end(), [WEST, EAST]);
}

/// Terraform, a lost journal, or a person with `nsupdate`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_record_that_was_changed_outside_is_followed_or_corrected() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));

    nsupdate(&server, &format!("update delete {FENCE} TXT"));
    let fence = "\"v=1 cluster=e2e epoch=1\"";
    until("the fence is restored", SOON, || {
        (server.dig(FENCE, "TXT") == [fence]).then_some(())
    });

    set_record(&server, EAST);
    cluster.serves("east", 2);
    assert_eq!(
        server.dig(RECORD, "A"),
        [EAST],
        "east lives: that was a person's decision"
    );

    regions.west.set(Health::Closed);
    verdict(&cluster, 0, "down");
    set_record(&server, WEST);
    let began = Instant::now();
    until("the dead region's value is corrected", SOON, || {
        (server.dig(RECORD, "A") == [EAST]).then_some(())
    });
    println!(
        "MEASURED reset to a dead region: corrected after {} ms",
        began.elapsed().as_millis()
    );
    cluster.serves("east", 3);

    set_record(&server, WEST);
    let app = notes(
        &cluster,
        "drift",
        "west is down, and the record was changed to it again",
    );
    assert_eq!(app["epoch"], 3);
    // What the note says to type.
    cluster
        .ctl(&["switch", "start", "app", "--to", "east", "--wait=20s"])
        .ok();
    assert_eq!(server.dig(RECORD, "A"), [EAST]);

    // A region dies just after its fence was deleted.
    regions.west.set(Health::Up);
    verdict(&cluster, 0, "up");
    nsupdate(&server, &format!("update delete {FENCE} TXT"));
    regions.east.set(Health::Closed);
    until("traffic leaves the dead region", SOON, || {
        (server.dig(RECORD, "A") == [WEST]).then_some(())
    });
    cluster.check_switches(&["adopt", "outside", "restore", "manual", "failover"]);
}

/// The provider does not answer during an outage. Then everything has changed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_decision_is_not_executed() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    server.stand_still();
    regions.west.set(Health::Closed);
    is_authorised(&cluster);
    regions.west.set(Health::Up);
    verdict(&cluster, 0, "up");
    regions.east.set(Health::Closed);
    verdict(&cluster, 1, "down");
    server.go_on();
    let watch = Watch::begin(server.address());
    cluster.serves("west", 3);
    assert_eq!(watch.end(), [WEST], "traffic never left the living region");
    cluster.check_switches(&["adopt", "failover", "withdraw"]);
}

/// As above, but a person wants to keep traffic where it is.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_freeze_stops_a_switch_that_was_not_sent() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    server.stand_still();
    regions.west.set(Health::Closed);
    is_authorised(&cluster);
    cluster
        .ctl(&["freeze", "app", "--reason", "the database is being moved"])
        .ok();
    server.go_on();
    let watch = Watch::begin(server.address());
    cluster.serves("west", 3);
    cluster.ctl(&["unfreeze", "app"]).ok();
    watch.until(EAST, SOON);
    assert_eq!(watch.end(), [WEST, EAST]);
    cluster.check_switches(&["adopt", "failover", "withdraw", "failover"]);
}

/// A switch cannot be written. A person changes the service, aborts the switch, starts another one, and removes the service.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn an_open_switch_blocks_no_person() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    server.stand_still();
    regions.west.set(Health::Closed);
    is_authorised(&cluster);
    apply(
        &cluster,
        &regions.service(&POLICY.replace("rise = 2", "rise = 3")),
    )
    .ok();
    // West is down, so the abort needs the leader's word that nothing was sent.
    let aborted = until("the abort is accepted", SOON, || {
        let abort = cluster.ctl(&["switch", "abort", "app"]);
        (abort.exit == 0).then_some(abort.json)
    });
    assert_eq!(
        (&aborted["epoch"], &aborted["to"]),
        (&3.into(), &"west".into())
    );
    assert_eq!(
        cluster
            .ctl(&["switch", "start", "app", "--to", "east"])
            .ok()["epoch"],
        4
    );
    cluster.ctl(&["service", "remove", "app", "--yes"]).ok();
    server.go_on();
    assert_eq!(server.dig(RECORD, "A"), [WEST], "nothing was written");
}

/// Traffic returned by itself, which nobody needed. The next outages are handled all the same.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_failback_costs_no_later_failover() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(&format!("{POLICY}failback = 'automatic'\n")));
    let watch = Watch::begin(server.address());
    regions.west.set(Health::Closed);
    cluster.serves("east", 2);
    regions.west.set(Health::Up);
    cluster.serves("west", 3);
    regions.west.set(Health::Closed);
    cluster.serves("east", 4);
    regions.west.set(Health::Up);
    verdict(&cluster, 0, "up");
    regions.east.set(Health::Closed);
    cluster.serves("west", 5);
    assert_eq!(watch.end(), [WEST, EAST, WEST, EAST, WEST]);
    assert_eq!(cluster.app().expect("the service")["frozen"], Value::Null);
    cluster.check_switches(&["adopt", "failover", "failback", "failover", "failover"]);
}

/// One record has a value that Quorate does not know. Nobody has to wait for it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_record_that_cannot_be_written_blocks_nothing_else() {
    let Some(server) = DnsServer::bind(ZONE, &["app", "www"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    let good = regions.service(POLICY);
    cluster.apply(&good);
    let second = format!(
        "[[record]]\nprovider = 'main'\nzone = '{ZONE}'\nname = 'www'\ntype = 'A'\nttl = 30\n[[region]]"
    );
    let www = format!("www.{ZONE}");
    nsupdate(
        &server,
        &format!("update delete {www} A\nupdate add {www} 60 A 198.51.100.9"),
    );
    apply(&cluster, &good.replacen("[[region]]", &second, 1)).ok();
    notes(&cluster, "stalled", "198.51.100.9");
    let watch = Watch::begin(server.address());
    let died = regions.west.set(Health::Closed);
    let moved = watch.until(EAST, SOON);
    println!(
        "MEASURED beside a record that cannot be written: outage to dig {} ms",
        (moved - died).as_millis()
    );
    assert_eq!(
        server.dig(&www, "A"),
        ["198.51.100.9"],
        "a value of no region is a person's"
    );
    apply(&cluster, &good).ok();
    until("the service is served without that record", SOON, || {
        (cluster.app()?["phase"] == "serving").then_some(())
    });
    cluster.ctl(&["service", "remove", "app", "--yes"]).ok();
}

/// With the default policy: the new region dies 30 s after a failover, and the old one is back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_second_outage_half_a_minute_later_is_short() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&with_defaults(&regions.service(POLICY)));
    std::thread::sleep(Duration::from_secs(15));
    let watch = Watch::begin(server.address());
    regions.west.set(Health::Closed);
    let moved = watch.until(EAST, SOON);
    regions.west.set(Health::Up);
    std::thread::sleep(Duration::from_secs(30).saturating_sub(moved.elapsed()));
    let died = regions.east.set(Health::Closed);
    let back = watch.until(WEST, Duration::from_secs(30));
    println!(
        "MEASURED a second outage 30 s after a failover: outage to dig {} ms",
        (back - died).as_millis()
    );
    assert_eq!(watch.end(), [WEST, EAST, WEST]);
}
