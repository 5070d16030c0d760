//! The time of outages. Log time stands still while there is no leader, but an outage goes on.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::{LogTime, millis};
use crate::model::stamp::Stamp;
use crate::reports::node::Report;

/// For how long, at least, a late report can change the figures. Time without a leader does not count.
const CORRECTION_TIME: Duration = Duration::from_mins(2);

/// An ordinary change of the leader takes less.
const LONG_ELECTION: Duration = Duration::from_secs(5);

/// A leader with a quorum logs more often, even with the longest `timing.report`.
const LONG_SILENCE: Duration = Duration::from_secs(15);

/// When something happened in an outage.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Moment {
    /// Log time plus all time without a leader, in ms. Durations come from this, because it never goes back.
    #[serde(rename = "e")]
    pub elapsed: u64,
    /// In ms since 1970.
    #[serde(rename = "w")]
    pub wall: u64,
}

impl Moment {
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.elapsed.saturating_sub(earlier.elapsed))
    }

    /// The moment of another elapsed time, by the same wall clock.
    #[must_use]
    pub fn moved_to(self, elapsed: u64) -> Self {
        let wall = self
            .wall
            .saturating_add(elapsed)
            .saturating_sub(self.elapsed);
        Self { elapsed, wall }
    }

    #[must_use]
    pub fn before(self, span: Duration) -> Self {
        Self {
            elapsed: self.elapsed.saturating_sub(millis(span)),
            wall: self.wall.saturating_sub(millis(span)),
        }
    }
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    /// The last entry with a wall time.
    last: Option<Stamp>,
    /// All time without a leader, in ms. Only the wall clocks of the two leaders can tell it.
    leaderless: u64,
}

impl Clock {
    pub(crate) fn advance(&mut self, stamp: Stamp) {
        // A dry run has no wall time.
        if stamp.wall == 0 {
            return;
        }
        if self.last.is_some_and(|last| last.term != stamp.term) {
            let gap = stamp.wall.saturating_sub(self.moment(stamp.at).wall);
            self.leaderless = self.leaderless.saturating_add(gap);
        }
        self.last = Some(stamp);
    }

    /// The moments of two successive entries, if there was no quorum between them.
    pub(crate) fn standstill_since(&self, before: &Self) -> Option<(Moment, Moment)> {
        let (earlier, later) = before.last.zip(self.last)?;
        let least = if earlier.term == later.term {
            LONG_SILENCE
        } else {
            LONG_ELECTION
        };
        let from = before.moment(earlier.at);
        let until = self.moment(later.at);
        (until.since(from) >= least).then_some((from, until))
    }

    /// When the leader got a report that is applied at `now`.
    pub fn arrival_of(&self, report: &Report, now: LogTime) -> Moment {
        self.moment(now)
            .before(Duration::from_millis(report.waited))
    }

    /// The moment of a log time of this term.
    pub fn moment(&self, at: LogTime) -> Moment {
        let wall = |last: Stamp| last.wall.saturating_add(at.0).saturating_sub(last.at.0);
        Moment {
            elapsed: at.0.saturating_add(self.leaderless),
            wall: self.last.map_or(0, wall),
        }
    }
}

/// How far back late reports count.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Horizon {
    pub elapsed: u64,
    /// Where it moves next, and the log time of that moment.
    next: (u64, LogTime),
}

impl Horizon {
    pub(crate) fn advance(&mut self, clock: &Clock, now: LogTime) {
        let (elapsed, at) = self.next;
        if now.since(at) >= CORRECTION_TIME {
            self.elapsed = elapsed;
            self.next = (clock.moment(now).elapsed, now);
        }
    }
}
