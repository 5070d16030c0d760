//! How one step starts, ends, is retried or is skipped.

use crate::decision::intervention::StepRefusal;
use crate::decision::pending::Writer;
use crate::decision::procedure::{Procedure, StepRun, StepStatus};
use crate::decision::sentence::Sentence;
use crate::log::refusal::Refusal;
use crate::model::action::{ActionAnswer, RuleOutcome};
use crate::model::names::StepName;
use crate::model::stamp::Stamp;
use crate::service::state::ServiceState;

impl ServiceState {
    pub(crate) fn current_procedure(&mut self) -> Result<&mut Procedure, Refusal> {
        let none = StepRefusal::NoSteps(self.config().name.clone());
        self.decisions.procedure_mut().ok_or(none.into())
    }

    pub(crate) fn current_step(&mut self) -> Result<&mut StepRun, Refusal> {
        let none = StepRefusal::NoSteps(self.config().name.clone());
        self.current_procedure()?.current_mut().ok_or(none.into())
    }

    pub(crate) fn release(&mut self, stamp: Stamp) -> Result<(), Refusal> {
        // A person's switch is not withdrawn when the old region returns. Then it can keep that region's data after all.
        let is_manual = self
            .pending()
            .is_some_and(|it| it.cause.is_chosen_by_person() && !it.cause.declares_outage());
        let has_returned = is_manual
            && self
                .procedure()
                .is_some_and(|it| !it.is_planned && self.is_live(&it.from));
        let procedure = self.current_procedure()?;
        if has_returned {
            procedure.become_planned();
            return Ok(());
        }

        procedure.released = Some(stamp);
        if !procedure.moves_writer() {
            return Ok(());
        }
        self.roster.depose_writer(stamp, self.newest_epoch());
        if self.leaves_open_successor() {
            self.leases.repeat_writers_wait();
        }
        if let Some(pending) = self.decisions.pending_mut()
            && pending.writer == Writer::Untouched
        {
            pending.writer = Writer::Fenced;
            self.suspend_leases(stamp.at);
        }
        Ok(())
    }

    /// Whether the pending switch leaves a region whose promotion has begun behind an open port. That stays open for one lease.
    fn leaves_open_successor(&self) -> bool {
        let (Some(promoted), Some(pending)) = (self.promoted(), self.pending()) else {
            return false;
        };
        *promoted != pending.to
            && self
                .roster
                .members_of(promoted)
                .any(|member| member.report.guards_port)
    }

    pub(crate) fn put_into_effect(&mut self, stamp: Stamp) -> Result<(), Refusal> {
        let can_prove_commit = self
            .pending()
            .is_some_and(|switch| self.roster.covers(&switch.to));
        let procedure = self.current_procedure()?;
        procedure.awaits_commit = can_prove_commit && procedure.moves_writer();
        procedure.took_effect = Some(stamp);
        // The old writer has stopped: by its lease, by a fence, or on a person's word. Until now another switch could have lifted
        // that fence, and the old lease would have counted again.
        if procedure
            .steps
            .iter()
            .any(|run| run.step.action().is_none())
        {
            self.leases.end_writers_wait(stamp.at);
        }
        if let Some(switch) = self.decisions.end_steps() {
            // Late writes and failbacks count from when traffic moves.
            self.recent.record(stamp.at, false);
            self.decide(switch, stamp);
        }
        Ok(())
    }

    pub(crate) fn take_answer(
        &mut self,
        stamp: Stamp,
        attempt: u32,
        answer: &ActionAnswer,
    ) -> Result<(), Refusal> {
        let run = self.current_step()?;
        if run.status != StepStatus::Running || run.attempts != attempt {
            return Err(Refusal::NotDue);
        }
        let status = if answer.outcome == RuleOutcome::Pass {
            StepStatus::Done
        } else {
            StepStatus::Failed
        };
        run.lag = answer.lag;
        run.end(stamp, status, answer.bounded_detail().into());
        Ok(())
    }

    pub(crate) fn retry_step(&mut self) -> Result<(), Refusal> {
        let failed = self
            .procedure()
            .and_then(Procedure::current)
            .filter(|run| run.status == StepStatus::Failed);
        let old = &failed
            .ok_or_else(|| StepRefusal::NotFailed(self.config().name.clone()))?
            .step;
        let step = self
            .config()
            .steps
            .iter()
            .find(|new| new.name == old.name && new.phase == old.phase)
            .unwrap_or(old)
            .clone();
        let run = self.current_step()?;
        *run = StepRun {
            attempts: run.attempts,
            started: run.started,
            ..StepRun::new(&step)
        };
        Ok(())
    }

    pub(crate) fn skip_step(
        &mut self,
        stamp: Stamp,
        step: &StepName,
        why: Sentence,
    ) -> Result<(), Refusal> {
        let run = self.current_step()?;
        if run.step.name != *step || run.attempts == 0 {
            return Err(StepRefusal::NotCurrent {
                service: self.config().name.clone(),
                step: step.clone(),
            }
            .into());
        }
        run.end(stamp, StepStatus::Skipped, why);
        Ok(())
    }
}
