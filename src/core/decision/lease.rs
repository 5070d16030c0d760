//! Which region may run jobs. It follows the primary of the decision in effect, whatever providers and nameservers do.
//!
//! ```text
//!    west: confirmed ──────────── LEASE ───────────┤
//!            the decision is committed ─▶ a later entry ──────────── LEASE + margin ────────────┤ east gets its first one
//! ```
//! West's last lease began before the commit. The decision's own log time may be older than that, because a leader stamps an entry
//! when it proposes it. So the wait counts from an entry that a leader proposed after it had applied the decision. Log time never
//! runs faster than the nodes' clocks, so the log alone keeps the leases apart, whatever the nodes' time of day is.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::{LogTime, RegionName};
use crate::sabotage::Sabotage;

/// How long a lease lasts.
pub const LEASE: Duration = Duration::from_secs(30);
/// Clocks may differ in speed by this much of a lease.
const CLOCK_MARGIN: Duration = Duration::from_secs(1);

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
}

impl JobLease {
    /// For the first primary. An earlier service of this name, or the cluster before a restore, may have given leases.
    pub(crate) fn new(region: &RegionName) -> Self {
        Self {
            region: region.clone(),
            first: None,
            previous: None,
            gap_began: None,
        }
    }

    /// Follows a decision. Jobs may have stopped at `stopped`, which is earlier than `now` after an outage.
    pub(crate) fn pass_to(&mut self, primary: &RegionName, stopped: LogTime, now: LogTime) {
        if self.region == *primary {
            return;
        }

        // Switches in quick succession have one gap.
        let is_same_gap = self.first.is_none_or(|first| stopped <= first);
        self.gap_began = match self.gap_began {
            Some(began) if is_same_gap => Some(began.min(stopped)),
            _ => Some(stopped),
        };

        let was_granted = self.time_left(now).is_zero();
        let left = std::mem::replace(&mut self.region, primary.clone());
        if was_granted {
            self.previous = Some(left);
            self.first = None;
        } else if self.previous.as_ref() == Some(primary) {
            // The only leases that may be outstanding are its own.
            self.first = Some(now);
        }
        // Otherwise the new primary waits for the same leases as the last one did.
    }

    /// Begins the wait at a log time that is known to follow the decision's commit.
    pub(crate) fn begin_wait(&mut self, now: LogTime) {
        let wait = if Sabotage::NoLeaseWait.active() {
            Duration::ZERO
        } else {
            LEASE + CLOCK_MARGIN
        };
        self.first.get_or_insert(now.after(wait));
    }

    pub(crate) fn has_begun_to_wait(&self) -> bool {
        self.first.is_some()
    }

    /// The region that gets leases, now or after its wait.
    pub fn region(&self) -> &RegionName {
        &self.region
    }

    /// How long that region must still wait, at least.
    pub fn time_left(&self, now: LogTime) -> Duration {
        self.first
            .map_or(LEASE + CLOCK_MARGIN, |first| first.since(now))
    }

    /// The last time in which no region had a lease, or the region that had it may have been dead.
    pub fn gap(&self) -> Option<Range<LogTime>> {
        Some(self.gap_began?..self.first?)
    }
}
