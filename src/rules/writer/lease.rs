//! Which region may run jobs. It follows the primary of the decision in effect, whatever providers and nameservers do.
//!
//! ```text
//!    west: confirmed ──────────── lease ───────────┤
//!            the decision is committed ─▶ a later entry ──────────── lease + margin ────────────┤ east gets its first one
//! ```
//! West's last lease began before the commit. The decision's own log time may be older than that, because a leader stamps an entry
//! when it proposes it. So the wait counts from an entry that a leader proposed after it had applied the decision. Log time never
//! runs faster than the nodes' clocks, so the log alone keeps the leases apart, whatever the nodes' time of day is.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::{LogTime, RegionName};
use crate::sabotage::Sabotage;

/// Clocks may differ in speed by one part in so many.
const CLOCK_ERROR: u32 = 30;

const LEAST_MARGIN: Duration = Duration::from_secs(1);

/// After this time, a lease of this length has ended on its holder's clock too.
pub(crate) fn with_margin(length: Duration) -> Duration {
    length.saturating_add(LEAST_MARGIN.max(length / CLOCK_ERROR))
}

/// Leases that were given before the policy shortened them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LongerLeases {
    pub length: Duration,
    /// A log time that is known to follow the last of them. As for a decision, that takes a later entry.
    pub last_given: Option<LogTime>,
}

impl LongerLeases {
    pub fn until_now(length: Duration) -> Self {
        Self {
            length,
            last_given: None,
        }
    }

    /// When all of them have ended, if none is given after `now`.
    pub fn end(self, now: LogTime) -> LogTime {
        self.last_given
            .unwrap_or(now)
            .after(with_margin(self.length))
    }
}

/// The right of one region to get leases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobLease {
    region: RegionName,
    /// From when it gets them; `None` until the wait has begun.
    first: Option<LogTime>,
    /// The region that got leases before; `None` if that is not known.
    previous: Option<RegionName>,
    /// Since when jobs may have run nowhere before the first lease; `None` after an adoption.
    gap_began: Option<LogTime>,
    /// No region gets leases, because steps move the writer. `first` is then the end of the outstanding ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_suspended: bool,
}

impl JobLease {
    /// For the first primary. An earlier service of this name, or the cluster before a restore, may have given leases.
    pub(crate) fn new(region: &RegionName) -> Self {
        Self {
            region: region.clone(),
            first: None,
            previous: None,
            gap_began: None,
            is_suspended: false,
        }
    }

    /// Gives no more leases. Jobs may have stopped at `stopped`, which is earlier than `now` after an outage.
    pub(crate) fn suspend(&mut self, stopped: LogTime, now: LogTime) {
        if std::mem::replace(&mut self.is_suspended, true) {
            return;
        }

        // Switches in quick succession have one gap.
        let is_same_gap = self.first.is_none_or(|first| stopped <= first);
        self.gap_began = match self.gap_began {
            Some(began) if is_same_gap => Some(began.min(stopped)),
            _ => Some(stopped),
        };

        // After a region that never got a lease, the next one waits for the same leases as that did.
        if self.has_waited(now) {
            self.previous = Some(self.region.clone());
            self.first = None;
        }
    }

    /// Follows a decision that takes effect.
    pub(crate) fn pass_to(&mut self, primary: &RegionName, stopped: LogTime, now: LogTime) {
        if self.region == *primary && !self.is_suspended {
            return;
        }
        self.suspend(stopped, now);
        self.is_suspended = false;
        self.region = primary.clone();
        if self.waits_only_for(primary) || self.has_waited(now) {
            self.end_wait(now);
        }
    }

    /// Begins the wait at a log time that is known to follow the decision's commit. By `end`, all leases given until then are over.
    pub(crate) fn begin_wait(&mut self, now: LogTime, end: LogTime) {
        self.first.get_or_insert(if Sabotage::NoLeaseWait.active() {
            now
        } else {
            end
        });
    }

    /// Some region has got what amounts to a lease since the wait began.
    pub(crate) fn wait_again(&mut self) {
        self.previous = None;
        self.first = None;
    }

    pub(crate) fn end_wait(&mut self, now: LogTime) {
        self.first = Some(now);
    }

    /// Whether the only leases that may be outstanding are this region's.
    pub(crate) fn waits_only_for(&self, region: &RegionName) -> bool {
        self.previous.as_ref() == Some(region)
    }

    pub(crate) fn has_waited(&self, now: LogTime) -> bool {
        self.first.is_some_and(|first| first <= now)
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.is_suspended
    }

    pub(crate) fn has_begun_to_wait(&self) -> bool {
        self.first.is_some()
    }

    /// The region that gets leases, now or after its wait.
    pub fn region(&self) -> &RegionName {
        &self.region
    }

    /// `None` until the wait has begun.
    pub(crate) fn end_of_wait(&self) -> Option<LogTime> {
        self.first
    }

    /// The last time in which no region had a lease, or the region that had it may have been dead.
    pub fn gap(&self) -> Option<Range<LogTime>> {
        Some(self.gap_began?..self.first?)
    }
}
