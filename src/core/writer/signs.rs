//! Which regions have a watchdog: a process that lets the database write only while the region holds the lease.

use std::time::Duration;

use crate::model::names::{LogTime, RegionName};
use crate::state::ServiceState;
use crate::writer::roster::SIGN_TTL;

/// How often the leader logs that a watchdog asks.
const SIGN_INTERVAL: Duration = Duration::from_secs(5);
/// Writes stop when a watchdog dies. If a region has served for this long without one, somebody has allowed them another way.
const LONGEST_ABSENCE: Duration = Duration::from_mins(5);

impl ServiceState {
    pub fn should_log_watchdog(&self, region: &RegionName, now: LogTime) -> bool {
        let is_due = !self.saw_watchdog(region, SIGN_INTERVAL, now)
            || self.awaits_sign_of(region)
            || self.awaits_presumed_commit(region, now);
        self.config().region(region).is_some() && is_due
    }

    /// The regions whose database may depend on the lease. A silent watchdog counts: its standbys may vouch for it.
    pub fn watched_regions(&self, now: LogTime) -> Vec<&RegionName> {
        let regions = self.config().regions.iter().map(|region| &region.name);
        regions
            .filter(|region| {
                self.roster.covers(region) || self.saw_watchdog(region, LONGEST_ABSENCE, now)
            })
            .collect()
    }

    pub fn has_watchdog(&self, region: &RegionName, now: LogTime) -> bool {
        self.saw_watchdog(region, SIGN_TTL, now)
    }

    /// Whether the region's writes depended on its lease when that was suspended, or when its outage began.
    pub(crate) fn had_watchdog(&self, region: &RegionName, suspended: LogTime) -> bool {
        self.saw_watchdog(
            region,
            LONGEST_ABSENCE,
            self.jobs_stopped_at(suspended, Some(region)).min(suspended),
        )
    }

    pub(crate) fn note_watchdog(&mut self, region: &RegionName, now: LogTime) {
        self.readings.note_watchdog(self.file.config(), region, now);
    }

    pub(super) fn saw_watchdog(
        &self,
        region: &RegionName,
        within: Duration,
        before: LogTime,
    ) -> bool {
        self.readings
            .watchdogs()
            .get(region)
            .is_some_and(|seen| before.since(*seen) < within)
    }
}
