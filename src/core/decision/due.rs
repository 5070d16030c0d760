//! What a leader should propose now. A proposal authorises nothing: `apply` checks it again.

use std::time::Duration;

use crate::decision::cause::{Cause, Departure};
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::switch::Intent;
use crate::health::verdict::Verdict;
use crate::model::names::{LogTime, RegionName, ServiceName, millis};
use crate::model::service::Failback;
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};

/// How often a region that stays degraded gets a simulated switch.
const SIMULATED_AGAIN: Duration = Duration::from_hours(1);

impl State {
    /// The switches that are due, at most one per service, in the order of the services' names.
    pub fn due(&self) -> Vec<Intent> {
        let is_dead = |service: &ServiceState| {
            service
                .verdicts
                .values()
                .all(|current| current.verdict == Verdict::Down)
        };
        if Sabotage::DeadServicesHold.active() && self.services.values().any(is_dead) {
            return vec![];
        }
        self.services
            .values()
            .filter_map(|service| self.due_for(service))
            .collect()
    }

    fn due_for(&self, service: &ServiceState) -> Option<Intent> {
        if let Some(first) = service.first_intent_without_records() {
            return Some(first);
        }
        if service.pending.is_some() {
            return self.due_beside_steps(service);
        }

        // Any other withdrawal is the leader's choice: it knows whether a write was sent.
        if service.is_at_dead_end()
            && let Some(withdrawal) = self.withdrawal(service)
        {
            return Some(withdrawal);
        }

        // If the new region of a rollout dies, its traffic belongs in the old one, whatever the order of preference is.
        let planned = self.rollout_intent(service);
        if let Some(intent) = &planned
            && matches!(intent.cause, Cause::TakeBack { .. })
            && service.verdict(&intent.to) == Verdict::Up
            && !service.is_drained(&intent.to)
        {
            return planned;
        }

        self.wanted_switches(service)
            .into_iter()
            .find(|intent| {
                !service.was_simulated(intent, self.log_time)
                    && self.blocking_rule(intent).is_none()
            })
            .or(planned)
            .or_else(|| self.practice_intent(service))
    }

    /// The switches that verdicts and drains ask for, whatever the rules say. The most urgent is first.
    pub(crate) fn wanted_switches(&self, service: &ServiceState) -> Vec<Intent> {
        let Some(primary) = service.target() else {
            return vec![];
        };
        let mut wanted = vec![];
        for cause in self
            .departures(service, primary)
            .filter_map(|why| self.cause_to_leave(primary, why))
        {
            let to = self.failover_candidate(service, &cause);
            wanted.extend(to.map(|to| service.next_intent(to, cause)));
        }
        let failback = if wanted.is_empty() {
            self.wanted_failback(service)
        } else {
            None
        };

        let adjustments = self.wanted_adjustments(service).into_iter();
        wanted.extend(adjustments.map(|cause| service.next_intent(primary, cause)));
        wanted.extend(failback);
        // `min_active` may let only one region leave, and that must be the dead one.
        wanted.sort_by_key(|intent| intent.cause.departure() != Some(Departure::Down));
        wanted
    }

    fn cause_to_leave(&self, primary: &RegionName, why: Departure) -> Option<Cause> {
        Some(match why {
            Departure::Down => Cause::Failover,
            Departure::Degraded => Cause::Degraded,
            Departure::Drained => {
                let drain = self.drains.get(primary)?;
                Cause::Drain {
                    by: drain.by.clone(),
                    reason: drain.reason.clone(),
                }
            }
        })
    }

    fn wanted_failback(&self, service: &ServiceState) -> Option<Intent> {
        if service.config.policy.failback == Failback::Manual || service.running_rollout().is_some()
        {
            return None;
        }
        let regions = service.config.regions.iter();
        let preferred = regions.take_while(|region| Some(&region.name) != service.target());
        let up = preferred.filter(|region| service.verdict(&region.name) == Verdict::Up);
        let to = up.min_by_key(|region| {
            (
                service.is_drained(&region.name),
                self.degradation(service, region).is_some(),
            )
        })?;
        Some(service.next_intent(&to.name, Cause::Failback))
    }

    /// Where a failover would go: the first region by preference that is up and that the rules permit, else the first that is up.
    /// The rules then say why it waits. Last come the degraded regions, then those that are partly up, then the drained ones,
    /// and then those whose watchdogs would let nobody write.
    fn failover_candidate<'a>(
        &self,
        service: &'a ServiceState,
        cause: &Cause,
    ) -> Option<&'a RegionName> {
        let mut up: Vec<&RegionName> = service
            .others()
            .filter(|region| {
                service.verdict(region) == Verdict::Up || service.takes_over_in_part(region, cause)
            })
            .collect();
        // Active regions and those of a rollout come first: they have traffic, or had it a moment ago.
        let rollout = service.running_rollout();
        up.sort_by_key(|name| {
            let region = service.config.region(name);
            let is_degraded = region.is_some_and(|it| self.degradation(service, it).is_some());
            let cannot_write =
                self.watches_writers() && service.obstacle_to_fence(name, self.log_time).is_some();
            (
                cannot_write,
                service.is_drained(name),
                service.is_partly_up(name),
                is_degraded,
                !service.is_active(name),
                !rollout.is_some_and(|rollout| rollout.has_used(name)),
            )
        });
        let is_permitted = |region: &&&RegionName| {
            let results = self.check_rules(&service.next_intent(region, cause.clone()));
            results
                .iter()
                .all(|result| result.permits() || !result.rule.is_about_candidate())
        };
        up.iter().find(is_permitted).or(up.first()).copied()
    }

    /// The failover that a drill checks: to `to`, or to where one would go now. `None` without a second region.
    pub fn drill_intent(&self, name: &ServiceName, to: Option<&RegionName>) -> Option<Intent> {
        let service = self.services.get(name)?;
        let to = to
            .or_else(|| self.failover_candidate(service, &Cause::Failover))
            .or_else(|| service.others().next())?;
        Some(service.next_intent(to, Cause::Failover))
    }

    /// The rules for a failover as if the active region were down.
    pub fn drill_rules(&self, intent: &Intent) -> Vec<RuleResult> {
        self.check_rules(intent)
            .into_iter()
            .filter(|result| result.rule != Rule::ActiveDown)
            .collect()
    }

    /// The switch to explain: the one that the verdicts ask for, else the failover that would come first.
    pub(crate) fn intent_to_explain(
        &self,
        service: &ServiceState,
        to: Option<&RegionName>,
    ) -> Option<Intent> {
        let Some(to) = to else {
            // While the primary is down, nothing else matters as much.
            let is_primary_live = service.target().is_some_and(|it| service.is_live(it));
            let mut wanted = self.wanted_switches(service).into_iter();
            let wanted = wanted.find(|intent| is_primary_live || intent.cause.region().is_none());
            return wanted.or_else(|| self.drill_intent(&service.config.name, None));
        };
        let is_active_down = service
            .target()
            .is_some_and(|target| service.verdict(target) == Verdict::Down);
        if service.config.is_active_active() && !service.is_active(to) && !is_active_down {
            return Some(
                service.next_intent(service.target()?, Cause::Join { region: to.clone() }),
            );
        }
        let cause = if service.prefers(to) && !is_active_down {
            Cause::Failback
        } else {
            Cause::Failover
        };
        Some(service.next_intent(to, cause))
    }
}

impl ServiceState {
    /// Whether this switch was already simulated, for a service that Quorate only observes. An outage gets one simulated switch,
    /// unless the target of that switch goes down too.
    fn was_simulated(&self, intent: &Intent, now: LogTime) -> bool {
        let reason_since = match intent.cause.departure() {
            Some(Departure::Down) => intent
                .cause
                .leaving()
                .or(self.target())
                .and_then(|active| self.down_since(active)),
            // The state does not keep since when a region is degraded.
            Some(Departure::Degraded) => {
                Some(LogTime(now.0.saturating_sub(millis(SIMULATED_AGAIN))))
            }
            Some(Departure::Drained) | None => self.up_since(&intent.to),
        };
        let mut simulated = self.switches().take_while(|switch| switch.simulated);
        simulated
            .find(|switch| switch.cause == intent.cause)
            .is_some_and(|last| {
                (last.to == intent.to || self.verdict(&last.to) != Verdict::Down)
                    && reason_since <= Some(last.authorised.at)
            })
    }
}
