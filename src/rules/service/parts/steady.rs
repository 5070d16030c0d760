//! When traffic may move again: the one rule against flapping.
//!
//! A region that has been up for long takes over at once. One that came back recently must stay up first: for `steady` (15 s),
//! twice as long after an automatic switch in the last hour, and four times as long after more. In simulated flapping and overload, a limit
//! of 40 times left users on a dead region for more than twice as long, and saved at most half of the switches. Moving back to a
//! preferred region is optional, so it waits 40 times `steady`, and twice as long after each further switch of the last day.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::LogTime;

/// A service flaps if it has at least this many automatic switches in an hour.
pub const FLAPPING: u32 = 3;

/// How many automatic switches are remembered.
const REMEMBERED: usize = 16;

/// The longest wait of a failover, in multiples of `steady`.
const FAILOVER_WAIT: u32 = 4;

/// The shortest wait of a failback, in multiples of `steady`.
const FAILBACK_WAIT: u32 = 40;

const HOUR: Duration = Duration::from_hours(1);

const DAY: Duration = Duration::from_hours(24);

/// The last switches of a service.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentSwitches {
    /// When the last automatic switches were authorised, the oldest first.
    automatic: VecDeque<LogTime>,
    last: LogTime,
}

impl RecentSwitches {
    /// Records an authorised switch.
    pub(crate) fn record(&mut self, at: LogTime, is_automatic: bool) {
        self.last = at;
        if is_automatic {
            if self.automatic.len() == REMEMBERED {
                self.automatic.pop_front();
            }
            self.automatic.push_back(at);
        }
    }

    /// When the last switch of any kind was authorised.
    pub fn last(&self) -> LogTime {
        self.last
    }

    /// How many automatic switches the last hour had.
    pub fn in_last_hour(&self, now: LogTime) -> u32 {
        self.count(now, HOUR)
    }

    /// The earliest time for a failover. The candidate is up since `up_since`, the active region down since `down_since`.
    pub fn failover_at(
        &self,
        now: LogTime,
        steady: Duration,
        up_since: LogTime,
        down_since: LogTime,
    ) -> LogTime {
        let since = up_since.min(down_since.max(self.last));
        since.after(steady.saturating_mul(FAILOVER_WAIT.min(1 << self.in_last_hour(now).min(2))))
    }

    /// The earliest time at which a region that is up since `up_since` may join other active ones. Its own leaving does not count.
    pub fn join_at(&self, now: LogTime, steady: Duration, up_since: LogTime) -> LogTime {
        let doublings = self
            .in_last_hour(now)
            .saturating_sub(1)
            .min(FAILOVER_WAIT.ilog2());
        up_since.after(steady.saturating_mul(1 << doublings))
    }

    /// The earliest time for an automatic failback to a region that is up since `up_since`.
    pub fn failback_at(&self, now: LogTime, steady: Duration, up_since: LogTime) -> LogTime {
        let doublings = self.count(now, DAY).saturating_sub(1).min(15);
        up_since
            .max(self.last)
            .after(failback_wait(steady).saturating_mul(1 << doublings))
    }

    fn count(&self, now: LogTime, window: Duration) -> u32 {
        let recent = self.automatic.iter().filter(|at| now < at.after(window));
        u32::try_from(recent.count()).unwrap_or(u32::MAX)
    }
}

pub(crate) fn longest_failover_wait(steady: Duration) -> Duration {
    steady.saturating_mul(FAILOVER_WAIT)
}

/// How long a preferred region must have been up before traffic returns to it automatically, at least.
pub fn failback_wait(steady: Duration) -> Duration {
    steady.saturating_mul(FAILBACK_WAIT)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEADY: Duration = Duration::from_secs(15);

    fn s(seconds: u64) -> LogTime {
        LogTime(seconds * 1000)
    }

    #[test]
    fn a_region_that_was_up_for_long_takes_over_at_once() {
        let at = RecentSwitches::default().failover_at(s(5000), STEADY, s(10), s(5000));
        assert!(at <= s(5000), "{at}");
    }

    #[test]
    fn a_failover_after_a_failover_waits_seconds_not_minutes() {
        let mut recent = RecentSwitches::default();
        recent.record(s(1000), true);
        // The old region came back at 1010, and the new one dies at 1030.
        assert_eq!(
            recent.failover_at(s(1030), STEADY, s(1010), s(1030)),
            s(1040)
        );
    }

    #[test]
    fn a_failover_never_waits_longer_than_a_minute() {
        let mut recent = RecentSwitches::default();
        let mut waits = vec![];
        for _ in 0..5 {
            waits.push(
                recent
                    .failover_at(s(10_000), STEADY, s(10_000), s(10_000))
                    .since(s(10_000))
                    .as_secs(),
            );
            recent.record(s(10_000), true);
        }
        assert_eq!(waits, [15, 30, 60, 60, 60]);
        assert_eq!(
            recent.failover_at(s(13_601), STEADY, s(13_601), s(13_601)),
            s(13_616),
            "an hour later"
        );
    }

    #[test]
    fn a_failback_waits_ten_minutes_and_longer_after_repeated_switches() {
        let mut recent = RecentSwitches::default();
        recent.record(s(0), true);
        assert_eq!(recent.failback_at(s(100), STEADY, s(50)), s(650));
        recent.record(s(100), true);
        assert_eq!(recent.failback_at(s(200), STEADY, s(50)), s(1300));
    }
}
