//! The last look before a healthy primary is fenced. Whatever fails after that leaves the service without a writer.

use std::time::Duration;

use crate::decision::cause::Cause;
use crate::model::action::ActionCall;
use crate::model::names::{RegionName, StepName};
use crate::model::step::Work;
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};
use crate::steps::next::{NextMove, StepHold, StepWait, WATCHDOG_PATIENCE};
use crate::steps::preflight::Preflight;
use crate::steps::procedure::{Procedure, StepRun};
use crate::writer::clearance::WriterObstacle;

/// For how long checks that have passed count. A watchdog counts as gone before that.
const PASS_TTL: Duration = Duration::from_secs(20);

impl State {
    /// What must happen before a switch that is ready in all else takes the lease away.
    pub(super) fn move_before_fence(
        &self,
        service: &ServiceState,
        cause: &Cause,
        procedure: &Procedure,
    ) -> Option<NextMove> {
        if !self.watches_writers() || !procedure.moves_writer() || service.is_fenced() {
            return None;
        }
        let hold = |why| {
            Some(NextMove::Hold(StepHold::BeforeFence {
                service: service.config().name.clone(),
                why,
            }))
        };
        if let Some(pause) = service.paused() {
            return hold(pause);
        }
        let has_users = procedure.is_planned || *cause == Cause::Degraded;
        if !has_users
            || matches!(procedure.preflight, Some(Preflight::Skipped { .. }))
            || Sabotage::NoPreflight.active()
        {
            return None;
        }
        if let Some(obstacle) = self.obstacle_of_watchdogs(service, procedure) {
            return hold(obstacle);
        }

        match &procedure.preflight {
            Some(Preflight::Failed { step, why }) => Some(NextMove::Hold(StepHold::Check {
                service: service.config().name.clone(),
                step: step.clone(),
                why: why.clone(),
            })),
            // A disk that is full or hangs would otherwise show only when the promotion waits for it.
            Some(Preflight::Passed { at, .. })
                if service.roster.lacks_confirmation(&procedure.to, *at) =>
            {
                if self.log_time.since(at.at) < WATCHDOG_PATIENCE {
                    Some(NextMove::Wait(StepWait::Sign(procedure.to.clone())))
                } else {
                    hold(WriterObstacle::Untested(procedure.to.clone()))
                }
            }
            Some(Preflight::Passed { at, .. })
                if at.term == self.position.term && self.log_time.since(at.at) < PASS_TTL =>
            {
                let waits =
                    service.uses_watchdogs(self.log_time) && service.awaits_sign_of(&procedure.to);
                waits.then(|| NextMove::Wait(StepWait::Sign(procedure.to.clone())))
            }
            _ => Some(NextMove::Check(service.checks_before_fence(procedure))),
        }
    }

    fn obstacle_of_watchdogs(
        &self,
        service: &ServiceState,
        procedure: &Procedure,
    ) -> Option<WriterObstacle> {
        let needs_old_watchdog = procedure
            .steps
            .iter()
            .any(|run| run.step.work == Work::LeaseWait { unless: None });
        if needs_old_watchdog && !service.had_watchdog(&procedure.from, self.log_time) {
            return Some(service.no_watchdog(&procedure.from));
        }
        service.obstacle_to_fence(&procedure.to, self.log_time)
    }
}

impl ServiceState {
    /// Whether a switch waits to hear from this region's watchdog. One that was logged seconds ago may be dead by now.
    pub(crate) fn awaits_sign_of(&self, region: &RegionName) -> bool {
        match self.procedure() {
            Some(Procedure {
                to,
                released: None,
                preflight: Some(Preflight::Passed { at, .. }),
                ..
            }) if to == region => self
                .readings
                .watchdogs()
                .get(region)
                .is_none_or(|seen| *seen < at.at),
            _ => false,
        }
    }

    fn checks_before_fence(&self, procedure: &Procedure) -> Vec<(StepName, ActionCall)> {
        let is_needed = |run: &&StepRun| {
            run.step.phase.moves_writer() && !run.step.may_fail(procedure.is_planned)
        };
        let check = |run: &StepRun| {
            let call = ActionCall {
                epoch: procedure.epoch,
                cause: procedure.cause.clone(),
                is_planned: procedure.is_planned,
                ..self.step_check(&run.step, &procedure.to)?
            };
            Some((run.step.name.clone(), call))
        };
        procedure
            .steps
            .iter()
            .filter(is_needed)
            .filter_map(check)
            .collect()
    }
}
