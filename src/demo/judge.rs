//! Judges the cluster by what the DNS server accepted. It trusts nothing that the nodes say.
//!
//! The numbers in parentheses are the invariants of the crate that a violation breaks.

use std::collections::BTreeMap;

use hickory_proto::{op::ResponseCode, rr::RecordType};

use super::{dns_server::Update, output::SwitchLine};
use quorate_rules::{FENCE_LABEL, FencingToken, NodeId};

/// What the demo set up.
#[derive(Debug, Clone)]
pub struct Expected {
    pub record: String,
    /// The cluster that may write it.
    pub cluster: String,
    /// The record's value in each region.
    pub values: BTreeMap<String, String>,
    /// Cause and target of each switch, the oldest first.
    pub switches: Vec<(String, String)>,
}

/// The state hashes seen, by log index and node.
pub type Hashes = BTreeMap<u64, BTreeMap<NodeId, String>>;

/// Describes each violation of an invariant.
pub fn violations(
    expected: &Expected,
    updates: &[Update],
    switches: &[SwitchLine],
    hashes: &Hashes,
) -> Vec<String> {
    let mut found = vec![];
    let written = judge_updates(expected, updates, &mut found);
    judge_switches(expected, switches, &written, &mut found);
    for (index, by_node) in hashes {
        let Some((first, hash)) = by_node.first_key_value() else {
            continue;
        };
        for (other, _) in by_node.iter().filter(|(_, other)| *other != hash) {
            found.push(format!(
                "nodes {first} and {other} have different states at index {index} (8)"
            ));
        }
    }
    found
}

/// The record's values after an update.
pub fn values(update: &Update, record: &str) -> Vec<String> {
    update.zone.values(record, RecordType::A)
}

/// The record's fence after an update, or the texts that are not one fence.
pub fn fence(update: &Update, record: &str) -> Result<FencingToken, String> {
    let texts = update
        .zone
        .values(&format!("{FENCE_LABEL}.{record}"), RecordType::TXT);
    match texts.as_slice() {
        [text] => text.parse().map_err(|_| text.clone()),
        _ => Err(texts.join(" | ")),
    }
}

/// Judges the updates in their order; returns the value that each epoch wrote.
fn judge_updates(
    expected: &Expected,
    updates: &[Update],
    found: &mut Vec<String>,
) -> BTreeMap<u64, String> {
    let mut written: BTreeMap<u64, String> = BTreeMap::new();
    for (number, update) in (1..).zip(updates) {
        match update.outcome {
            ResponseCode::NoError => {}
            // The update's condition was false, so this refusal is correct.
            ResponseCode::NXRRSet | ResponseCode::YXRRSet => continue,
            other => {
                found.push(format!(
                    "update {number} was refused with {other}, not for its condition (2)"
                ));
                continue;
            }
        }
        let values = values(update, &expected.record);
        let [value] = values.as_slice() else {
            found.push(format!(
                "update {number} left {} values at {} (5)",
                values.len(),
                expected.record
            ));
            continue;
        };
        if !expected.values.values().any(|known| known == value) {
            found.push(format!(
                "update {number} wrote {value}, which belongs to no region (5)"
            ));
        }
        let fence = match fence(update, &expected.record) {
            Ok(fence) => fence,
            Err(text) => {
                found.push(format!(
                    "update {number} wrote `{text}`, which is not a marker (2)"
                ));
                continue;
            }
        };
        if fence.cluster.as_str() != expected.cluster {
            found.push(format!(
                "update {number} wrote as the cluster `{}` (2)",
                fence.cluster
            ));
        }
        let epoch = fence.epoch.0;
        match written.last_key_value() {
            None if epoch != 1 => found.push(format!("the first update had epoch {epoch} (1)")),
            Some((last, before)) if *last == epoch && before != value => {
                found.push(format!(
                    "update {number} changed {before} to {value} within epoch {epoch} (1)"
                ));
            }
            Some((last, _)) if epoch < *last => {
                found.push(format!(
                    "update {number} of epoch {epoch} overwrote epoch {last} (6)"
                ));
            }
            Some((last, _)) if epoch > last + 1 => {
                found.push(format!(
                    "update {number} went from epoch {last} to epoch {epoch} (1)"
                ));
            }
            _ => {}
        }
        written.insert(epoch, value.clone());
    }
    written
}

/// Compares the switches that the cluster lists with the expected ones and with what was written.
fn judge_switches(
    expected: &Expected,
    switches: &[SwitchLine],
    written: &BTreeMap<u64, String>,
    found: &mut Vec<String>,
) {
    let automatic = switches
        .iter()
        .filter(|switch| switch.cause == "failover")
        .count();
    if automatic != 1 {
        found.push(format!(
            "one outage caused {automatic} automatic switches (11)"
        ));
    }
    let listed: Vec<_> = switches
        .iter()
        .map(|switch| (switch.cause.clone(), switch.to.clone()))
        .collect();
    if listed != expected.switches {
        found.push(format!(
            "the switches are {listed:?}, not {:?} (11)",
            expected.switches
        ));
    }
    for (epoch, switch) in (1..).zip(switches) {
        if switch.epoch != epoch {
            found.push(format!("switch {epoch} has epoch {} (1)", switch.epoch));
        }
        if switch.status != "observed" {
            found.push(format!(
                "the switch of epoch {} ended as {} (10)",
                switch.epoch, switch.status
            ));
        }
        if written.get(&switch.epoch) != expected.values.get(&switch.to) {
            let wrote = written.get(&switch.epoch).map_or("nothing", String::as_str);
            found.push(format!(
                "epoch {} switched to {}, but wrote {wrote} (2)",
                switch.epoch, switch.to
            ));
        }
    }
    for epoch in written
        .keys()
        .filter(|epoch| !switches.iter().any(|switch| switch.epoch == **epoch))
    {
        found.push(format!(
            "epoch {epoch} was written without a committed intent (2)"
        ));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::demo::dns_server::Zone;

    fn expected() -> Expected {
        let text = |(a, b): (&str, &str)| (a.to_owned(), b.to_owned());
        Expected {
            record: "app.example.test".into(),
            cluster: "demo".into(),
            values: [("eu", "127.0.3.1"), ("us", "127.0.1.1")].map(text).into(),
            switches: [("adopt", "eu"), ("failover", "us"), ("manual", "eu")]
                .map(text)
                .into(),
        }
    }

    fn update(outcome: ResponseCode, values: &[&str], fence: &str) -> Update {
        Update {
            at: Instant::now(),
            outcome,
            zone: Zone::of("app.example.test", values, fence),
        }
    }

    fn accepted(value: &str, epoch: u64) -> Update {
        update(
            ResponseCode::NoError,
            &[value],
            &format!("v=1 cluster=demo epoch={epoch}"),
        )
    }

    fn switches() -> Vec<SwitchLine> {
        let line = |epoch, from: &str, to: &str, cause: &str| SwitchLine {
            epoch,
            from: from.into(),
            to: to.into(),
            cause: cause.into(),
            status: "observed".into(),
        };
        vec![
            line(1, "", "eu", "adopt"),
            line(2, "eu", "us", "failover"),
            line(3, "us", "eu", "manual"),
        ]
    }

    fn good() -> Vec<Update> {
        let refused = update(
            ResponseCode::NXRRSet,
            &["127.0.3.1"],
            "v=1 cluster=demo epoch=3",
        );
        vec![
            accepted("127.0.3.1", 1),
            accepted("127.0.1.1", 2),
            accepted("127.0.3.1", 3),
            refused,
        ]
    }

    #[test]
    fn a_good_run_has_no_violation() {
        let hashes = [(7, [(1, "a".to_owned()), (2, "a".to_owned())].into())].into();
        assert_eq!(
            violations(&expected(), &good(), &switches(), &hashes),
            Vec::<String>::new()
        );
        let mut twice = good();
        twice.insert(2, accepted("127.0.1.1", 2));
        assert_eq!(
            violations(&expected(), &twice, &switches(), &hashes),
            Vec::<String>::new(),
            "written twice"
        );
    }

    #[test]
    fn each_wrong_update_is_found() {
        let epoch2 = "v=1 cluster=demo epoch=2";
        let cases = [
            (update(ResponseCode::NoError, &[], epoch2), "left 0 values"),
            (accepted("127.0.9.9", 2), "belongs to no region"),
            (
                accepted("127.0.3.1", 2),
                "epoch 2 switched to us, but wrote 127.0.3.1",
            ),
            (accepted("127.0.1.1", 4), "from epoch 1 to epoch 4"),
            (accepted("127.0.1.1", 1), "within epoch 1"),
            (
                update(
                    ResponseCode::NoError,
                    &["127.0.1.1"],
                    "v=1 cluster=other epoch=2",
                ),
                "cluster `other`",
            ),
            (
                update(ResponseCode::NoError, &["127.0.1.1"], "hello"),
                "not a marker",
            ),
            (
                update(ResponseCode::NotAuth, &["127.0.3.1"], epoch2),
                "not for its condition",
            ),
        ];
        for (wrong, part) in cases {
            let mut updates = good();
            updates[1] = wrong;
            let found = violations(&expected(), &updates, &switches(), &Hashes::new());
            assert!(
                found.iter().any(|text| text.contains(part)),
                "{part}: {found:?}"
            );
        }
        let mut late = good();
        late.push(accepted("127.0.1.1", 2));
        let found = violations(&expected(), &late, &switches(), &Hashes::new());
        assert!(
            found.iter().any(|text| text.contains("overwrote epoch 3")),
            "{found:?}"
        );
    }

    #[test]
    fn each_wrong_switch_and_a_differing_state_is_found() {
        let with = |edit: fn(&mut Vec<SwitchLine>)| {
            let mut switches = switches();
            edit(&mut switches);
            violations(&expected(), &good(), &switches, &Hashes::new()).join("\n")
        };
        assert!(with(|s| s[2].status = "authorised".into()).contains("ended as authorised"));
        assert!(with(|s| s[2].cause = "failover".into()).contains("2 automatic switches"));
        assert!(with(|s| s[2].epoch = 4).contains("switch 3 has epoch 4"));
        assert!(with(|s| drop(s.pop())).contains("epoch 3 was written without a committed intent"));
        let hashes = [(7, [(1, "a".to_owned()), (2, "b".to_owned())].into())].into();
        let found = violations(&expected(), &good(), &switches(), &hashes);
        assert_eq!(
            found,
            ["nodes 1 and 2 have different states at index 7 (8)"]
        );
    }
}
