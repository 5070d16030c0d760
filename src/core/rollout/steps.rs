//! Rollouts: what the next step waits for, and when traffic returns.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::decision::cause::{Cause, Subject};
use crate::decision::placement::{Placement, Share};
use crate::decision::rules::{Rule, RuleOutcome, RuleResult};
use crate::decision::sentence::Sentence;
use crate::decision::switch::Intent;
use crate::decision::way_back::Retreat;
use crate::health::verdict::Verdict;
use crate::model::guard::Guard;
use crate::model::names::{Epoch, GuardName, LogTime, RegionName, ServiceName};
use crate::model::service::Failback;
use crate::model::text::human_duration;
use crate::rollout::plan::{GuardResult, Rollout, RolloutChange, RolloutPlan, RolloutStatus};
use crate::state::command::{Refusal, Response};
use crate::state::{ServiceState, State};
use crate::status::service::Stalled;
use crate::steps::intervention::StepRefusal;

/// For how many of its intervals the result of a guard counts.
const GUARD_TTL: u32 = 3;

impl ServiceState {
    /// The rollout that has not ended.
    pub fn running_rollout(&self) -> Option<&Rollout> {
        self.rollout().filter(|rollout| rollout.is_running())
    }
}

impl Rollout {
    /// Why its service cannot be changed while it runs.
    pub(crate) fn refuse_change(&self, service: &ServiceName) -> Refusal {
        Refusal::RolloutRunning {
            service: service.clone(),
            to: self.plan.to.clone(),
        }
    }
}

/// What a rollout waits for before its next step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RolloutWait {
    #[error("no rollout is running")]
    NotRunning,
    #[error("paused: `quoratectl rollout resume {0}`")]
    Paused(ServiceName),
    #[error("the switch of epoch {epoch} is under way{}", .stalled.as_ref().map(|why| format!(": {why}")).unwrap_or_default())]
    Delivery {
        epoch: Epoch,
        stalled: Option<Stalled>,
    },
    #[error("the record was changed outside Quorate: {0}")]
    Drift(String),
    #[error("{from} is down, so a failover gives everything to {to}")]
    Failover { from: RegionName, to: RegionName },
    /// The last step has not gone well for long enough.
    #[error("{} left", human_duration(*.0))]
    Soaking(Duration),
    #[error("guard {guard}: {found}")]
    Guard { guard: GuardName, found: String },
    #[error("rule {}: {}", .0.rule, .0.detail)]
    Rule(Box<RuleResult>),
    #[error("the last step went well")]
    Finished,
    /// The new region is worse, and the way back is due.
    #[error("{0}")]
    Returning(Box<Sentence>),
    #[error("{why}, but traffic cannot return: {obstacle}")]
    CannotReturn {
        why: Box<Sentence>,
        obstacle: String,
    },
}

impl State {
    pub(crate) fn change_rollout(
        &mut self,
        name: &ServiceName,
        change: &RolloutChange,
    ) -> Result<Response, Refusal> {
        let now = self.log_time;
        let service = self.known_service(name)?;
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
                        .config()
                        .guards
                        .iter()
                        .any(|guard| guard.name == *name)
                });
            }
        }
        let is_new = service.rollout() != Some(&rollout);
        let service = self.service_mut(name)?;
        // A silent nameserver may keep the last step open. No abort must undo a rollout that is complete.
        if rollout.status == RolloutStatus::Complete {
            service.delivery.end_journey();
        }
        service.plans.replace_rollout(Some(rollout));
        Ok(if is_new {
            Response::Done
        } else {
            Response::Unchanged
        })
    }

    fn new_rollout(&self, service: &ServiceState, plan: &RolloutPlan) -> Result<Rollout, Refusal> {
        let (name, to) = (&service.config().name, &plan.to);
        if let Some(running) = service.running_rollout() {
            return Err(running.refuse_change(name));
        }
        if service.config().region(to).is_none() {
            return Err(Refusal::NoRegion {
                service: name.clone(),
                region: to.clone(),
            });
        }
        if service.is_only_observed() {
            return Err(Refusal::ObserveOnly(name.clone()));
        }
        if service.config().has_steps() {
            return Err(StepRefusal::HasSteps(name.clone()).into());
        }
        if service.pending().is_some() {
            return Err(service.refuse_while_pending());
        }
        if service.config().is_active_active() {
            return Err(Refusal::ActiveActive(name.clone()));
        }
        if let Some((_, detail)) = self.drain_behind(service, to) {
            return Err(Refusal::Rule {
                rule: Rule::Drained,
                detail,
            });
        }
        if !service.config().has_records() && plan.steps.count() > 1 {
            return Err(Refusal::StepsWithoutRecords(name.clone()));
        }
        if service.is_moving(self.log_time) {
            return Err(Refusal::SwitchOpen(service.epoch()));
        }
        let not_adopted = || Refusal::Rule {
            rule: Rule::Drift,
            detail: Sentence::NotAdopted,
        };
        let from = service.primary().cloned().ok_or_else(not_adopted)?;
        if from == *to {
            return Err(Refusal::AlreadyActive(from));
        }
        if service.config().policy.failback == Failback::Automatic && !service.prefers(to) {
            return Err(Refusal::WouldFailBack(from));
        }
        Ok(Rollout {
            plan: plan.clone(),
            from,
            done: 0,
            since: self.log_time,
            status: RolloutStatus::Running,
            was_paused: false,
            guards: BTreeMap::new(),
        })
    }

    /// The placement of the step, or of the way back, that the rollout asks for.
    pub(crate) fn planned_placement(&self, service: &ServiceState, intent: &Intent) -> Placement {
        let stepping = service
            .running_rollout()
            .filter(|_| intent.cause.powers().subject == Subject::RolloutStep);
        let share = stepping.and_then(|rollout| {
            let percent = rollout
                .plan
                .steps
                .get(rollout.done)
                .filter(|it| *it < 100)?;
            Some(Share {
                region: rollout.plan.to.clone(),
                percent,
            })
        });
        self.divided_placement(service, &intent.to, share, &intent.cause)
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
    ) -> Result<Intent, RolloutWait> {
        let cannot_return = |obstacle: String| RolloutWait::CannotReturn {
            why: Box::new(why.clone()),
            obstacle,
        };
        let Some(home) = service.way_back(Retreat::Home(&rollout.from)) else {
            let state = if service.is_live(&rollout.from) {
                "drained"
            } else {
                "down"
            };
            return Err(cannot_return(format!("{} is {state}", rollout.from)));
        };
        // Regions that die together get their verdicts one after the other.
        let is_failing = self.latest_results(service, &rollout.from).verdict() == Verdict::Down;
        if is_failing && service.primary() != Some(&rollout.from) {
            return Err(cannot_return(format!("{} begins to fail", rollout.from)));
        }
        if let Some(frozen) = self.why_frozen(service) {
            return Err(cannot_return(frozen.to_string()));
        }
        let cause = Cause::TakeBack { why: why.clone() };
        self.permitted(service.next_intent(home.primary(), cause))
            .map_err(|rule| cannot_return(rule.to_string()))
    }

    /// The intent, or the rule that blocks it.
    fn permitted(&self, intent: Intent) -> Result<Intent, RolloutWait> {
        match self.blocking_rule(&intent) {
            Some(result) => Err(RolloutWait::Rule(Box::new(result))),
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
        if self.places_targets()
            && self.exceeds_tolerance(service, to)
            && !self.exceeds_tolerance(service, &rollout.from)
        {
            return Some(Sentence::SitesDegraded(
                to.clone(),
                self.excess(service, to)?,
            ));
        }
        if let Some((_, why)) = self.drain_behind(service, to) {
            return Some(why);
        }
        let fails = |guard: &&Guard| match self.guard_outcome(rollout, guard) {
            RuleOutcome::Fail => true,
            // The first results after a step take a moment.
            RuleOutcome::Unknown => {
                guard.unknown_returns && rollout.guards.contains_key(&guard.name)
            }
            RuleOutcome::Pass => false,
        };
        let guard = service.config().guards.iter().find(fails)?;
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
    /// What it waits for.
    pub fn next_step(&self, service: &ServiceState) -> Result<Intent, RolloutWait> {
        let rollout = service.running_rollout().ok_or(RolloutWait::NotRunning)?;
        if let Some(why) = self.reason_to_return(service, rollout) {
            self.take_back(service, rollout, why.clone())?;
            return Err(RolloutWait::Returning(Box::new(why)));
        }
        self.wait_for_step(service, rollout)?;

        // The old region stays the primary until the new one gets everything.
        let to = match rollout.plan.steps.get(rollout.done) {
            None => return Err(RolloutWait::Finished),
            Some(100) => &rollout.plan.to,
            Some(_) => &rollout.from,
        };
        let RolloutPlan { by, reason, .. } = rollout.plan.clone();
        self.permitted(service.next_intent(to, Cause::Rollout { by, reason }))
    }

    fn wait_for_step(&self, service: &ServiceState, rollout: &Rollout) -> Result<(), RolloutWait> {
        if rollout.status == RolloutStatus::Paused {
            return Err(RolloutWait::Paused(service.config().name.clone()));
        }
        if service.is_moving(self.log_time) {
            return Err(RolloutWait::Delivery {
                epoch: service.epoch(),
                stalled: self.stalled(service),
            });
        }
        if let Some(drift) = service.drift() {
            return Err(RolloutWait::Drift(drift));
        }

        // After the last step the old region has no traffic, so it may be down.
        if rollout.done < rollout.plan.steps.count()
            && service.verdict(&rollout.from) == Verdict::Down
        {
            return Err(RolloutWait::Failover {
                from: rollout.from.clone(),
                to: rollout.plan.to.clone(),
            });
        }
        let left = rollout.since.after(rollout.plan.every).since(self.log_time);
        if rollout.done > 0 && !left.is_zero() {
            return Err(RolloutWait::Soaking(left));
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
        let Some(guard) = service.config().guards.iter().find(blocks) else {
            return Ok(());
        };
        let found = found(guard).map_or("no result yet", |(result, _)| &result.detail);
        Err(RolloutWait::Guard {
            guard: guard.name.clone(),
            found: found.to_owned(),
        })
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

    /// Whether its rollout has finished but is not marked as complete yet.
    pub fn is_rollout_over(&self, service: &ServiceState) -> bool {
        self.next_step(service) == Err(RolloutWait::Finished)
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
