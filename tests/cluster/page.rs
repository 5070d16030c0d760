//! The status page of real nodes: a failover and the loss of the quorum appear on it, and other machines need a password.

use std::{fs, io::Read as _};

use data_encoding::BASE64;
use serde_json::Value;

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, EAST, Node, Place, RECORD, WEST, ZONE, rfc2136};
use crate::common::dns_server::{DnsServer, update_zone};
use crate::page::Viewer;

fn status(node: &Node, headers: &str) -> String {
    let mut answer = String::new();
    node.get("/", headers)
        .read_to_string(&mut answer)
        .expect("an answer");
    answer.lines().next().unwrap_or_default().to_owned()
}

fn has_probe_series(node: &Node) -> bool {
    let mut metrics = String::new();
    node.get("/metrics", "")
        .read_to_string(&mut metrics)
        .expect("an answer");
    assert!(metrics.contains("quorate_region_verdict{"), "{metrics}");
    metrics.contains("quorate_probe_seconds_bucket")
}

fn failover_time(events: &Value) -> Option<u64> {
    let is_failover = |event: &&Value| {
        event["text"]
            .to_string()
            .contains("failover app: west -> east")
    };
    events.as_array()?.iter().find(is_failover)?["at"]["wall_ms"].as_u64()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_page_follows_a_record_that_somebody_edits() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::single(Place::local(rfc2136(server.address(), server.address())));
    cluster.apply(&regions.service(POLICY));
    // Quorate would otherwise correct the record.
    cluster.ctl(&["freeze", "app", "--reason", "by hand"]).ok();

    for (value, address, active) in [
        (EAST, EAST, &["east"][..]),
        ("192.0.2.99", "somebody else's value", &[]),
        (WEST, WEST, &["west"]),
    ] {
        let edit = format!("update delete {RECORD} A\nupdate add {RECORD} 30 A {value}\n");
        update_zone(server.address(), ZONE, &edit);
        Viewer::new(cluster.nodes[0].get("/overview", "")).until("grid", |grid| {
            let row = &grid["rows"][0];
            let regions = row["regions"].as_array().into_iter().flatten();
            let shown: Vec<_> = regions
                .filter(|it| it["role"] == "active")
                .filter_map(|it| it["name"].as_str())
                .collect();
            row["address"] == address && shown == active
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_shows_a_failover_and_the_loss_of_the_quorum() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    let alone = cluster.leader() % 3 + 1;
    assert!(status(&cluster.nodes[0], "").contains(" 200 "));

    let mut viewer = Viewer::new(cluster.node(alone).get("/overview", ""));
    viewer.until("service", |app| {
        app["headline"] == "west is active and up." && app["is_protected"] == true
    });
    // Every site sends its last checks.
    for site in ["paris", "frankfurt", "dublin"] {
        viewer.until("checks", |checks| {
            checks["east"][site][0][0].as_i64() > Some(0)
        });
    }
    regions.west.set(Health::Closed);
    viewer.until("service", |app| app["headline"] == "east is active and up.");
    let events = viewer.until("timeline", |events| failover_time(events).is_some());

    let others = || cluster.nodes.iter().filter(|node| node.id != alone);
    others().for_each(Node::stop);
    viewer.until("cluster", |cluster| {
        let problem = cluster["problems"][0]["text"].as_str().unwrap_or_default();
        problem.starts_with("No quorum: this node reaches 1 of 3 voting nodes")
    });
    // The node's own probes go on.
    regions.east.set(Health::Closed);
    let node = cluster.nodes.iter().find(|node| node.id == alone).unwrap();
    Viewer::new(node.get("/overview", "")).until("grid", |grid| {
        let east = &grid["rows"][0]["regions"][1];
        east["health"] == "up" && east["own"]["failed"] == 1
    });
    assert!(has_probe_series(node));
    others().for_each(Node::resume);
    viewer.until("cluster", |cluster| !cluster["leader"].is_null());
    let later = Viewer::new(node.get("/overview", "")).until("timeline", Value::is_array);
    assert_eq!(failover_time(&later), failover_time(&events));

    // From now on, other machines could reach the page of this node.
    let file = cluster.node(alone).home().join("node.toml");
    let configure = |from: &str, to: &str| {
        let text = fs::read_to_string(&file).expect("the configuration");
        fs::write(&file, text.replace(from, to)).expect("the configuration");
    };
    let mut restarted = |headers: &str| {
        cluster.node(alone).kill();
        cluster
            .node(alone)
            .start_with(&[("E2E_PAGE", "correct horse")]);
        cluster.leader();
        status(cluster.node(alone), headers)
    };
    configure("http = '127.0.0.1:", "http = '0.0.0.0:");
    assert!(restarted("").contains(" 403 "));
    configure("http = '0.0.0.0:", "http = '127.0.0.1:");
    configure(
        "[probes]",
        "http_password_env = 'E2E_PAGE'\nprobe_metrics = false\n[probes]",
    );
    assert!(restarted("").contains(" 401 "));
    let password = BASE64.encode(b"ada:correct horse");
    assert!(
        status(
            cluster.node(alone),
            &format!("Authorization: Basic {password}\r\n")
        )
        .contains(" 200 ")
    );

    // Once it has probed, it would have the series.
    let node = cluster.node(alone);
    let events = node.get("/overview", &format!("Authorization: Basic {password}\r\n"));
    Viewer::new(events).until("checks", |checks| {
        let sites = checks["east"].as_object();
        sites.is_some_and(|sites| sites.values().all(|probes| probes[0][0].is_i64()))
    });
    assert!(!has_probe_series(node));
}
