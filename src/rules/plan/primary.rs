//! Which region should be the primary.

use crate::decision::cause::{Cause, Departure};
use crate::decision::procedure::{Procedure, StepStatus};
use crate::decision::switch::Intent;
use crate::model::names::RegionName;
use crate::model::service::Failback;
use crate::plan::moves::Moves;
use crate::reports::verdict::Verdict;

impl<'a> Moves<'a> {
    /// A switch for each reason to leave the primary, the most urgent first.
    pub(super) fn moves_of_primary(&self, primary: &RegionName) -> Vec<Intent> {
        let leave = |why| {
            let cause = self.cause_to_leave(primary, why)?;
            Some(
                self.service
                    .next_intent(self.failover_candidate(&cause)?, cause),
            )
        };
        self.checks
            .placer
            .departures(primary)
            .into_iter()
            .filter_map(leave)
            .collect()
    }

    fn cause_to_leave(&self, primary: &RegionName, why: Departure) -> Option<Cause> {
        Some(match why {
            Departure::Down => Cause::Failover,
            Departure::Degraded => Cause::Degraded,
            Departure::Short => {
                // A file that asks for no number of servers is served by the live ones. One outage is then one switch.
                let region = self.service.config().region(primary)?;
                let asks_for_more = region.min_up.or(region.need).is_some()
                    || self.service.config().is_active_active();
                asks_for_more.then_some(Cause::Short)?
            }
            Departure::Drained => {
                let (drain, _) = self.checks.placer.drain_behind(primary)?;
                Cause::Drain {
                    by: drain.by.clone(),
                    reason: drain.reason.clone(),
                }
            }
        })
    }

    pub(super) fn wanted_failback(&self) -> Option<Intent> {
        let service = self.service;
        if service.config().policy.failback == Failback::Manual
            || service.running_rollout().is_some()
        {
            return None;
        }
        let regions = service.config().regions.iter();
        let preferred = regions.take_while(|region| Some(&region.name) != service.primary());
        let up = preferred.filter(|region| service.verdict(&region.name) == Verdict::Up);
        let to = up.min_by_key(|region| {
            (
                service.counts_as_drained(&region.name),
                self.checks.health.degradation(region).is_some(),
            )
        })?;
        Some(service.next_intent(&to.name, Cause::Failback))
    }

    /// Where a failover would go: the first region by preference that is up and that the rules permit, else the first that is up.
    /// The rules then say why it waits. Last come the degraded regions, then those that are partly up, then the one at which a step
    /// has failed, then the drained ones, and then those whose watchdogs would let nobody write.
    pub(crate) fn failover_candidate(&self, cause: &Cause) -> Option<&'a RegionName> {
        let service = self.service;
        let mut up: Vec<&RegionName> = service
            .others()
            .filter(|region| {
                service.verdict(region) == Verdict::Up || service.takes_over_in_part(region, cause)
            })
            .filter(|region| {
                cause.departure() != Some(Departure::Short) || !self.checks.placer.is_short(region)
            })
            .collect();
        if up.len() < 2 {
            return up.pop();
        }

        // Active regions and those of a rollout come first: they have traffic, or had it a moment ago.
        let rollout = service.running_rollout();
        up.sort_by_key(|name| {
            let region = service.config().region(name);
            let is_degraded = region.is_some_and(|it| self.checks.health.degradation(it).is_some());
            let cannot_write = self.checks.version.watches_writers()
                && service.obstacle_to_fence(name, self.checks.now).is_some();
            (
                cannot_write,
                service.counts_as_drained(name),
                self.has_failed_at(name),
                service.is_partly_up(name) || self.checks.placer.is_short(name),
                is_degraded,
                !service.is_active(name),
                !rollout.is_some_and(|rollout| rollout.has_used(name)),
            )
        });
        let is_permitted = |region: &&&RegionName| {
            let results = self
                .checks
                .check_rules(&service.next_intent(region, cause.clone()));
            results
                .iter()
                .all(|result| result.permits() || !result.rule.is_about_candidate())
        };
        up.iter().find(is_permitted).or(up.first()).copied()
    }

    /// Whether a step of the pending switch to this region has failed. A successor would repeat that step.
    fn has_failed_at(&self, region: &RegionName) -> bool {
        let service = self.service;
        let step = service.procedure().and_then(Procedure::current);
        self.checks.version.avoids_failed_steps()
            && service.pending().is_some_and(|switch| switch.to == *region)
            && step.is_some_and(|run| run.status == StepStatus::Failed)
    }
}
