//! Invariants 1, 17, 18 and 20 to 22 for one service, in the model and in the simulation.
//!
//! It keeps its own account of the entries that the log has accepted, and never reads how far the state thinks the steps are.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::rules::{
    Action, ActionCall, Cause, InOutage, Intent, Intervention, LEASE, LeaseKind, NoLease,
    Promotion, RegionName, Response, Rule, RuleOutcome, ServiceState, Step, StepName, StepPhase,
    StepReport, millis,
};
use quorate::telling::ClusterState;

use super::databases::Databases;

/// `Err` begins with the number of the invariant.
pub type Judgement = Result<(), &'static str>;

pub fn require(holds: bool, otherwise: &'static str) -> Judgement {
    if holds { Ok(()) } else { Err(otherwise) }
}

/// The actions that one switch must run. The databases judge the wait for the lease.
#[derive(Debug, Clone, Hash)]
struct Duty {
    epoch: u64,
    from: RegionName,
    to: RegionName,
    is_outage: bool,
    has_consent: bool,
    /// Those that are not behind the switch, by their place in the file.
    left: BTreeSet<usize>,
}

#[derive(Debug, Clone, Hash)]
pub struct Judge {
    newest_epoch: u64,
    /// Where traffic may be.
    primary: RegionName,
    /// The region whose promotion began last.
    writer: RegionName,
    /// Whether a fence phase has begun since a decision last took effect.
    is_fenced: bool,
    /// The same for a promotion.
    has_promoted: bool,
    pending: Option<Duty>,
    in_effect: Option<Duty>,
    /// The regions whose gate has passed since the writer is the writer.
    replicas: BTreeSet<RegionName>,
    /// The writer before, and how much of its writes the evidence gives up.
    stated_loss: Option<(RegionName, Duration)>,
    /// A person has skipped the wait for the lease, and vouches for the time until then.
    excused_until: u64,
}

fn place(service: &ServiceState, step: &str) -> usize {
    let mut steps = service.config().steps.iter();
    steps
        .position(|it| it.name.as_str() == step)
        .expect("a step of the file")
}

impl Judge {
    /// For a service at rest.
    pub fn new(service: &ServiceState) -> Self {
        let primary = service.primary().expect("it is adopted");
        Self {
            newest_epoch: service.epoch().0,
            primary: primary.clone(),
            writer: primary.clone(),
            is_fenced: false,
            has_promoted: false,
            pending: None,
            in_effect: None,
            replicas: BTreeSet::new(),
            stated_loss: None,
            excused_until: 0,
        }
    }

    /// Takes an entry that `state` has just applied, at the real time `now`.
    pub fn take_entry(
        &mut self,
        state: &ClusterState,
        action: &Action,
        response: &Response,
        now: u64,
    ) -> Judgement {
        let service = state.services().values().next().expect("a service");
        match action.inner() {
            _ if matches!(response, Response::Refused(_)) => {}
            Action::Authorise(intent) => self.take_decision(service, intent)?,
            Action::Step { report, .. } => self.take_report(service, report)?,
            Action::Intervene {
                intervention,
                epoch,
                ..
            } => match intervention {
                Intervention::Approve => {
                    if let Some(duty) = &mut self.pending {
                        duty.has_consent |= duty.epoch == epoch.0;
                    }
                }
                Intervention::Retry => {}
                Intervention::Skip(step) => self.take_skip(service, step, now)?,
            },
            Action::Gate { sample, .. }
                if sample.from == self.writer && sample.answer.outcome == RuleOutcome::Pass =>
            {
                self.replicas.insert(sample.to.clone());
            }
            _ => {}
        }

        let lease = service.grant_lease(LeaseKind::Jobs, &self.primary, state.log_time());
        if !self.is_fenced && matches!(lease, Err(NoLease::Suspended(_))) {
            self.begin_fence(state, service)?;
        }
        self.follow_traffic(service)
    }

    fn duty(&mut self) -> Result<&mut Duty, &'static str> {
        let duty = self.pending.as_mut().or(self.in_effect.as_mut());
        duty.ok_or("21: a step belongs to no switch")
    }

    fn take_decision(&mut self, service: &ServiceState, intent: &Intent) -> Judgement {
        self.newest_epoch += 1;
        require(
            intent.epoch.0 == self.newest_epoch,
            "1: an epoch does not follow the one before",
        )?;
        require(
            service.switches().is_sorted_by(|a, b| a.epoch > b.epoch),
            "1: the history is out of order",
        )?;

        let is_abort = matches!(intent.cause, Cause::Abort { .. });
        let is_persons = is_abort || matches!(intent.cause, Cause::Manual { .. });
        let changes_writer = intent.to != self.writer;
        require(
            is_persons || !self.is_fenced,
            "22: the cluster replaces a switch whose fence phase has begun",
        )?;
        if changes_writer {
            require(
                !is_abort && intent.cause != Cause::Withdraw,
                "22: a promotion is called off",
            )?;
            let is_let_in =
                self.replicas.contains(&intent.to) || intent.cause.overrides(Rule::GateAction);
            require(is_let_in, "22: a region is chosen without its gate")?;
        }

        let is_needed = |step: &Step| {
            let lifts_fence = self.is_fenced && step.phase == StepPhase::Promote;
            step.action().is_some() && (changes_writer || self.has_promoted || lifts_fence)
        };
        let steps = &service.config().steps;
        self.pending = Some(Duty {
            epoch: intent.epoch.0,
            from: self.writer.clone(),
            to: intent.to.clone(),
            // A switch that repeats a promotion has no data to keep.
            is_outage: !service.is_live(&self.writer)
                || !changes_writer
                || intent.cause.declares_outage(),
            has_consent: is_abort
                || is_persons && service.config().policy.promotion != Promotion::AlwaysAsk,
            left: (0..steps.len())
                .filter(|it| is_needed(&steps[*it]))
                .collect(),
        });
        Ok(())
    }

    fn begin_fence(&mut self, state: &ClusterState, service: &ServiceState) -> Judgement {
        self.is_fenced = true;
        let duty = self
            .pending
            .as_mut()
            .ok_or("18: the primary loses its lease without a switch")?;
        if let Promotion::Automatic { after } = service.config().policy.promotion {
            let down = service.down_since(&duty.from);
            duty.has_consent |= down.is_none_or(|since| state.log_time().since(since) >= after);
        }
        require(duty.has_consent, "21: the lease ends without consent")?;
        require(
            duty.is_past(service, StepPhase::Prepare),
            "21: the lease ends before all is prepared",
        )
    }

    fn take_report(&mut self, service: &ServiceState, report: &StepReport) -> Judgement {
        match report {
            StepReport::Proceed | StepReport::Checked(_) => Ok(()),
            StepReport::Started(step) => self.take_start(service, place(service, step.as_str())),
            StepReport::Ended { step, answer, .. } => {
                let place = place(service, step.as_str());
                let step = &service.config().steps[place];
                let duty = self.duty()?;
                let may_fail =
                    step.is_optional || duty.is_outage && step.in_outage == InOutage::Try;
                if answer.outcome == RuleOutcome::Pass || may_fail {
                    duty.left.remove(&place);
                }
                Ok(())
            }
        }
    }

    fn take_start(&mut self, service: &ServiceState, place: usize) -> Judgement {
        let phase = service.config().steps[place].phase;
        require(
            self.pending.is_some() == (phase <= StepPhase::Promote),
            "21: a step starts on the wrong side of the traffic",
        )?;
        let duty = self.duty()?.clone();
        require(
            duty.left.iter().all(|it| *it >= place),
            "21: a step starts before an earlier one is over",
        )?;
        require(
            !phase.moves_writer() || duty.has_consent && self.is_fenced,
            "21: the writer is moved without consent",
        )?;

        if phase == StepPhase::Promote && duty.to != self.writer {
            let loss = service.pending().and_then(|it| it.evidence.lost_writes());
            let loss = loss.ok_or("20: the evidence is silent about lost writes")?;
            self.stated_loss = loss.bound.map(|bound| (duty.from, bound));
            self.writer = duty.to;
            self.has_promoted = true;
            self.replicas.clear();
        }
        Ok(())
    }

    fn take_skip(&mut self, service: &ServiceState, step: &StepName, now: u64) -> Judgement {
        let place = place(service, step.as_str());
        if service.config().steps[place].action().is_none() {
            self.excused_until = now + millis(LEASE);
        }
        self.duty()?.left.remove(&place);
        Ok(())
    }

    fn follow_traffic(&mut self, service: &ServiceState) -> Judgement {
        if let Some(duty) = self.pending.take_if(|it| it.epoch == service.epoch().0) {
            require(
                duty.is_past(service, StepPhase::Promote),
                "21: traffic moves before a step is over",
            )?;
            self.primary = duty.to.clone();
            self.is_fenced = false;
            // Any other decision leaves the primary's last steps as necessary as they were.
            if std::mem::take(&mut self.has_promoted) {
                self.in_effect = Some(duty);
            }
        }
        require(
            service.primary() == Some(&self.primary),
            "22: traffic moves without a switch",
        )?;

        let is_finished =
            self.pending.is_none() && self.in_effect.as_ref().is_none_or(|it| it.left.is_empty());
        require(
            is_finished || service.serving().is_none(),
            "17: a switch counts as finished while a step is left",
        )
    }

    /// Judges a step that the present leader sends.
    pub fn check_call(&self, call: &ActionCall, in_dns: &RegionName) -> Judgement {
        let duty = self.pending.as_ref().or(self.in_effect.as_ref());
        let names_regions =
            duty.is_some_and(|it| it.to == call.to && (it.from == call.from || it.from == it.to));
        require(
            names_regions && call.from != call.to,
            "21: a step gets the wrong regions",
        )?;
        require(
            call.phase != "after" || *in_dns == call.to,
            "21: a last step runs before DNS answers",
        )
    }

    pub fn check_databases(&self, databases: &Databases) -> Judgement {
        require(
            databases.writers().len() <= 1 || databases.now < self.excused_until,
            "20: two regions accept writes",
        )?;
        require(
            databases.job_runners().len() <= 1,
            "18: two regions run jobs",
        )?;
        require(
            self.loss(databases)
                .is_none_or(|(real, stated)| real <= stated),
            "20: more is lost than the evidence says",
        )
    }

    /// The real and the stated loss of the last promotion, if its evidence has a bound.
    pub fn loss(&self, databases: &Databases) -> Option<(Duration, Duration)> {
        let (from, stated) = self.stated_loss.as_ref()?;
        Some((databases.loss(from, &self.writer), *stated))
    }
}

impl Duty {
    fn is_past(&self, service: &ServiceState, phase: StepPhase) -> bool {
        self.left
            .iter()
            .all(|it| service.config().steps[*it].phase > phase)
    }
}
