//! Findings, metrics and the shipped alert rules.

use quorate::api::metrics::METRICS;
use quorate::rules::human_duration;
use quorate::telling::{Finding, FindingKind};

use super::table;
use crate::readme::{read, reference::sources, root};

pub fn findings() -> String {
    let row = |kind: FindingKind| {
        let topic = kind.topic().map(|topic| match topic.implied_by {
            Some(wider) => format!("`{}`, part of `{wider}`", topic.word),
            None => format!("`{}`", topic.word),
        });
        let delay = kind.topic().map(|_| match kind.notice_delay() {
            delay if delay.is_zero() => "none".to_owned(),
            delay => human_duration(delay),
        });
        [
            format!("`{}`", kind.word()),
            kind.meaning().to_owned(),
            Finding::new(kind, None, "", "")
                .severity()
                .word()
                .to_owned(),
            topic.unwrap_or_default(),
            delay.unwrap_or_default(),
        ]
    };
    let head = ["kind", "meaning", "usual severity", "topic", "delay"];
    "\n## Kinds\n".to_owned() + &table(head, FindingKind::all().map(row))
}

pub fn metrics() -> String {
    let row = |&(name, labels, help): &(&str, &str, &str)| {
        [format!("`{name}`"), labels.to_owned(), help.to_owned()]
    };
    "\n## Metrics\n".to_owned() + &table(["metric", "labels", "meaning"], METRICS.iter().map(row))
}

pub fn alert_rules() -> String {
    let row = |rule: &str| {
        let after = |key| {
            let line = rule.lines().find_map(|it| it.trim().strip_prefix(key));
            line.unwrap_or_default().trim_matches(['"', ' ', '}'])
        };
        let summary = after("summary:").replace("{{ $labels.", "`");
        [
            format!("`{}`", rule.lines().next().unwrap()),
            after("labels: { severity:").to_owned(),
            after("for:").to_owned(),
            summary.replace(" }}", "`"),
        ]
    };
    let file = read("deploy/monitoring/alerts.yml");
    let rows = file.split("- alert: ").skip(1).map(row);
    "\n## Alert rules\n".to_owned() + &table(["alert", "severity", "after", "says"], rows)
}

#[test]
fn every_metric_in_the_code_is_declared() {
    let code = sources(&root().join("src"));
    let gauges = read("src/api/metrics/gauges.rs");
    let counted = ["counter!(\"", "gauge!(\"", "histogram!(\""].map(|it| code.split(it).skip(1));
    let computed = gauges
        .match_indices("\"quorate_")
        .map(|(at, _)| &gauges[at + 1..]);
    let names = counted.into_iter().flatten().chain(computed);
    let names: Vec<_> = names.map(|it| it.split('"').next().unwrap()).collect();
    assert!(names.len() > 40, "{names:?}");
    for name in names {
        assert!(METRICS.iter().any(|it| it.0 == name), "{name}");
    }
}
