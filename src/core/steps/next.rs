//! What comes next in a switch with steps.

use std::time::Duration;

use crate::decision::cause::{Author, Cause};
use crate::decision::grants::LeaseKind;
use crate::decision::lease::with_margin;
use crate::decision::rules::{Rule, RuleOutcome, RuleResult};
use crate::decision::sentence::Sentence;
use crate::decision::switch::Switch;
use crate::model::action::ActionCall;
use crate::model::names::{LogTime, RegionName, ServiceName, StepName};
use crate::model::step::{InOutage, Promotion, StepPhase, Work};
use crate::model::text::human_duration;
use crate::state::{ServiceState, State};
use crate::steps::preflight::PREFLIGHT;
use crate::steps::procedure::{Procedure, StepRun, StepStatus};
use crate::writer::alarms::{COMMIT_TTL, NoWrites};
use crate::writer::clearance::WriterObstacle;

/// For this long, a rule that holds a prepared switch may be the effect of an election.
pub(super) const ELECTION_DOUBT: Duration = Duration::from_secs(10);
/// How long a watchdog may take to confirm a switch, beside the time of its promises.
pub(super) const WATCHDOG_PATIENCE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NextMove {
    /// The leader logs the start, runs the action, and logs the end.
    Run(StepName, Box<ActionCall>),
    /// The leader runs these checks, and logs their answers.
    Check(Vec<(StepName, ActionCall)>),
    /// The state needs only an entry for it.
    Proceed(Advance),
    /// It goes on by itself.
    Wait(StepWait),
    /// It needs a person, so an alarm is on.
    Hold(StepHold),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advance {
    Release,
    BeginLeaseWait,
    /// Ends the current step without an action.
    EndStep(StepStatus, Box<Sentence>),
    TakeEffect,
    /// The new primary has taken a write.
    AcceptCommit,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StepWait {
    #[error("the outage must last {} longer; `quoratectl switch approve {service}` goes on now", human_duration(*.left))]
    LongerOutage {
        service: ServiceName,
        left: Duration,
    },
    #[error("it waits for rule `{}`: {}", .0.rule, .0.detail)]
    Rule(Box<RuleResult>),
    #[error("the old lease ends in {}", human_duration(*.0))]
    Lease(Duration),
    #[error("the last steps wait until DNS answers")]
    Delivery,
    #[error("it waits to hear from the watchdog of {0}")]
    Sign(RegionName),
    #[error("the promotion waits, because {0}")]
    Watchdog(WriterObstacle),
    #[error("it waits for a test commit in {0}")]
    Commit(RegionName),
}

/// Its words have no running time, except those of a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StepHold {
    #[error(
        "the switch to {to} waits for approval: `quoratectl switch approve {service}`, or `quoratectl switch abort {service}`"
    )]
    Approval {
        service: ServiceName,
        to: RegionName,
    },
    #[error(
        "rule `{}` holds the switch to {to}: {}; {}",
        .result.rule,
        .result.detail,
        way_on(.service, .to, .result.rule, .successor.as_ref())
    )]
    Rule {
        service: ServiceName,
        to: RegionName,
        result: Box<RuleResult>,
        /// Where the switch leads that will replace this one if nothing changes.
        successor: Option<RegionName>,
    },
    #[error(
        "step `{step}` has failed: {why}; `quoratectl switch retry {service}` runs it again, and `quoratectl switch skip {service} {step} --reason …` goes on without it"
    )]
    Failed {
        service: ServiceName,
        step: StepName,
        why: String,
    },
    #[error(
        "nothing is fenced yet, because {why}; the switch goes on once that is mended, and `quoratectl switch abort {service}` calls it off"
    )]
    BeforeFence {
        service: ServiceName,
        why: WriterObstacle,
    },
    #[error(
        "nothing is fenced, because the check of step `{step}` fails: {why}; `quoratectl switch retry {service}` checks again, `quoratectl switch abort {service}` calls the switch off, and `quoratectl switch skip {service} {PREFLIGHT} --reason …` takes the risk"
    )]
    Check {
        service: ServiceName,
        step: StepName,
        why: String,
    },
    #[error(
        "the promotion waits, because {why}; if you are sure that {from} takes no writes, `quoratectl switch skip {service} {step} --reason …` goes on"
    )]
    BeforePromotion {
        service: ServiceName,
        step: StepName,
        from: RegionName,
        why: WriterObstacle,
    },
    #[error("traffic has moved, but {why}; see `quoratectl watchdog list {service}`")]
    NoCommit { service: ServiceName, why: NoWrites },
}

impl StepHold {
    /// Whether another switch will replace the held one if nothing changes.
    pub(crate) fn has_successor(&self) -> bool {
        matches!(self, Self::Rule { successor, .. } if successor.is_some())
    }
}

/// Nobody should override a rule while a switch that needs no override is coming.
fn way_on(
    service: &ServiceName,
    to: &RegionName,
    rule: Rule,
    successor: Option<&RegionName>,
) -> String {
    match successor {
        Some(region) => format!("if that lasts, a new switch to {region} replaces it"),
        None => {
            format!("to go on, `quoratectl switch start {service} --to {to} --override {rule}`")
        }
    }
}

impl NextMove {
    /// For people.
    pub fn describe(&self) -> String {
        match self {
            Self::Run(step, call) => format!("step `{step}` runs, in the phase {}", call.phase),
            Self::Check(_) => "the steps are checked before the fence".to_owned(),
            Self::Proceed(_) => "it is about to go on".to_owned(),
            Self::Wait(wait) => wait.to_string(),
            Self::Hold(hold) => hold.to_string(),
        }
    }

    fn end_step(status: StepStatus, why: Sentence) -> Self {
        Self::Proceed(Advance::EndStep(status, Box::new(why)))
    }
}

impl ServiceState {
    /// When `promote_after` is over, if it applies to this automatic switch.
    pub(super) fn end_of_promotion_delay(
        &self,
        switch: &Switch,
        procedure: &Procedure,
    ) -> Option<LogTime> {
        let Promotion::Automatic { after } = self.config().policy.promotion else {
            return None;
        };
        let since = self
            .down_since(&procedure.from)
            .unwrap_or(switch.authorised.at);
        (!procedure.is_planned && procedure.approval.is_none()).then(|| since.after(after))
    }
}

impl State {
    /// `None` if no step is left.
    pub fn next_move(&self, service: &ServiceState) -> Option<NextMove> {
        let procedure = service.procedure()?;
        let current = procedure.current();
        let is_past = |phase| current.is_none_or(|run| run.step.phase > phase);

        if let Some(pending) = service.pending() {
            if procedure.released.is_none() && is_past(StepPhase::Prepare) {
                let obstacle = self
                    .missing_consent(service, pending, procedure)
                    .or_else(|| self.outdated_rule(service, pending, procedure))
                    .or_else(|| self.move_before_fence(service, &pending.cause, procedure));
                return Some(obstacle.unwrap_or(NextMove::Proceed(Advance::Release)));
            }
            if is_past(StepPhase::Promote) {
                return Some(NextMove::Proceed(Advance::TakeEffect));
            }
        }
        match current {
            Some(run) => Some(self.move_of_step(service, procedure, run)),
            None => procedure
                .awaits_commit
                .then(|| self.move_of_commit(service, procedure)),
        }
    }

    fn move_of_commit(&self, service: &ServiceState, procedure: &Procedure) -> NextMove {
        let roster = &service.roster;
        if roster.has_committed_since(procedure.epoch) || !roster.covers(&procedure.to) {
            return NextMove::Proceed(Advance::AcceptCommit);
        }
        let has_had_lease = service
            .lease_wait(LeaseKind::Writer, self.log_time.before(COMMIT_TTL))
            .is_zero();
        if has_had_lease {
            NextMove::Hold(StepHold::NoCommit {
                service: service.config().name.clone(),
                why: self.why_no_commit(service),
            })
        } else {
            NextMove::Wait(StepWait::Commit(procedure.to.clone()))
        }
    }

    /// Why the steps need a person.
    pub fn step_hold(&self, service: &ServiceState) -> Option<StepHold> {
        match self.next_move(service)? {
            NextMove::Hold(hold) => Some(hold),
            NextMove::Run(..) | NextMove::Check(_) | NextMove::Proceed(_) | NextMove::Wait(_) => {
                None
            }
        }
    }

    /// What the policy wants before a step that cannot be undone.
    fn missing_consent(
        &self,
        service: &ServiceState,
        switch: &Switch,
        procedure: &Procedure,
    ) -> Option<NextMove> {
        if !procedure.moves_writer()
            || procedure.approval.is_some()
            || matches!(switch.cause, Cause::Abort { .. })
        {
            return None;
        }
        let name = service.config().name.clone();
        let is_persons = switch.cause.powers().author == Author::Person;
        match service.config().policy.promotion {
            Promotion::Ask | Promotion::Automatic { .. } if is_persons => None,
            Promotion::Ask | Promotion::AlwaysAsk => Some(NextMove::Hold(StepHold::Approval {
                service: name,
                to: switch.to.clone(),
            })),
            Promotion::Automatic { .. } => {
                let end = service.end_of_promotion_delay(switch, procedure)?;
                let left = end.since(self.log_time);
                (!left.is_zero()).then_some(NextMove::Wait(StepWait::LongerOutage {
                    service: name,
                    left,
                }))
            }
        }
    }

    /// The rules that do not permit a pending switch now.
    pub(super) fn objections(
        &self,
        service: &ServiceState,
        switch: &Switch,
    ) -> impl Iterator<Item = RuleResult> {
        let results = self.check_rules(&service.next_intent(&switch.to, switch.cause.clone()));
        // `steady` would count this very switch.
        results
            .into_iter()
            .filter(|result| !result.permits() && result.rule != Rule::Steady)
    }

    /// Preparing and approving may take hours, so verdicts and gates must still allow the switch.
    fn outdated_rule(
        &self,
        service: &ServiceState,
        switch: &Switch,
        procedure: &Procedure,
    ) -> Option<NextMove> {
        let result = Box::new(self.objections(service, switch).next()?);
        let ready_since = procedure.last_progress(switch.authorised.at);
        let is_about_reports = result.outcome == RuleOutcome::Unknown
            || matches!(
                result.rule,
                Rule::ActiveDown | Rule::ActiveDegraded | Rule::CandidateUp | Rule::CandidateClean
            );
        Some(
            if is_about_reports && self.log_time.since(ready_since) < ELECTION_DOUBT {
                NextMove::Wait(StepWait::Rule(result))
            } else {
                NextMove::Hold(StepHold::Rule {
                    service: service.config().name.clone(),
                    to: switch.to.clone(),
                    result,
                    successor: self.alternative(service, |_| true).map(|intent| intent.to),
                })
            },
        )
    }

    fn move_of_step(
        &self,
        service: &ServiceState,
        procedure: &Procedure,
        run: &StepRun,
    ) -> NextMove {
        let step = &run.step;
        if run.status == StepStatus::Failed {
            return NextMove::Hold(StepHold::Failed {
                service: service.config().name.clone(),
                step: step.name.clone(),
                why: run
                    .detail
                    .as_ref()
                    .map(ToString::to_string)
                    .unwrap_or_default(),
            });
        }
        if !procedure.is_planned && step.in_outage == InOutage::Skip {
            return NextMove::end_step(StepStatus::Skipped, Sentence::SkippedInOutage);
        }
        if step.phase == StepPhase::After && run.attempts == 0 && service.is_moving(self.log_time) {
            return NextMove::Wait(StepWait::Delivery);
        }

        match &step.work {
            Work::LeaseWait { .. } if run.status == StepStatus::Waiting => {
                NextMove::Proceed(Advance::BeginLeaseWait)
            }
            Work::LeaseWait { unless } => {
                match self.move_of_lease_wait(service, procedure, unless.as_ref()) {
                    done @ NextMove::Proceed(Advance::EndStep(StepStatus::Done, _)) => self
                        .wait_for_watchdogs(service, procedure, &step.name)
                        .unwrap_or(done),
                    other => other,
                }
            }
            Work::Action { action, timeout } => {
                let call = ActionCall {
                    action: action.clone(),
                    is_run: true,
                    service: service.config().name.clone(),
                    phase: step.phase.word(),
                    step: step.name.to_string(),
                    from: procedure.from.clone(),
                    to: procedure.to.clone(),
                    epoch: procedure.epoch,
                    cause: procedure.cause.clone(),
                    is_planned: procedure.is_planned,
                    timeout: *timeout,
                };
                NextMove::Run(step.name.clone(), Box::new(call))
            }
        }
    }

    /// Promises and a pause outlast the lease. No step spares this wait.
    fn wait_for_watchdogs(
        &self,
        service: &ServiceState,
        procedure: &Procedure,
        step: &StepName,
    ) -> Option<NextMove> {
        let why = service.obstacle_to_promotion(&procedure.from, &procedure.to, procedure.epoch)?;
        let released = procedure.released.map_or(self.log_time, |stamp| stamp.at);
        let patience = with_margin(service.longest_lease(released)) + WATCHDOG_PATIENCE;
        Some(if self.log_time.since(released) < patience {
            NextMove::Wait(StepWait::Watchdog(why))
        } else {
            NextMove::Hold(StepHold::BeforePromotion {
                service: service.config().name.clone(),
                step: step.clone(),
                from: procedure.from.clone(),
                why,
            })
        })
    }

    fn move_of_lease_wait(
        &self,
        service: &ServiceState,
        procedure: &Procedure,
        unless: Option<&StepName>,
    ) -> NextMove {
        let from = &procedure.from;
        let fence = unless.filter(|fence| procedure.has_done(fence));
        // The fence says nothing about the leases of a third region.
        if let Some(fence) = fence
            && service
                .leases
                .writer()
                .is_some_and(|it| it.waits_only_for(from))
        {
            return NextMove::end_step(StepStatus::Done, Sentence::SparedBy(fence.clone()));
        }
        let released = procedure.released.map_or(self.log_time, |stamp| stamp.at);
        if fence.is_none() && !service.had_watchdog(from, released) {
            return NextMove::end_step(StepStatus::Failed, Sentence::NoWatchdog(from.clone()));
        }
        match service.lease_wait(LeaseKind::Writer, self.log_time) {
            Duration::ZERO => NextMove::end_step(StepStatus::Done, Sentence::LeaseEnded),
            left => NextMove::Wait(StepWait::Lease(left)),
        }
    }
}
