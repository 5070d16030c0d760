//! The promises that one watchdog has given: "my region is not promoted for this long".

use std::time::Duration;

use crate::model::names::Epoch;
use crate::writer::lease::with_margin;

/// What a primary asks each voucher for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PromiseRequest {
    /// That of its last lease.
    pub epoch: Epoch,
    pub length: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoPromise {
    #[error("it has not heard from the nodes yet")]
    Unbriefed,
    #[error("the switch of epoch {0} has ended that lease")]
    Deposed(Epoch),
    /// A later request succeeds.
    #[error("it has not stored yet that it gives promises")]
    NotStored,
}

/// Times count from any fixed moment.
#[derive(Debug, Default, Clone, Hash)]
pub(super) struct GivenPromises {
    /// The length of the longest one that may be outstanding.
    longest: Duration,
    all_end: Duration,
    /// When those end that were given before the floor last rose.
    outdated_end: Duration,
}

impl GivenPromises {
    /// For a watchdog that may have given a promise of this length a moment ago, and does not know to whom.
    pub fn unknown(length: Duration, now: Duration) -> Self {
        let mut given = Self::default();
        given.add(length, now);
        given.outdate();
        given
    }

    pub fn add(&mut self, length: Duration, now: Duration) {
        self.longest = self
            .longest_outstanding(now)
            .unwrap_or_default()
            .max(length);
        self.all_end = self.all_end.max(now + with_margin(length));
    }

    /// Returns when they end.
    pub fn outdate(&mut self) -> Duration {
        self.outdated_end = self.all_end;
        self.outdated_end
    }

    pub fn longest_outstanding(&self, now: Duration) -> Option<Duration> {
        (now < self.all_end).then_some(self.longest)
    }

    pub fn are_outdated_over(&self, now: Duration) -> bool {
        now >= self.outdated_end
    }
}
