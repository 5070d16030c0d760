//! The causes that lead from the present placement to the wanted one.
//!
//! One decision is about one region, so each has its own evidence, and no region waits for the gates of another.

use crate::decision::cause::{Cause, Departure};
use crate::decision::placement::Placement;
use crate::decision::target::TargetName;
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::placement::facts::Placer;
use crate::placement::target::TargetHealth;
use crate::reports::opinion::LoggedRun;
use crate::reports::verdict::Verdict;

impl Placer<'_> {
    /// Why an active region should lose its traffic, the most urgent first.
    pub(crate) fn departures(&self, region: &RegionName) -> Vec<Departure> {
        let mut reasons = vec![];
        if self.service.verdict(region) == Verdict::Down && !self.returns_degraded(region) {
            reasons.push(Departure::Down);
        } else if self.health.exceeds_tolerance(region) {
            reasons.push(Departure::Degraded);
        } else if self.is_short(region) {
            reasons.push(Departure::Short);
        }
        if self.is_drained_away(region)
            && self.may_leave_by_plan(region)
            && !self.service.is_only_observed()
        {
            reasons.push(Departure::Drained);
        }
        reasons
    }

    /// A dead region leaves by a failover, with the gates and the consent that an outage needs.
    ///
    /// But none comes while so many sites see the region up again that the rest are no quorum, or while it is only grey. Only steps,
    /// which may promote a database, still wait for a verdict then.
    fn may_leave_by_plan(&self, region: &RegionName) -> bool {
        let config = self.service.config();
        let is_degraded = |region| self.health.degradation(region).is_some();
        let is_grey =
            || self.version.places_every_write() && config.region(region).is_some_and(is_degraded);
        self.service.is_live(region)
            || self.version.places_targets()
                && !config.has_steps()
                && (self.health.tally(region).rules_out_down() || is_grey())
    }

    /// The differences that keep the primary.
    pub(crate) fn adjustments(&self, present: &Placement) -> Vec<Cause> {
        let mut wanted = self.wanted_placement(&present.primary);
        let mut causes = vec![];
        for region in present.beside.difference(&wanted.beside) {
            let reasons = self.departures(region);
            causes.extend(reasons.into_iter().map(|why| Cause::Leave {
                region: region.clone(),
                why,
            }));
        }
        causes.sort_by_key(Cause::departure);
        if self.service.is_only_observed() {
            causes.extend(self.simulated_changes(present, &wanted));
            return causes;
        }

        // A region that should leave keeps changing its servers while a rule holds it.
        for region in &self.service.config().regions {
            if present.has(&region.name) {
                if !wanted.has(&region.name) {
                    self.place_servers(region, &mut wanted);
                }
                causes.extend(self.change_of_servers(present, region, &wanted));
            } else if wanted.has(&region.name) {
                causes.push(self.cause_to_join(&region.name));
            }
        }
        causes
    }

    /// The servers that would leave in observe mode. Nothing returns there, because nothing has left.
    fn simulated_changes(&self, present: &Placement, wanted: &Placement) -> Vec<Cause> {
        let service = self.service;
        if !self.version.places_every_write() || service.is_unconfirmed() {
            return vec![];
        }
        let loses_server = |region: &&RegionName| {
            let mut leaving = wanted
                .dropped_in(region)
                .difference(present.dropped_in(region));
            leaving.any(|address| !service.is_server_drained(*address))
        };
        let regions = present.regions().filter(loses_server).cloned();
        regions.map(|region| Cause::Addresses { region }).collect()
    }

    /// Whether a region serves with fewer live servers than its file asks for.
    pub(crate) fn is_short(&self, name: &RegionName) -> bool {
        let service = self.service;
        if !self.version.places_targets()
            || service.is_only_observed()
            || service.dropped_in(name).is_empty()
        {
            return false;
        }
        let region = service.config().region(name);
        region.is_some_and(|region| self.region_health(region) == TargetHealth::Short)
    }

    pub fn cause_to_join(&self, name: &RegionName) -> Cause {
        let region = name.clone();
        if self.is_spread_over(&TargetName::region(name)) {
            Cause::Spread { region }
        } else {
            Cause::Join { region }
        }
    }

    pub(crate) fn change_of_servers(
        &self,
        present: &Placement,
        config: &Region,
        wanted: &Placement,
    ) -> Option<Cause> {
        let region = config.name.clone();
        let (before, after) = (present.dropped_in(&region), wanted.dropped_in(&region));
        let changes_mark =
            region == present.primary && wanted.awaits_failover != present.awaits_failover;
        if before == after && !changes_mark {
            return None;
        }

        let (mut returning, mut leaving) = (before.difference(after), after.difference(before));
        let cause = if self.version.places_every_write() && self.service.is_only_observed() {
            Cause::Addresses { region }
        } else if leaving.any(|it| self.service.is_server_drained(*it)) {
            Cause::DrainServer { region }
        } else if returning.any(|it| self.is_spread_over(&TargetName::server(&region, *it))) {
            Cause::Spread { region }
        } else {
            Cause::Addresses { region }
        };
        Some(cause)
    }

    /// Whether a region that is down passes its latest checks, but still exceeds the tolerance.
    /// It may never get `rise` passes in a row, so `active-down` could wait for its recovery for ever.
    pub(crate) fn returns_degraded(&self, region: &RegionName) -> bool {
        if !self.version.places_targets() {
            return false;
        }
        let Some(excess) = self.health.excess_by(region, LoggedRun::latest) else {
            return false;
        };
        excess.verdict() == Verdict::Down
            && self.health.latest_results(region).verdict() == Verdict::Up
    }
}
