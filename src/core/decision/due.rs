//! What a leader should propose now. A proposal authorises nothing: `apply` checks it again.

use std::time::Duration;

use crate::decision::cause::{Cause, Departure, Subject};
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::switch::Intent;
use crate::health::verdict::Verdict;
use crate::model::names::{LogTime, RegionName, ServiceName, millis};
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};

/// How often a region that stays degraded gets a simulated switch.
const SIMULATED_AGAIN: Duration = Duration::from_hours(1);

impl State {
    /// The switches that are due, at most one per service, in the order of the services' names.
    pub fn due(&self) -> Vec<Intent> {
        let is_dead = |service: &ServiceState| {
            service
                .verdicts()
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

    /// The switch that is due for one service. Time, reports and the holds of the cluster can change that, although the service stays as it is.
    pub fn due_for(&self, service: &ServiceState) -> Option<Intent> {
        if let Some(first) = service.first_intent_without_records() {
            return Some(first);
        }
        if service.pending().is_some() {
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
            && intent.cause.powers().subject == Subject::RolloutBack
            && service.verdict(&intent.to) == Verdict::Up
            && !service.counts_as_drained(&intent.to)
        {
            return planned;
        }

        let is_new = |intent: &Intent| !service.was_simulated(intent, self.log_time);
        self.first_permitted(service, is_new)
            .or(planned)
            .or_else(|| self.practice_intent(service))
    }

    /// The most urgent wanted switch that `fits`, and that no rule blocks.
    pub(crate) fn first_permitted(
        &self,
        service: &ServiceState,
        fits: impl Fn(&Intent) -> bool,
    ) -> Option<Intent> {
        let mut wanted = self.wanted_switches(service).into_iter();
        wanted.find(|intent| fits(intent) && self.blocking_rule(intent).is_none())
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
            let is_primary_live = service.primary().is_some_and(|it| service.is_live(it));
            let mut wanted = self.wanted_switches(service).into_iter();
            let wanted = wanted.find(|intent| is_primary_live || intent.cause.region().is_none());
            return wanted.or_else(|| self.drill_intent(&service.config().name, None));
        };
        let is_active_down = service
            .primary()
            .is_some_and(|target| service.verdict(target) == Verdict::Down);
        if service.config().is_active_active() && !service.is_active(to) && !is_active_down {
            return Some(service.next_intent(service.primary()?, self.cause_to_join(service, to)));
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
                .or(self.primary())
                .and_then(|active| self.down_since(active)),
            // The state does not keep since when a region is degraded.
            Some(Departure::Degraded) => {
                Some(LogTime(now.0.saturating_sub(millis(SIMULATED_AGAIN))))
            }
            Some(Departure::Drained | Departure::Short) | None => self.up_since(&intent.to),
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
