//! How the leader's reports and people's interventions move the steps on.

use crate::decision::intervention::Intervention;
use crate::decision::pending::Writer;
use crate::decision::preflight::{PREFLIGHT, Preflight};
use crate::decision::procedure::{Approval, StepReport};
use crate::decision::sentence::Sentence;
use crate::log::command::Response;
use crate::log::refusal::Refusal;
use crate::model::names::{Epoch, ServiceName};
use crate::model::stamp::Stamp;
use crate::model::step::StepPhase;
use crate::plan::steps::moves::{Advance, NextMove, StepHold};
use crate::state::State;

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
        match (report, self.sequencer(service).next_move()) {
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
            self.sequencer(self.known_service(name)?).step_hold(),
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
        while let Some(NextMove::Proceed(advance)) =
            self.sequencer(self.known_service(name)?).next_move()
        {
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
        let Some(switch) = service
            .pending()
            .filter(|_| self.version.number.places_targets())
        else {
            return Ok(());
        };
        let placement = self.placer(service).with_servers(switch.placement());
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
        let loss = self.gates(service).loss_at_promotion(procedure, stamp);
        let service = self.service_mut(name)?;
        service.readings.forget_gates();
        if let Some(pending) = service.decisions.pending_mut() {
            pending.switch.evidence.to_mut().lost_writes = loss;
            pending.writer = Writer::Promoted(pending.switch.to.clone());
        }
        Ok(())
    }
}
