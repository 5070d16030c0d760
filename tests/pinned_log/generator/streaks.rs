//! How nodes date their failures, from version 1 on.

use std::collections::BTreeMap;

use quorate_rules::{EndpointId, Outcome, Report, ReportedStreak, StreakEnd, Timing};

use super::cluster::Cluster;

/// What the process of one node remembers.
#[derive(Default)]
pub struct Witness {
    process: u64,
    /// `None` while it is blind.
    seeing_since: Option<u64>,
    /// The streaks that go on, each with its number and its beginning.
    open: BTreeMap<EndpointId, (u32, u64)>,
    last_number: u32,
}

pub fn restart_node(cluster: &mut Cluster) {
    let nodes: Vec<_> = cluster.state().voters().keys().copied().collect();
    cluster.witnesses.remove(&cluster.dice.pick(&nodes));
}

/// Adds the streaks that the runs of the report begin and end.
pub fn add_timing(cluster: &mut Cluster, report: &mut Report) {
    let dice = cluster.dice.clone();
    let now = cluster.now;
    let endpoints = cluster.state().catalogue().endpoints;
    let process = cluster.len() as u64;
    let witness = cluster
        .witnesses
        .entry(report.node)
        .or_insert_with(|| Witness {
            process,
            ..Witness::default()
        });

    let is_full = report.base.is_none();
    let is_blind = report.blind.is_some();
    let has_changed_sight = is_blind == witness.seeing_since.is_some();
    witness.seeing_since = (!is_blind).then(|| witness.seeing_since.unwrap_or(now));

    let mut streaks = vec![];
    for endpoint in &endpoints {
        let run = report.runs.iter().find(|run| run.endpoint == endpoint.id);
        let has_run =
            |outcome, least| run.is_some_and(|run| run.outcome == outcome && run.count >= least);
        let is_open = witness.open.contains_key(&endpoint.id);

        // A streak may begin and end between two reports. No run shows it, so it has a reason of its own.
        let is_unseen = !is_open && has_run(Outcome::Pass, 1) && dice.below(200) == 0;
        let begins = !is_open && !is_blind && (is_unseen || has_run(Outcome::Fail, endpoint.fall));
        if begins {
            witness.last_number += 1;
            let began = now.saturating_sub(dice.pick(&[1_000, 2_000, 2_000, 6_000]));
            witness
                .open
                .insert(endpoint.id, (witness.last_number, began));
        }
        let Some(&(number, began)) = witness.open.get(&endpoint.id) else {
            continue;
        };

        let end = if is_blind {
            Some(StreakEnd::SightLost)
        } else {
            (is_unseen || has_run(Outcome::Pass, endpoint.rise)).then_some(StreakEnd::Passed)
        };
        if end.is_some() {
            witness.open.remove(&endpoint.id);
        }
        if begins || end.is_some() || is_full {
            let began_ago = now - began;
            streaks.push(ReportedStreak {
                endpoint: endpoint.id,
                number,
                began_ago,
                end: end.map(|how| (how, dice.pick(&[0, 500]).min(began_ago))),
                reason: if is_unseen { "reset" } else { "" }.into(),
            });
        }
    }

    if is_full || has_changed_sight || !streaks.is_empty() {
        report.timing = Some(Box::new(Timing {
            process: witness.process,
            seeing_for: witness.seeing_since.map(|since| now - since),
            streaks,
        }));
    }
}
