//! How the leader's reports and people's interventions move the steps on.

use crate::decision::rules::RuleOutcome;
use crate::decision::sentence::Sentence;
use crate::model::action::ActionAnswer;
use crate::model::names::{Epoch, ServiceName, StepName};
use crate::model::stamp::Stamp;
use crate::model::step::StepPhase;
use crate::state::command::Response;
use crate::state::refusal::Refusal;
use crate::state::{ServiceState, State};
use crate::steps::intervention::{Intervention, StepRefusal};
use crate::steps::next::{Advance, NextMove, StepHold};
use crate::steps::pending::Writer;
use crate::steps::preflight::{PREFLIGHT, Preflight};
use crate::steps::procedure::{Approval, Procedure, StepReport, StepRun, StepStatus};

impl State {
    pub(crate) fn take_step_report(
        &mut self,
        stamp: Stamp,
        name: &ServiceName,
        epoch: Epoch,
        report: &StepReport,
    ) -> Result<Response, Refusal> {
        let service = self.known_service(name)?;
        if service
            .procedure()
            .is_none_or(|procedure| procedure.epoch != epoch)
        {
            return Err(Refusal::NotOpen(epoch));
        }
        match (report, self.next_move(service)) {
            (StepReport::Proceed, _) => {}
            (StepReport::Started(step), Some(NextMove::Run(due, _))) if *step == due => {
                self.note_promotion(stamp, name)?;
                self.service_mut(name)?.current_step()?.start(stamp);
            }
            (
                StepReport::Ended {
                    step,
                    attempt,
                    answer,
                },
                Some(NextMove::Run(due, _)),
            ) if *step == due => {
                self.service_mut(name)?
                    .take_answer(stamp, *attempt, answer)?;
            }
            (StepReport::Checked(answers), Some(NextMove::Check(_))) => {
                self.service_mut(name)?.current_procedure()?.preflight =
                    Some(Preflight::of(stamp, answers));
                self.service_mut(name)?.roster.ask_for_confirmation(stamp);
            }
            (StepReport::Started(_) | StepReport::Ended { .. } | StepReport::Checked(_), _) => {
                return Err(Refusal::NotDue);
            }
        }
        self.advance_steps(stamp, name)?;
        Ok(Response::Done)
    }

    /// `epoch` names the switch that the person has seen, so that no approval passes to a later one.
    pub(crate) fn intervene(
        &mut self,
        stamp: Stamp,
        name: &ServiceName,
        epoch: Epoch,
        intervention: &Intervention,
        by: &str,
        reason: &str,
    ) -> Result<Response, Refusal> {
        let is_held_before_fence = matches!(
            self.step_hold(self.known_service(name)?),
            Some(StepHold::Check { .. } | StepHold::BeforeFence { .. })
        );
        let service = self.service_mut(name)?;
        let newest = service.newest_epoch();
        let procedure = service.current_procedure()?;
        if epoch != newest && epoch != procedure.epoch {
            return Err(Refusal::Epoch {
                expected: epoch,
                current: newest,
            });
        }
        match intervention {
            Intervention::Approve
                if procedure.approval.is_some() || procedure.released.is_some() =>
            {
                return Ok(Response::Unchanged);
            }
            Intervention::Approve => {
                procedure.approval = Some(Approval {
                    by: by.to_owned(),
                    at: stamp,
                })
            }
            Intervention::Retry if is_held_before_fence => procedure.preflight = None,
            Intervention::Skip(step) if is_held_before_fence && step.as_str() == PREFLIGHT => {
                procedure.preflight = Some(Preflight::Skipped {
                    by: by.to_owned(),
                    reason: reason.to_owned(),
                });
            }
            Intervention::Retry => service.retry_step()?,
            Intervention::Skip(step) => service.skip_step(
                stamp,
                step,
                Sentence::SkippedBy {
                    by: by.to_owned(),
                    reason: reason.to_owned(),
                },
            )?,
        }
        self.advance_steps(stamp, name)?;
        Ok(Response::Done)
    }

    /// Goes on until something must run or be waited for.
    pub(crate) fn advance_steps(
        &mut self,
        stamp: Stamp,
        name: &ServiceName,
    ) -> Result<(), Refusal> {
        while let Some(NextMove::Proceed(advance)) = self.next_move(self.known_service(name)?) {
            let service = self.service_mut(name)?;
            match advance {
                Advance::Release => service.release(stamp)?,
                Advance::BeginLeaseWait => service.current_step()?.start(stamp),
                Advance::EndStep(status, why) => service.current_step()?.end(stamp, status, *why),
                Advance::AcceptCommit => service.current_procedure()?.awaits_commit = false,
                Advance::TakeEffect => {
                    self.note_promotion(stamp, name)?;
                    self.choose_servers_again(name)?;
                    self.service_mut(name)?.put_into_effect(stamp)?;
                    // A verdict ignores the addresses that are left out.
                    self.refresh_verdicts_of(name..=name);
                }
            }
        }
        // The last step may be all that the open switch lacked.
        self.service_mut(name)?.advance_switch(stamp);
        Ok(())
    }

    /// A pending decision fixes only the primary.
    pub(crate) fn choose_servers_again(&mut self, name: &ServiceName) -> Result<(), Refusal> {
        let service = self.known_service(name)?;
        let Some(switch) = service.pending().filter(|_| self.places_targets()) else {
            return Ok(());
        };
        let placement = self.with_servers(service, switch.placement());
        if let Some(pending) = self.service_mut(name)?.decisions.pending_mut() {
            pending.switch.dropped = placement.dropped;
            pending.switch.awaits_failover = placement.awaits_failover;
        }
        Ok(())
    }

    /// Once the fence phase is over, the new region counts as the writer: nobody knows whether a promotion that fails has happened.
    fn note_promotion(&mut self, stamp: Stamp, name: &ServiceName) -> Result<(), Refusal> {
        let service = self.known_service(name)?;
        let Some(procedure) = service.procedure() else {
            return Ok(());
        };
        let is_past_fence = procedure
            .current()
            .is_none_or(|run| run.step.phase > StepPhase::Fence);
        if !service.is_fenced() || !is_past_fence || service.writer() == Some(&procedure.to) {
            return Ok(());
        }
        let loss = self.loss_at_promotion(service, procedure, stamp);
        let service = self.service_mut(name)?;
        service.readings.forget_gates();
        if let Some(pending) = service.decisions.pending_mut() {
            pending.switch.evidence.to_mut().lost_writes = loss;
            pending.writer = Writer::Promoted(pending.switch.to.clone());
        }
        Ok(())
    }
}

impl ServiceState {
    fn current_procedure(&mut self) -> Result<&mut Procedure, Refusal> {
        let none = StepRefusal::NoSteps(self.config().name.clone());
        self.decisions.procedure_mut().ok_or(none.into())
    }

    fn current_step(&mut self) -> Result<&mut StepRun, Refusal> {
        let none = StepRefusal::NoSteps(self.config().name.clone());
        self.current_procedure()?.current_mut().ok_or(none.into())
    }

    fn release(&mut self, stamp: Stamp) -> Result<(), Refusal> {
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

    fn put_into_effect(&mut self, stamp: Stamp) -> Result<(), Refusal> {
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

    fn take_answer(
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

    fn retry_step(&mut self) -> Result<(), Refusal> {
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

    fn skip_step(&mut self, stamp: Stamp, step: &StepName, why: Sentence) -> Result<(), Refusal> {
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
