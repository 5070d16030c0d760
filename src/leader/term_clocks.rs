//! When a log time of an earlier term was, by this node's own clock.
//!
//! Log time stands still between two terms, so stamps of two terms must not be subtracted. But every node reports to the leader,
//! and the log notes when the report arrived there. That was after the node sent it, and before the answer came:
//!
//! ```text
//!   this node's clock     sent ──────────────────────── answered
//!                             ╲                        ╱
//!   log time of the term       ╰─ received ─ committed
//! ```
//! So each report ties a term's log time to this node's clock, within a round trip or two. No time of day is involved.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::time::Instant;

use quorate_rules::LogTime;

/// How many terms are remembered. A term in which no report was committed does not count.
const TERMS_LIMIT: usize = 32;
/// How many reports of a term are remembered. The last ones may have been slow, and old ones suffer from the clocks' drift.
const READINGS_LIMIT: usize = 8;

/// The clocks of the leaders that this process has reported to. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct TermClocks(Arc<Mutex<BTreeMap<u64, VecDeque<Reading>>>>);

/// A leader's clock showed `at` at some instant `within` this range.
#[derive(Debug)]
struct Reading {
    at: LogTime,
    within: RangeInclusive<Instant>,
}

impl TermClocks {
    /// Notes that the log time of `term` was `at` at some instant within this range.
    pub fn note(&self, term: u64, at: LogTime, within: RangeInclusive<Instant>) {
        let mut terms = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let readings = terms.entry(term).or_default();
        if readings.len() == READINGS_LIMIT {
            readings.pop_front();
        }
        readings.push_back(Reading { at, within });
        if terms.len() > TERMS_LIMIT {
            terms.pop_first();
        }
    }

    /// The earliest and the latest instant at which the log time of `term` can have been `at`. `None` if this process has not
    /// reported in that term.
    pub fn when(&self, term: u64, at: LogTime) -> Option<RangeInclusive<Instant>> {
        let terms = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut ranges = vec![];
        for reading in terms.get(&term)? {
            // One of the two differences is zero. The stamp comes from a table, so it may be anything.
            let shift = |instant: &Instant| {
                instant
                    .checked_add(at.since(reading.at))?
                    .checked_sub(reading.at.since(at))
            };
            ranges.push((shift(reading.within.start())?, shift(reading.within.end())?));
        }
        let earliest = ranges.iter().map(|(earliest, _)| *earliest).max()?;
        let latest = ranges.iter().map(|(_, latest)| *latest).min()?;
        // They cross only if a clock stood still, as in a paused virtual machine. Then both readings may be right.
        Some(earliest.min(latest)..=latest.max(earliest))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_stamp_lies_between_the_best_readings_of_its_own_term() {
        let begin = Instant::now();
        let ms = |ms| begin + Duration::from_millis(ms);
        let clocks = TermClocks::default();
        clocks.note(4, LogTime(50_000), ms(1_000)..=ms(1_100));
        // This report waited for a quorum.
        clocks.note(4, LogTime(51_000), ms(2_020)..=ms(4_000));
        clocks.note(5, LogTime(51_500), ms(9_000)..=ms(9_010));

        assert_eq!(clocks.when(4, LogTime(51_500)), Some(ms(2_520)..=ms(2_600)));
        assert_eq!(clocks.when(4, LogTime(49_500)), Some(ms(520)..=ms(600)));
        assert_eq!(
            clocks.when(5, LogTime(51_500)),
            Some(ms(9_000)..=ms(9_010)),
            "the same stamp, after the gap"
        );
        assert_eq!(clocks.when(3, LogTime(50_000)), None);
    }
}
