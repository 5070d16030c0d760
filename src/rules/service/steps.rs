//! Which steps a decision gets, and that no decision goes round them.

use crate::decision::cause::Cause;
use crate::decision::intervention::StepRefusal;
use crate::decision::procedure::{Procedure, StepRun};
use crate::decision::switch::{Intent, Switch};
use crate::log::refusal::Refusal;
use crate::model::names::RegionName;
use crate::model::step::StepPhase;
use crate::service::parts::history::HISTORY;
use crate::service::state::ServiceState;

impl ServiceState {
    /// The pending switch and those that it follows since the one in effect, the newest first.
    pub(crate) fn switches_without_effect(&self) -> impl Iterator<Item = &Switch> {
        self.switches()
            .take_while(|switch| switch.epoch > self.epoch())
    }

    /// The newest switch to this region since the one in effect.
    pub(crate) fn interrupted_switch_to(&self, region: &RegionName) -> Option<&Switch> {
        self.switches_without_effect()
            .find(|switch| switch.to == *region)
    }

    /// Whether it is too late to abort what is under way.
    pub(crate) fn is_past_promotion(&self) -> bool {
        if self.pending().is_some() {
            return self.promoted().is_some();
        }
        self.procedure().is_some_and(Procedure::moves_writer)
            || self.config().promotes() && self.delivery.origin().is_some()
    }

    /// Whether a switch would run none of the service's steps, because it has no region to leave.
    pub fn would_skip_steps(&self) -> bool {
        self.config().has_steps() && self.primary().is_none()
    }

    /// `None` if the decision takes effect at once, and nothing follows it.
    pub fn procedure_for(&self, intent: &Intent) -> Option<Procedure> {
        if !self.config().has_steps() || self.is_only_observed() || intent.cause == Cause::Withdraw
        {
            return None;
        }
        let to = &intent.to;
        let writer = self.writer()?;
        let interrupted = if self.is_fenced() {
            self.procedure()
        } else {
            None
        };
        let repeated = self
            .interrupted_switch_to(to)
            .and_then(|it| it.procedure.as_deref());
        let from = match (interrupted, repeated) {
            _ if writer != to => writer,
            (Some(_), Some(repeated)) => &repeated.from,
            (Some(interrupted), None) => &interrupted.to,
            (None, _) => return None,
        };

        // A primary that was only fenced has all the data, and still has the traffic.
        let only_lifts_fence = writer == to && self.promoted().is_none();
        let steps = self
            .config()
            .steps
            .iter()
            .filter(|step| !only_lifts_fence || step.phase == StepPhase::Promote);
        // A region may look down only because it was fenced. That must not excuse the steps that keep its data.
        let was_planned = interrupted.is_some_and(|it| it.is_planned && it.from == *from);
        let looks_healthy = was_planned || self.is_live(from) && intent.cause != Cause::Degraded;
        Some(Procedure {
            epoch: intent.epoch,
            cause: intent.cause.word().to_owned(),
            from: from.clone(),
            to: to.clone(),
            is_planned: looks_healthy && !intent.cause.declares_outage(),
            steps: steps.map(StepRun::new).collect(),
            approval: None,
            released: None,
            took_effect: None,
            answered: None,
            preflight: None,
            awaits_commit: false,
        })
    }

    /// Makes a switch with steps the newest decision.
    pub(crate) fn begin_steps(&mut self, switch: Switch) {
        let writer = self.decisions.replace_pending(switch.authorised);
        // The history is in the order of the epochs, so the replaced switches wait for the open one.
        if self.open().is_none() || self.decisions.replaced().len() >= HISTORY {
            self.supersede(switch.authorised);
        }
        self.keep_file(switch.evidence.file());
        self.decisions.begin_steps(switch, writer);
    }

    /// Lets a decision that keeps the primary finish the steps of the open switch, which it is about to supersede.
    pub(crate) fn hand_on_steps(&self, switch: &mut Switch) {
        let open = self.open().and_then(|it| it.procedure.as_deref());
        let Some(left) = open.filter(|it| !it.is_finished() && it.to == switch.to) else {
            return;
        };
        match &mut switch.procedure {
            None => {
                switch.procedure = Some(Box::new(Procedure {
                    answered: None,
                    ..left.clone()
                }));
            }
            // It has only lifted a fence. The steps that are left are still about the region that had the traffic before.
            Some(own) if own.current().is_none() && left.current().is_some() => {
                let unfinished = left
                    .steps
                    .iter()
                    .filter(|run| !run.is_over(left.is_planned));
                own.steps
                    .extend(unfinished.map(|run| StepRun::new(&run.step)));
                own.from = left.from.clone();
                own.is_planned = left.is_planned;
            }
            Some(_) => {}
        }
    }

    /// The pending decision, unless the leader would make it again by itself.
    pub(crate) fn request_to_repeat(&self) -> Option<Intent> {
        let Switch { to, cause, .. } = self.pending()?;
        let recurs = cause.is_automatic() || cause.departure().is_some();
        (!recurs).then(|| self.next_intent(to, cause.clone()))
    }

    pub(crate) fn refuse_while_pending(&self) -> Refusal {
        StepRefusal::Pending {
            service: self.config().name.clone(),
            epoch: self.newest_epoch(),
        }
        .into()
    }
}
