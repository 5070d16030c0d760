//! Which regions serve when another one takes over, and when one may that is only partly up.

use crate::decision::cause::{Cause, Departure};
use crate::decision::placement::Placement;
use crate::model::names::RegionName;
use crate::service::state::ServiceState;

impl ServiceState {
    /// Whether a region that is only partly up may get the traffic: where that comes from, nothing works at all.
    pub fn takes_over_in_part(&self, to: &RegionName, cause: &Cause) -> bool {
        let may_end_outage =
            cause.departure() == Some(Departure::Down) || cause.is_chosen_by_person();
        let from = cause.leaving().or(self.primary());
        // A failover from a live region is only a question, of a drill or of `explain`. It supposes that the whole region dies.
        let is_dead = |from: &RegionName| {
            self.is_wholly_down(from)
                || self.spares_drained(from, to)
                || cause.ends_outage() && self.is_live(from)
        };
        may_end_outage && self.is_partly_up(to) && from.is_some_and(is_dead)
    }

    /// The regions after a decision that makes `to` the primary, with the servers that they have now.
    pub fn regions_on(&self, to: &RegionName, cause: &Cause) -> Placement {
        let mut placement = Placement::whole(to);
        if let (Some(before), Some(least)) = (self.placement(), self.config().policy.min_active) {
            placement.beside = before
                .active()
                .filter(|region| *region != to)
                .cloned()
                .collect();
            placement.dropped.clone_from(&before.dropped);
            // The old primary leaves with this decision, unless too few regions would remain.
            if cause.departure().is_some() && placement.beside.len() >= least {
                placement.remove(&before.primary);
            }
        }
        placement
    }
}
