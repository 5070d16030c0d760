//! A real Prometheus evaluates every alert and every panel of `deploy/monitoring` while regions, the provider and nodes die.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, Place, SOON, ZONE, rfc2136, until};
use crate::common::dns_server::{DnsServer, available};
use crate::common::fake_channels::{CHAT, FakeChannels};
use crate::common::prometheus::Prometheus;
use crate::monitoring::metrics;

/// The query of each panel by its title, for all services.
fn panels() -> BTreeMap<String, String> {
    let dashboard = std::fs::read_to_string("deploy/monitoring/dashboard.json").unwrap();
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter().map(|panel| {
        let [target] = panel["targets"].as_array().unwrap().as_slice() else {
            panic!("one query is expected: {panel}");
        };
        let query = target["expr"].as_str().unwrap().replace("$service", ".*");
        (panel["title"].as_str().unwrap().to_owned(), query)
    });
    panels.collect()
}

/// Waits until a panel has a series with these labels and value.
#[track_caller]
fn wait_for_panel(prometheus: &Prometheus, title: &str, is_wanted: impl Fn(&Value, f64) -> bool) {
    let query = &panels()[title];
    until(&format!("the panel `{title}` shows it"), SOON * 2, || {
        let mut series = prometheus.query(query).into_iter();
        series.find(|(labels, value)| is_wanted(labels, *value))
    });
}

#[track_caller]
fn wait_for_warning(prometheus: &Prometheus, alert: &str) {
    until(alert, SOON * 2, || prometheus.alerts("warning").take(alert));
}

/// Waits until exactly these alerts would wake somebody.
#[track_caller]
fn wait_for_pages(prometheus: &Prometheus, alerts: &[&str]) {
    until(&format!("the pages are {alerts:?}"), SOON * 3, || {
        prometheus.alerts("page").iter().eq(alerts).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn alerts_and_panels_show_a_live_outage() {
    if !available("prometheus", "prometheus") {
        return;
    }
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let fake = FakeChannels::start().await;
    let provider = rfc2136(server.address(), server.address());
    let chat = fake.settings("chat", "slack", CHAT);
    let mut cluster = Cluster::start(vec![Place::local(format!("{provider}{chat}")); 3]);
    let targets: Vec<_> = cluster.nodes.iter().map(|node| node.http).collect();
    let prometheus = Prometheus::start(&targets);
    let regions = Regions::start().await;
    cluster.apply(&regions.service(POLICY));
    until("every node was scraped", SOON * 2, || {
        (prometheus.query("quorate_service_protected == 1").len() == 3).then_some(())
    });
    wait_for_pages(&prometheus, &[]);
    wait_for_panel(&prometheus, "Needs a person", |_, value| value < 1.0);
    // The certificates of a test last two days.
    wait_for_warning(&prometheus, "QuorateCertificateExpires");

    // The first failover of a cluster counts.
    fake.take_down(CHAT);
    regions.west.set(Health::Closed);
    wait_for_warning(&prometheus, "QuorateRegionDown");
    wait_for_panel(&prometheus, "Switches in an hour", |labels, value| {
        labels["cause"] == "failover" && value > 0.0
    });
    wait_for_panel(&prometheus, "Outage until DNS was written", |labels, _| {
        labels["until"] == "dns"
    });
    wait_for_panel(&prometheus, "Active region", |labels, _| {
        labels["region"] == "east"
    });
    wait_for_warning(&prometheus, "QuorateNoticesFail");

    // A query without series would stay silent in every outage.
    for title in panels().keys() {
        wait_for_panel(&prometheus, title, |_, _| true);
    }
    for rule in prometheus.rules() {
        assert_eq!(rule["health"], "ok", "{rule}");
        for metric in metrics(rule["query"].as_str().unwrap()) {
            // These exist only during a warning, a hold or a drain.
            let is_optional = metric == "quorate_region_warning"
                || metric == "quorate_service_switch_held"
                || metric == "quorate_server_drain_remaining";
            assert!(
                is_optional || !prometheus.query(&metric).is_empty(),
                "{metric} of {rule}"
            );
        }
    }

    cluster.ctl(&["freeze", "app", "--reason", "a test"]).ok();
    wait_for_warning(&prometheus, "QuorateFrozen");
    wait_for_panel(&prometheus, "Needs a person", |_, value| value > 0.0);
    wait_for_pages(&prometheus, &[]);
    cluster.ctl(&["unfreeze", "app"]).ok();

    regions.east.set(Health::Closed);
    wait_for_pages(&prometheus, &["QuorateFailoverBlocked"]);

    drop(server);
    wait_for_warning(&prometheus, "QuorateDrift");

    cluster.node(1).kill();
    cluster.node(2).kill();
    wait_for_pages(&prometheus, &["QuorateNoLeader"]);
    wait_for_panel(&prometheus, "Protected", |_, value| value < 1.0);
    wait_for_panel(&prometheus, "Active region", |labels, _| {
        labels["region"] == "east"
    });
}
