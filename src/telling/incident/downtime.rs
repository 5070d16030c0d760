//! The downtime of a service over thirteen months, for reports on its availability.
//!
//! Late reports can still change the last minutes. So those stay in the cluster's own time, and get a date once they are final.

use std::ops::Range;
use std::time::Duration;

use quorate_rules::{Moment, ServiceState, Spans, millis};
use serde::{Deserialize, Serialize};

use crate::incident::periods::Periods;
use crate::state::ClusterState;

/// Thirteen months at their longest, and a day.
pub const AVAILABILITY_KEPT: Duration = Duration::from_hours(398 * 24);

/// How a service did in some span of time.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Uptime {
    /// The part of the span in which the cluster had the service, and a quorum.
    pub watched: Duration,
    /// The part in which it had the service, and no quorum. That includes the time from a backup to its restore.
    pub unwatched: Duration,
    /// For how long users were sent to something dead, outside of deploys.
    pub down: Duration,
    /// The same during deploys.
    pub planned: Duration,
}

impl Uptime {
    /// The share of the watched time without unplanned downtime, in millionths. It is rounded down, so only a service without any has all.
    pub fn millionths(&self) -> Option<u32> {
        let up = self.watched.saturating_sub(self.down).as_millis();
        let share = (up * 1_000_000).checked_div(self.watched.as_millis())?;
        share.try_into().ok()
    }
}

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Downtime {
    /// These two are in wall time.
    unplanned: Periods,
    planned: Periods,
    /// They have all that lies before this elapsed time.
    dated_until: u64,
    /// The planned downtime since then. The track has the rest.
    recently_planned: Periods,
}

impl Downtime {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Dates what lies before `settled`, and replaces the planned downtime after it.
    pub fn follow(&mut self, affected: &Periods, planned: &Spans, settled: u64, now: Moment) {
        let unplanned = affected.dated(self.dated_until, settled, now);
        let of_deploys = self.recently_planned.dated(self.dated_until, settled, now);
        if !unplanned.is_empty() || !of_deploys.is_empty() {
            let oldest = now.wall.saturating_sub(millis(AVAILABILITY_KEPT));
            for (kept, new) in [
                (&mut self.unplanned, unplanned),
                (&mut self.planned, of_deploys),
            ] {
                kept.forget_before(oldest);
                kept.append(new);
            }
            self.dated_until = settled;
        }
        self.recently_planned = Periods::default();
        self.recently_planned.replace_since(settled, planned);
    }
}

impl ClusterState {
    /// How a service did between two wall times, in ms since 1970.
    pub fn uptime(&self, service: &ServiceState, span: Range<u64>) -> Uptime {
        let Some(track) = self.incidents.tracks.get(&service.config().name) else {
            return Uptime::default();
        };
        let (now, downtime) = (self.moment(), &track.downtime);
        let from = span.start.max(self.uptime_known_since(service));
        let until = span.end.min(now.wall).max(from);
        let sum = |dated: &Periods, recent: &Periods| {
            let recent = recent.dated(downtime.dated_until, now.elapsed, now);
            dated.sum(from, until) + recent.sum(from, until)
        };
        let standstills = self.incidents.standstills.iter();
        let overlaps = standstills
            .map(|(began, ended)| ended.wall.min(until).saturating_sub(began.wall.max(from)));

        let known = Duration::from_millis(until - from);
        let down = sum(&downtime.unplanned, &track.affected).min(known);
        // Nodes that had no quorum report their failures afterwards.
        let unwatched = Duration::from_millis(overlaps.sum()).min(known.saturating_sub(down));
        Uptime {
            watched: known.saturating_sub(unwatched),
            unwatched,
            down,
            planned: sum(&downtime.planned, &downtime.recently_planned),
        }
    }

    /// The wall time before which no downtime of the service is known.
    pub fn uptime_known_since(&self, service: &ServiceState) -> u64 {
        let now = self.moment();
        let track = self.incidents.tracks.get(&service.config().name);
        let created = track.map_or(now, |track| now.moved_to(track.known_since));
        let oldest = now.wall.saturating_sub(millis(AVAILABILITY_KEPT));
        let counted = self.incidents.downtime_since.unwrap_or_default();
        created.wall.max(oldest).max(counted)
    }
}
