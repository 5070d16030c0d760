//! What a leader should propose now. A proposal authorises nothing: `apply` checks it again.

use std::time::Duration;

use crate::decision::cause::Cause;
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
        {
            return planned;
        }

        self.wanted_switch(service)
            .filter(|intent| {
                !service.was_simulated(intent, self.log_time)
                    && self.blocking_rule(intent).is_none()
            })
            .or(planned)
            .or_else(|| self.practice_intent(service))
    }

    /// The automatic switch that the verdicts ask for, whatever the rules say.
    fn wanted_switch(&self, service: &ServiceState) -> Option<Intent> {
        let target = service.target()?;
        if service.verdict(target) == Verdict::Down {
            let to = self.failover_candidate(service, &Cause::Failover)?;
            return Some(service.next_intent(to, Cause::Failover));
        }
        if self
            .excess(service, target)
            .is_some_and(|it| it.verdict() == Verdict::Down)
        {
            let to = self.failover_candidate(service, &Cause::Degraded)?;
            return Some(service.next_intent(to, Cause::Degraded));
        }
        if service.running_rollout().is_some() {
            return None;
        }
        let regions = service.config.regions.iter();
        let preferred = regions.take_while(|region| region.name != *target);
        let up = preferred.filter(|region| service.verdict(&region.name) == Verdict::Up);
        let to = up.min_by_key(|region| self.degradation(service, region).is_some())?;
        Some(service.next_intent(&to.name, Cause::Failback))
    }

    /// Where a failover would go: the first region by preference that is up and that the rules permit, else the first that is up.
    /// The rules then say why it waits. A degraded region comes after the others.
    fn failover_candidate<'a>(
        &self,
        service: &'a ServiceState,
        cause: &Cause,
    ) -> Option<&'a RegionName> {
        let mut up: Vec<&RegionName> = service
            .others()
            .filter(|region| service.verdict(region) == Verdict::Up)
            .collect();
        // The regions of a rollout come first: they have traffic, or had it a moment ago.
        let rollout = service.running_rollout();
        up.sort_by_key(|name| {
            let region = service.config.region(name);
            let is_degraded = region.is_some_and(|it| self.degradation(service, it).is_some());
            (
                is_degraded,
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
            // A failback that waits for a person is not what somebody asks about.
            let waits_for_person = service.config.policy.failback == Failback::Manual;
            let wanted = self.wanted_switch(service);
            let wanted =
                wanted.filter(|intent| intent.cause != Cause::Failback || !waits_for_person);
            return wanted.or_else(|| self.drill_intent(&service.config.name, None));
        };
        let is_active_down = service
            .target()
            .is_some_and(|target| service.verdict(target) == Verdict::Down);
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
        let reason_since = match intent.cause {
            Cause::Failover => self.target().and_then(|active| self.down_since(active)),
            // The state does not keep since when a region is degraded.
            Cause::Degraded => Some(LogTime(now.0.saturating_sub(millis(SIMULATED_AGAIN)))),
            _ => self.up_since(&intent.to),
        };
        self.history.back().is_some_and(|last| {
            last.simulated
                && last.cause == intent.cause
                && self.verdict(&last.to) != Verdict::Down
                && reason_since <= Some(last.authorised.at)
        })
    }
}
