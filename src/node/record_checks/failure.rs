//! A check that keeps failing, and when it is repeated.

use std::time::Duration;

use tokio::time::Instant;

use super::{CHECK_INTERVAL, RECHECK_INTERVAL};
use quorate_inspect::write_check::{Cause, WriteFailure};

/// The pause is this part of the time for which the check has failed.
const AGE_DIVISOR: u32 = 12;
/// Providers log refusals, and some lock the caller out after many.
const LONGEST_PAUSE_AFTER_REFUSAL: Duration = Duration::from_mins(5);

#[derive(Debug)]
pub(super) struct Failure {
    pub why: String,
    cause: Cause,
    pub first_at: Instant,
    pub last_at: Instant,
}

impl Failure {
    /// Begins a failure, or continues the one that is there.
    pub(super) fn note(place: &mut Option<Self>, found: WriteFailure) {
        let now = Instant::now();
        *place = Some(Self {
            why: found.why,
            cause: found.cause,
            first_at: place.as_ref().map_or(now, |earlier| earlier.first_at),
            last_at: now,
        });
    }

    /// The time between two attempts.
    pub(super) fn pause(&self, users_wait: bool) -> Duration {
        let longest = match self.cause {
            _ if users_wait => RECHECK_INTERVAL,
            Cause::NoAnswer => CHECK_INTERVAL,
            Cause::Zone | Cause::Record => LONGEST_PAUSE_AFTER_REFUSAL,
        };
        (self.first_at.elapsed() / AGE_DIVISOR).clamp(RECHECK_INTERVAL, longest)
    }
}
