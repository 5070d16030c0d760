//! The alert rules and the dashboard of `deploy/monitoring`: the rules under promtool, and every name that they use.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use std::{fs, path::Path, process::Command};

use quorate::api::http::Answers;
use quorate::api::metrics::{Counters, NodeAnswers};
use quorate::rules::{Action, ClusterVersion};
use serde_json::{Value, json};

use crate::common::dns_server::available;
use crate::page::fleet;

const FOLDER: &str = "deploy/monitoring";
/// For how long a failover is watched.
const MINUTES: usize = 15;

/// Runs a file of `promtool test rules`.
#[track_caller]
fn assert_rules_pass(tests: &str) {
    let dir = tempfile::tempdir().unwrap();
    fs::copy(
        format!("{FOLDER}/alerts.yml"),
        dir.path().join("alerts.yml"),
    )
    .unwrap();
    fs::write(dir.path().join("test.yml"), tests).unwrap();
    let output = Command::new("promtool")
        .args(["test", "rules", "test.yml"])
        .current_dir(&dir)
        .output()
        .unwrap();
    let said = [output.stdout, output.stderr].concat();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&said)
    );
}

#[test]
#[ignore = "tier: changed"]
fn the_alerts_wake_people_when_they_should() {
    if available("promtool", "prometheus") {
        assert_rules_pass(&fs::read_to_string("tests/fixtures/alerts_test.yml").unwrap());
    }
}

/// A node's metrics in each minute, as input for promtool. The region of 13 services dies in minute 1.
fn series_of_failover(minute_of_switch: usize) -> Vec<Value> {
    let fake = fleet::calm(13);
    fake.apply(Action::RaiseVersion(ClusterVersion::proposed()));
    let node = NodeAnswers::new(fake.clone(), Counters::default());
    let mut series: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for minute in 0..=MINUTES {
        fake.pass(Duration::from_mins(1));
        fake.report(|_, region| minute == 0 || region != fleet::EU);
        if minute >= minute_of_switch {
            fleet::lead(&fake);
        }
        let text: String = node.metrics().collect();
        for line in text.lines().filter(|line| line.starts_with("quorate_")) {
            let (name, value) = line.rsplit_once(' ').unwrap();
            // Prometheus ends a series at the first scrape that lacks it.
            let values = series.entry(name.to_owned());
            let values = values.or_insert_with(|| vec!["stale".to_owned(); MINUTES + 1]);
            value.clone_into(&mut values[minute]);
        }
    }
    let input = |(name, values): (String, Vec<String>)| json!({ "series": name, "values": values.join(" ") });
    series.into_iter().map(input).collect()
}

#[test]
#[ignore = "tier: changed"]
fn a_failover_of_13_services_is_one_page_and_a_late_one_is_two() {
    if !available("promtool", "prometheus") {
        return;
    }
    let test = |minute_of_switch, alerts: &[&str]| {
        let once = |alert| json!({ "labels": format!("{{alertname=\"{alert}\"}}"), "value": 1 });
        json!({
            "interval": "1m",
            "input_series": series_of_failover(minute_of_switch),
            "promql_expr_test": [{
                "expr": "count by (alertname) (count_over_time(ALERTS{alertstate='firing',severity='page'}[1h]))",
                "eval_time": format!("{MINUTES}m"),
                "exp_samples": alerts.iter().map(once).collect::<Vec<_>>(),
            }],
        })
    };
    let tests = [
        test(1, &["QuorateNoStandby"]),
        test(6, &["QuorateFailoverLate", "QuorateNoStandby"]),
    ];
    assert_rules_pass(&json!({ "rule_files": ["alerts.yml"], "tests": tests }).to_string());
}

/// Every `quorate_…` in a text.
pub fn metrics(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words
        .filter(|word| word.starts_with("quorate_"))
        .map(str::to_owned)
        .collect()
}

fn sources(folder: &Path) -> String {
    let entries = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    entries
        .map(|path| {
            if path.is_dir() {
                sources(&path)
            } else {
                fs::read_to_string(path).unwrap_or_default()
            }
        })
        .collect()
}

#[test]
#[ignore = "tier: changed"]
fn the_alerts_and_the_dashboard_name_metrics_that_exist() {
    let exported = metrics(&sources(Path::new("src")));
    let mut count = 0;
    for file in ["alerts.yml", "dashboard.json"] {
        for name in metrics(&fs::read_to_string(format!("{FOLDER}/{file}")).unwrap()) {
            let family = ["_bucket", "_sum", "_count"]
                .iter()
                .find_map(|part| name.strip_suffix(part))
                .unwrap_or(&name);
            assert!(
                exported.contains(family),
                "{file} names {name}, which no node has"
            );
            count += 1;
        }
    }
    assert!(count > 20, "only {count} names were checked");
    serde_json::from_str::<serde_json::Value>(
        &fs::read_to_string(format!("{FOLDER}/dashboard.json")).unwrap(),
    )
    .unwrap();
}
