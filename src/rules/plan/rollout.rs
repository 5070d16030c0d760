//! Rollouts: what the next step waits for, and when traffic returns.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::checks::switch::Checks;
use crate::decision::cause::{Cause, Subject};
use crate::decision::intervention::StepRefusal;
use crate::decision::placement::{Placement, Share};
use crate::decision::rollout::{GuardResult, Rollout, RolloutPlan, RolloutStatus};
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::decision::switch::Intent;
use crate::log::refusal::Refusal;
use crate::model::action::RuleOutcome;
use crate::model::guard::Guard;
use crate::model::names::{Epoch, GuardName, LogTime, RegionName, ServiceName};
use crate::model::service::Failback;
use crate::plan::steps::next::Sequencer;
use crate::plan::steps::stalled::Stalled;
use crate::reports::verdict::Verdict;
use crate::service::state::ServiceState;
use crate::service::way_back::Retreat;

/// For how many of its intervals the result of a guard counts.
const GUARD_TTL: u32 = 3;

/// What a rollout waits for before its next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RolloutWait {
    NotRunning,
    Paused(ServiceName),
    Delivery {
        epoch: Epoch,
        stalled: Option<Stalled>,
    },
    Drift(String),
    Failover {
        from: RegionName,
        to: RegionName,
    },
    /// The last step has not gone well for long enough.
    Soaking(Duration),
    Guard {
        guard: GuardName,
        found: String,
    },
    Rule(Box<RuleResult>),
    Finished,
    /// The new region is worse, and the way back is due.
    Returning(Box<Sentence>),
    CannotReturn {
        why: Box<Sentence>,
        obstacle: ReturnObstacle,
    },
}

/// Why traffic cannot return to the region that a rollout leaves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReturnObstacle {
    Drained(RegionName),
    Down(RegionName),
    BeginsToFail(RegionName),
    Frozen(Box<Sentence>),
    Rule(Box<RuleResult>),
}

/// The rollout and the practice of one service.
#[derive(Debug, Clone, Copy)]
pub struct Rollouts<'a> {
    pub(super) service: &'a ServiceState,
    pub(super) checks: Checks<'a>,
}

impl<'a> Rollouts<'a> {
    pub(crate) fn new(checks: Checks<'a>) -> Self {
        Self {
            service: checks.service,
            checks,
        }
    }

    pub(super) fn sequencer(&self) -> Sequencer<'a> {
        Sequencer::new(self.checks)
    }

    pub(crate) fn new_rollout(&self, plan: &RolloutPlan) -> Result<Rollout, Refusal> {
        let service = self.service;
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
        if let Some((_, detail)) = self.checks.placer.drain_behind(to) {
            return Err(Refusal::Rule {
                rule: Rule::Drained,
                detail,
            });
        }
        if !service.config().has_records() && plan.steps.count() > 1 {
            return Err(Refusal::StepsWithoutRecords(name.clone()));
        }
        if service.is_moving(self.checks.now) {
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
            since: self.checks.now,
            status: RolloutStatus::Running,
            was_paused: false,
            guards: BTreeMap::new(),
        })
    }

    /// The placement of the step, or of the way back, that the rollout asks for.
    pub fn planned_placement(&self, intent: &Intent) -> Placement {
        let stepping = self
            .service
            .running_rollout()
            .filter(|_| intent.cause.capabilities().subject == Subject::RolloutStep);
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
        self.checks
            .placer
            .divided_placement(&intent.to, share, &intent.cause)
    }

    /// What a rollout asks for now: its next step, or the way back.
    pub fn rollout_intent(&self) -> Option<Intent> {
        let rollout = self.service.running_rollout()?;
        match self.reason_to_return(rollout) {
            Some(why) => self.take_back(rollout, why).ok(),
            None => self.next_step().ok(),
        }
    }

    fn take_back(&self, rollout: &Rollout, why: Sentence) -> Result<Intent, RolloutWait> {
        let service = self.service;
        let cannot_return = |obstacle| RolloutWait::CannotReturn {
            why: Box::new(why.clone()),
            obstacle,
        };
        let Some(home) = service.way_back(Retreat::Home(&rollout.from)) else {
            let from = rollout.from.clone();
            return Err(cannot_return(if service.is_live(&from) {
                ReturnObstacle::Drained(from)
            } else {
                ReturnObstacle::Down(from)
            }));
        };
        // Regions that die together get their verdicts one after the other.
        let is_failing =
            self.checks.health.latest_results(&rollout.from).verdict() == Verdict::Down;
        if is_failing && service.primary() != Some(&rollout.from) {
            return Err(cannot_return(ReturnObstacle::BeginsToFail(
                rollout.from.clone(),
            )));
        }
        if let Some(frozen) = self.checks.why_frozen() {
            return Err(cannot_return(ReturnObstacle::Frozen(Box::new(frozen))));
        }
        let cause = Cause::TakeBack { why: why.clone() };
        let intent = service.next_intent(home.primary(), cause);
        match self.checks.blocking_rule(&intent) {
            Some(result) => Err(cannot_return(ReturnObstacle::Rule(Box::new(result)))),
            None => Ok(intent),
        }
    }

    /// The intent, or the rule that blocks it.
    fn permitted(&self, intent: Intent) -> Result<Intent, RolloutWait> {
        match self.checks.blocking_rule(&intent) {
            Some(result) => Err(RolloutWait::Rule(Box::new(result))),
            None => Ok(intent),
        }
    }

    /// Why the new region must not keep its traffic.
    fn reason_to_return(&self, rollout: &Rollout) -> Option<Sentence> {
        let to = &rollout.plan.to;
        if rollout.done == 0 {
            return None;
        }
        if self.service.verdict(to) == Verdict::Down {
            return Some(Sentence::SitesDown(
                to.clone(),
                self.checks.health.tally(to),
            ));
        }
        if self.checks.version.places_targets()
            && self.checks.health.exceeds_tolerance(to)
            && !self.checks.health.exceeds_tolerance(&rollout.from)
        {
            return Some(Sentence::SitesDegraded(
                to.clone(),
                self.checks.health.excess(to)?,
            ));
        }
        if let Some((_, why)) = self.checks.placer.drain_behind(to) {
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
        let guard = self.service.config().guards.iter().find(fails)?;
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
            |at: LogTime| self.checks.now <= at.after(guard.interval.saturating_mul(GUARD_TTL));
        match rollout.guards.get(&guard.name) {
            Some((result, at)) if is_recent(*at) => result.outcome,
            _ => RuleOutcome::Unknown,
        }
    }

    /// The next step of a rollout.
    ///
    /// # Errors
    /// What it waits for.
    pub fn next_step(&self) -> Result<Intent, RolloutWait> {
        let rollout = self
            .service
            .running_rollout()
            .ok_or(RolloutWait::NotRunning)?;
        if let Some(why) = self.reason_to_return(rollout) {
            self.take_back(rollout, why.clone())?;
            return Err(RolloutWait::Returning(Box::new(why)));
        }
        self.wait_for_step(rollout)?;

        // The old region stays the primary until the new one gets everything.
        let to = match rollout.plan.steps.get(rollout.done) {
            None => return Err(RolloutWait::Finished),
            Some(100) => &rollout.plan.to,
            Some(_) => &rollout.from,
        };
        let RolloutPlan { by, reason, .. } = rollout.plan.clone();
        self.permitted(self.service.next_intent(to, Cause::Rollout { by, reason }))
    }

    fn wait_for_step(&self, rollout: &Rollout) -> Result<(), RolloutWait> {
        let service = self.service;
        if rollout.status == RolloutStatus::Paused {
            return Err(RolloutWait::Paused(service.config().name.clone()));
        }
        if service.is_moving(self.checks.now) {
            return Err(RolloutWait::Delivery {
                epoch: service.epoch(),
                stalled: self.sequencer().stalled(),
            });
        }
        if let Some(drift) = self.checks.holding_drift() {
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
        let left = rollout
            .since
            .after(rollout.plan.every)
            .since(self.checks.now);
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

    /// Whether its rollout has finished but is not marked as complete yet.
    pub fn is_rollout_over(&self) -> bool {
        self.next_step() == Err(RolloutWait::Finished)
    }
}
