//! The waves of an outage: each time that a region, or a server with users, was dead.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;

use quorate_rules::{ENDLESS, LogTime, Moment, Rule, Spans};
use serde::{Deserialize, Serialize};

/// Of how many waves the times are kept, beside the last one.
pub(super) const WAVES_LIMIT: usize = 5;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Wave {
    /// When the wave before it ended.
    pub after: Option<Moment>,
    pub first_failure: Moment,
    /// `None` if too few sites could report for a verdict.
    pub verdict: Option<Moment>,
    /// The earliest first. Cluster version 0 keeps none.
    pub dead_targets: Vec<DeadTarget>,
    /// It ended with a server still dead, which had left the records and the caches.
    pub is_worked_around: bool,
}

/// Something that died in a wave. Servers that died with their region are not listed beside it.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadTarget {
    /// `None` for the whole region.
    pub server: Option<IpAddr>,
    pub failed: Moment,
    pub verdict: Option<Moment>,
    /// Why a probe failed.
    pub reason: String,
    /// The first rule that kept the server in the records.
    pub held_by: Option<Rule>,
}

/// The stored details of a [`Wave`].
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Toll {
    pub span: Range<u64>,
    #[serde(rename = "casualties")]
    pub dead_targets: Vec<DeadTarget>,
    pub is_worked_around: bool,
}

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waves {
    /// Earlier times belong to an earlier incident, or to the region before a file removed it.
    pub since: u64,
    pub spans: Spans,
    pub omitted: u32,
    /// The first verdict "down" of each wave that had one.
    pub verdicts: Vec<Moment>,
    /// The last verdict "down" on the whole region.
    pub down_since: Option<LogTime>,
    pub servers: BTreeSet<IpAddr>,
    /// Whether there was a time when no server could serve.
    pub is_whole: bool,
    /// Of the first waves.
    #[serde(default)]
    pub tolls: Vec<Toll>,
}

impl Waves {
    /// Replaces everything from `from` on.
    pub fn replace_since(&mut self, from: u64, outages: &Spans) {
        self.spans.end_at(from);
        let mut earlier: Vec<_> = self.spans.iter().collect();
        while earlier.len() > WAVES_LIMIT + 1 {
            earlier.remove(WAVES_LIMIT);
            self.omitted = self.omitted.saturating_add(1);
        }
        self.spans = earlier
            .into_iter()
            .chain(outages.since(from).iter())
            .collect();
    }

    pub fn note_verdict(&mut self, now: Moment) {
        let began = self.spans.last().map_or(0, |last| last.start);
        if self.verdicts.len() < WAVES_LIMIT
            && self.verdicts.iter().all(|verdict| verdict.elapsed < began)
        {
            self.verdicts.push(now);
        }
    }

    pub fn count(&self) -> u32 {
        let kept = self.spans.iter().count().try_into().unwrap_or(u32::MAX);
        self.omitted.saturating_add(kept)
    }

    /// The first ones, by the wall clock of `clock`.
    pub fn list(&self, clock: Moment) -> Vec<Wave> {
        let spans: Vec<_> = self.spans.iter().collect();
        let mut waves = vec![];
        let mut after = None;
        for (place, span) in spans.iter().enumerate().take(WAVES_LIMIT) {
            let own = span.start..spans.get(place + 1).map_or(ENDLESS, |next| next.start);
            let toll = self.tolls.get(place).cloned().unwrap_or_default();
            waves.push(Wave {
                after: after.replace(clock.moved_to(span.end)),
                first_failure: clock.moved_to(span.start),
                verdict: self
                    .verdicts
                    .iter()
                    .copied()
                    .find(|verdict| own.contains(&verdict.elapsed)),
                dead_targets: toll.dead_targets,
                is_worked_around: toll.is_worked_around,
            });
        }
        waves
    }
}
