//! The alert rules and the dashboard of `deploy/monitoring`: the rules under promtool, and every name that they use.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use crate::common::dns_server::available;

const FOLDER: &str = "deploy/monitoring";

#[test]
#[ignore = "tier: changed"]
fn the_alerts_wake_people_when_they_should() {
    if !available("promtool", "prometheus") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    fs::copy(
        format!("{FOLDER}/alerts.yml"),
        dir.path().join("alerts.yml"),
    )
    .unwrap();
    fs::copy(
        "tests/fixtures/alerts_test.yml",
        dir.path().join("test.yml"),
    )
    .unwrap();
    let output = Command::new("promtool")
        .args(["test", "rules", "test.yml"])
        .current_dir(&dir)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stdout)
    );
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
