//! Rollouts: what the next step waits for, and when traffic returns.

use std::collections::BTreeMap;

use crate::state::{ServiceState, State};
use crate::state::command::{Refusal, Response};
use crate::model::guard::Guard;
use crate::model::names::{LogTime, ServiceName};
use crate::rollout::plan::{GuardResult, Rollout, RolloutChange, RolloutPlan, RolloutStatus, Share};
use crate::decision::rules::{Rule, RuleOutcome, RuleResult};
use crate::decision::sentence::Sentence;
use crate::model::service::Failback;
use crate::decision::switch::{Cause, Intent};
use crate::model::text::human_duration;
use crate::health::verdict::Verdict;

/// For how many of its intervals the result of a guard counts.
const GUARD_TTL: u32 = 3;

impl ServiceState {
    /// The rollout that has not ended.
    pub fn running_rollout(&self) -> Option<&Rollout> {
        let is_running =
            |it: &&Rollout| matches!(it.status, RolloutStatus::Running | RolloutStatus::Paused);
        self.rollout.as_ref().filter(is_running)
    }

    /// Marks a running rollout as ended by the last switch.
    pub(crate) fn end_rollout(&mut self) {
        let is_running = self.running_rollout().is_some();
        if let Some(rollout) = self.rollout.as_mut().filter(|_| is_running) {
            rollout.status = RolloutStatus::Ended(self.epoch);
        }
    }

    /// What the new region of a rollout gets by the next step; `None` if it gets everything.
    pub(crate) fn next_share(&self) -> Option<Share> {
        let rollout = self.running_rollout()?;
        let percent = rollout
            .plan
            .steps
            .get(rollout.done)
            .filter(|percent| *percent < 100)?;
        Some(Share {
            region: rollout.plan.to.clone(),
            percent,
        })
    }
}

impl State {
    pub(crate) fn change_rollout(
        &mut self,
        name: &ServiceName,
        change: &RolloutChange,
    ) -> Result<Response, Refusal> {
        let now = self.log_time;
        let service = self
            .services
            .get(name)
            .ok_or_else(|| Refusal::NoService(name.clone()))?;
        let no_rollout = || Refusal::NoRollout(name.clone());
        let mut rollout = match change {
            RolloutChange::Start(plan) => self.new_rollout(service, plan)?,
            _ => service.running_rollout().ok_or_else(no_rollout)?.clone(),
        };
        match change {
            RolloutChange::Start(_) => {}
            RolloutChange::Pause => rollout.status = RolloutStatus::Paused,
            RolloutChange::Resume => rollout.status = RolloutStatus::Running,
            RolloutChange::Complete if self.is_rollout_over(service) => {
                rollout.status = RolloutStatus::Complete
            }
            RolloutChange::Complete => return Err(no_rollout()),
            RolloutChange::Guard { since, .. } if *since != rollout.since => {
                return Err(no_rollout());
            }
            RolloutChange::Guard { result, .. } => {
                rollout
                    .guards
                    .insert(result.guard.clone(), (result.clone(), now));
                rollout.guards.retain(|name, _| {
                    service
                        .service
                        .guards
                        .iter()
                        .any(|guard| guard.name == *name)
                });
            }
        }
        let is_new = service.rollout.as_ref() != Some(&rollout);
        self.service_mut(name)?.rollout = Some(rollout);
        Ok(if is_new {
            Response::Done
        } else {
            Response::Unchanged
        })
    }

    fn new_rollout(&self, service: &ServiceState, plan: &RolloutPlan) -> Result<Rollout, Refusal> {
        let (name, to) = (&service.service.name, &plan.to);
        if let Some(running) = service.running_rollout() {
            return Err(Refusal::RolloutUnderWay(running.plan.to.clone()));
        }
        if service.service.region(to).is_none() {
            return Err(Refusal::NoRegion {
                service: name.clone(),
                region: to.clone(),
            });
        }
        if service.is_only_observed() {
            return Err(Refusal::ObserveOnly(name.clone()));
        }
        if let Some(open) = &service.open {
            return Err(Refusal::SwitchOpen(open.epoch));
        }
        let not_adopted = || Refusal::Rule {
            rule: Rule::Drift,
            detail: Sentence::NotAdopted,
        };
        let from = service.active.clone().ok_or_else(not_adopted)?;
        if from == *to {
            return Err(Refusal::AlreadyActive(from));
        }
        if service.service.policy.failback == Failback::Automatic && !service.prefers(to) {
            return Err(Refusal::WouldFailBack(from));
        }
        let (guards, status) = (BTreeMap::new(), RolloutStatus::Running);
        Ok(Rollout {
            plan: plan.clone(),
            from,
            done: 0,
            since: self.log_time,
            status,
            guards,
        })
    }

    /// What a rollout asks for now: its next step, or the way back.
    pub(crate) fn rollout_intent(&self, service: &ServiceState) -> Option<Intent> {
        let rollout = service.running_rollout()?;
        match self.reason_to_return(service, rollout) {
            Some(why) => self.take_back(service, rollout, why).ok(),
            None => self.next_step(service).ok(),
        }
    }

    fn take_back(
        &self,
        service: &ServiceState,
        rollout: &Rollout,
        why: Sentence,
    ) -> Result<Intent, String> {
        if service.verdict(&rollout.from) == Verdict::Down {
            return Err(format!("{} is down", rollout.from));
        }
        if let Some(frozen) = self.why_frozen(service) {
            return Err(frozen.to_string());
        }
        self.permitted(service.next_intent(&rollout.from, Cause::TakeBack { why }))
    }

    /// The intent, or the rule that blocks it.
    fn permitted(&self, intent: Intent) -> Result<Intent, String> {
        match self
            .check_rules(&intent)
            .iter()
            .find(|result| !result.permits())
        {
            Some(RuleResult { rule, detail, .. }) => Err(format!("rule {rule}: {detail}")),
            None => Ok(intent),
        }
    }

    /// Why the new region must not keep its traffic.
    fn reason_to_return(&self, service: &ServiceState, rollout: &Rollout) -> Option<Sentence> {
        let to = &rollout.plan.to;
        if rollout.done == 0 {
            return None;
        }
        if service.verdict(to) == Verdict::Down {
            return Some(Sentence::SitesDown(to.clone(), self.tally(service, to)));
        }
        let fails = |guard: &&Guard| match self.guard_outcome(rollout, guard) {
            RuleOutcome::Fail => true,
            // The first results after a step take a moment.
            RuleOutcome::Unknown => {
                guard.unknown_returns && rollout.guards.contains_key(&guard.name)
            }
            RuleOutcome::Pass => false,
        };
        let guard = service.service.guards.iter().find(fails)?;
        let (GuardResult { site, detail, .. }, _) = rollout.guards.get(&guard.name)?.clone();
        Some(Sentence::Guard {
            guard: guard.name.clone(),
            region: to.clone(),
            site,
            detail,
        })
    }

    /// The last result of a guard, if it is recent.
    fn guard_outcome(&self, rollout: &Rollout, guard: &Guard) -> RuleOutcome {
        let is_recent =
            |at: LogTime| self.log_time <= at.after(guard.interval.saturating_mul(GUARD_TTL));
        match rollout.guards.get(&guard.name) {
            Some((result, at)) if is_recent(*at) => result.outcome,
            _ => RuleOutcome::Unknown,
        }
    }

    /// The next step of a rollout.
    ///
    /// # Errors
    /// What it waits for, in words.
    pub fn next_step(&self, service: &ServiceState) -> Result<Intent, String> {
        let rollout = service.running_rollout().ok_or("no rollout is running")?;
        if let Some(why) = self.reason_to_return(service, rollout) {
            let kept = self.take_back(service, rollout, why.clone()).err();
            let kept = kept
                .map(|kept| format!(", but traffic cannot return: {kept}"))
                .unwrap_or_default();
            return Err(format!("{why}{kept}"));
        }
        self.wait_for_step(service, rollout)?;
        let percent = rollout
            .plan
            .steps
            .get(rollout.done)
            .ok_or("the last step went well")?;
        let to = if percent == 100 {
            &rollout.plan.to
        } else {
            &rollout.from
        };
        let RolloutPlan { by, reason, .. } = rollout.plan.clone();
        self.permitted(service.next_intent(to, Cause::Rollout { by, reason }))
    }

    fn wait_for_step(&self, service: &ServiceState, rollout: &Rollout) -> Result<(), String> {
        if rollout.status == RolloutStatus::Paused {
            return Err(format!(
                "paused: `quoratectl rollout resume {}`",
                service.service.name
            ));
        }
        if let Some(open) = &service.open {
            let stalled = service
                .stalled
                .as_ref()
                .map(|why| format!(": {why}"))
                .unwrap_or_default();
            return Err(format!(
                "the switch of epoch {} is under way{stalled}",
                open.epoch
            ));
        }
        if let Some(drift) = &service.drift {
            return Err(format!("the record was changed outside Quorate: {drift}"));
        }
        // After the last step the old region has no traffic, so it may be down.
        if rollout.done < rollout.plan.steps.count()
            && service.verdict(&rollout.from) == Verdict::Down
        {
            return Err(format!(
                "{} is down, so a failover gives everything to {}",
                rollout.from, rollout.plan.to
            ));
        }
        let left = rollout.since.after(rollout.plan.every).since(self.log_time);
        if rollout.done > 0 && !left.is_zero() {
            return Err(format!("{} left", human_duration(left)));
        }
        // Only the results of guards since the last step count.
        let found = |guard: &Guard| {
            rollout
                .guards
                .get(&guard.name)
                .filter(|(_, at)| *at >= rollout.since)
        };
        let blocks = |guard: &&Guard| {
            found(guard).is_none() || self.guard_outcome(rollout, guard) != RuleOutcome::Pass
        };
        let Some(guard) = service.service.guards.iter().find(blocks) else {
            return Ok(());
        };
        let found = found(guard).map_or("no result yet", |(result, _)| &result.detail);
        Err(format!("guard {}: {found}", guard.name))
    }

    /// Why a rollout takes no step although it is time for one, unless a person paused it.
    pub(crate) fn late_step(&self, service: &ServiceState) -> Option<String> {
        let is_late = |it: &&Rollout| {
            it.status == RolloutStatus::Running && self.log_time >= it.since.after(it.plan.every)
        };
        let rollout = service.running_rollout().filter(is_late)?;
        let why = self.next_step(service).err()?;
        Some(format!("the rollout to {} waits: {why}", rollout.plan.to))
    }

    fn is_rollout_over(&self, service: &ServiceState) -> bool {
        service.running_rollout().is_some_and(|rollout| {
            rollout.done == rollout.plan.steps.count()
                && self.reason_to_return(service, rollout).is_none()
                && self.wait_for_step(service, rollout).is_ok()
        })
    }

    /// The services whose rollout has finished but is not marked as complete yet.
    pub fn finished_rollouts(&self) -> Vec<ServiceName> {
        let over = self
            .services
            .iter()
            .filter(|(_, service)| self.is_rollout_over(service));
        over.map(|(name, _)| name.clone()).collect()
    }
}
