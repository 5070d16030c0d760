//! The waves of an outage: each time that a region, or a server with users, was dead.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::incident::clock::Moment;
use crate::incident::spans::{ENDLESS, Spans};
use crate::model::names::LogTime;

/// Of how many waves the times are kept, beside the last one.
const WAVES_LIMIT: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wave {
    /// When the wave before it ended.
    pub after: Option<Moment>,
    pub first_failure: Moment,
    /// `None` if too few sites could report for a verdict.
    pub verdict: Option<Moment>,
}

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waves {
    /// Earlier times belong to an earlier incident.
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
            waves.push(Wave {
                after: after.replace(clock.moved_to(span.end)),
                first_failure: clock.moved_to(span.start),
                verdict: self
                    .verdicts
                    .iter()
                    .copied()
                    .find(|verdict| own.contains(&verdict.elapsed)),
            });
        }
        waves
    }
}
