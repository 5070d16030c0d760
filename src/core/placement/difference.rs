//! The causes that lead from the present placement to the wanted one.
//!
//! One decision is about one region, so each has its own evidence, and no region waits for the gates of another.

use crate::decision::cause::{Cause, Departure, Subject};
use crate::decision::placement::Placement;
use crate::decision::switch::Intent;
use crate::health::verdict::Verdict;
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::placement::target::{Health, TargetName};
use crate::state::{ServiceState, State};

impl State {
    /// The switches that verdicts and drains ask for, whatever the rules say. The most urgent is first.
    pub(crate) fn wanted_switches(&self, service: &ServiceState) -> Vec<Intent> {
        let Some(present) = service.placement() else {
            return vec![];
        };
        let mut wanted = self.moves_of_primary(service, &present.primary);
        let failback = wanted
            .is_empty()
            .then(|| self.wanted_failback(service))
            .flatten();
        let adjustments = if self.places_targets() {
            self.adjustments(service, present)
        } else {
            self.adjustments_in_v0(service)
        };
        wanted.extend(
            adjustments
                .into_iter()
                .map(|cause| service.next_intent(&present.primary, cause)),
        );
        wanted.extend(failback);

        wanted.sort_by_key(|intent| match intent.cause.powers().subject {
            Subject::Overload => 0,
            // A region may be down only for a drained server that people have stopped.
            Subject::Servers if !intent.cause.is_automatic() => 1,
            // Steps take their time, and users should get the live servers meanwhile.
            Subject::Servers if self.places_targets() && service.config().has_steps() => 1,
            // `min_active` may let only one region leave, and that must be the dead one.
            _ if intent.cause.departure() == Some(Departure::Down) => 2,
            _ => 3,
        });
        wanted
    }

    /// Why an active region should lose its traffic, the most urgent first.
    pub(super) fn departures(&self, service: &ServiceState, region: &RegionName) -> Vec<Departure> {
        let mut reasons = vec![];
        if service.verdict(region) == Verdict::Down && !self.returns_degraded(service, region) {
            reasons.push(Departure::Down);
        } else if self.exceeds_tolerance(service, region) {
            reasons.push(Departure::Degraded);
        } else if self.is_short(service, region) {
            reasons.push(Departure::Short);
        }
        if self.is_drained_away(service, region)
            && self.may_leave_by_plan(service, region)
            && !service.is_only_observed()
        {
            reasons.push(Departure::Drained);
        }
        reasons
    }

    /// A dead region leaves by a failover, with the gates and the consent that an outage needs.
    ///
    /// But none comes while so many sites see the region up again that the rest are no quorum. Only steps, which may promote a
    /// database, still wait for a verdict then.
    fn may_leave_by_plan(&self, service: &ServiceState, region: &RegionName) -> bool {
        service.is_live(region)
            || self.places_targets()
                && !service.config().has_steps()
                && self.tally(service, region).rules_out_down()
    }

    /// The differences that keep the primary.
    fn adjustments(&self, service: &ServiceState, present: &Placement) -> Vec<Cause> {
        let mut wanted = self.wanted_placement(service, &present.primary);
        let mut causes = vec![];
        for region in present.beside.difference(&wanted.beside) {
            let reasons = self.departures(service, region);
            causes.extend(reasons.into_iter().map(|why| Cause::Leave {
                region: region.clone(),
                why,
            }));
        }
        causes.sort_by_key(Cause::departure);
        if service.is_only_observed() {
            return causes;
        }

        // A region that should leave keeps changing its servers while a rule holds it.
        for region in &service.config().regions {
            if present.has(&region.name) {
                if !wanted.has(&region.name) {
                    self.place_servers(service, region, &mut wanted);
                }
                causes.extend(self.change_of_servers(service, present, region, &wanted));
            } else if wanted.has(&region.name) {
                causes.push(self.cause_to_join(service, &region.name));
            }
        }
        causes
    }

    /// Whether a region serves with fewer live servers than its file asks for.
    pub(crate) fn is_short(&self, service: &ServiceState, name: &RegionName) -> bool {
        if !self.places_targets()
            || service.is_only_observed()
            || service.dropped_in(name).is_empty()
        {
            return false;
        }
        let region = service.config().region(name);
        region.is_some_and(|region| self.region_health(service, region) == Health::Short)
    }

    pub(crate) fn cause_to_join(&self, service: &ServiceState, name: &RegionName) -> Cause {
        let region = name.clone();
        if self.is_spread_over(service, &TargetName::region(name)) {
            Cause::Spread { region }
        } else {
            Cause::Join { region }
        }
    }

    fn change_of_servers(
        &self,
        service: &ServiceState,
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
        let cause = if leaving.any(|it| service.is_server_drained(*it)) {
            Cause::DrainServer { region }
        } else if returning
            .any(|it| self.is_spread_over(service, &TargetName::server(&region, *it)))
        {
            Cause::Spread { region }
        } else {
            Cause::Addresses { region }
        };
        Some(cause)
    }

    /// The placement of a decision that keeps the primary. `None` if its cause is not true.
    pub(crate) fn adjusted_placement(
        &self,
        service: &ServiceState,
        cause: &Cause,
    ) -> Option<Placement> {
        if !self.places_targets() {
            return self.adjusted_in_v0(service, cause);
        }
        let mut placement = service.placement()?.clone();
        let region = service.config().region(cause.region()?)?;
        let name = &region.name;

        if let Some(why) = cause.departure() {
            let is_true = self.departures(service, name).contains(&why);
            if !is_true || !placement.beside.contains(name) {
                return None;
            }
            placement.remove(name);
        } else if placement.has(name) {
            let mut wanted = placement.clone();
            self.place_servers(service, region, &mut wanted);
            let due = self.change_of_servers(service, &placement, region, &wanted)?;
            return (due == *cause).then_some(wanted);
        } else if service.config().is_active_active() && self.cause_to_join(service, name) == *cause
        {
            placement.beside.insert(name.clone());
        } else {
            return None;
        }
        Some(self.with_servers(service, placement))
    }
}
