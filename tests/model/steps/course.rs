//! What can happen next: the one ordinary event, and all that may disturb it.

use quorate::core::{
    Action, LeaseKind, NextMove, RuleOutcome, StepHold, StepReport, StepWait, Topic, millis,
};

use super::judge::require;
use super::world::{Event, PAUSE, World};

/// A kind of event that a model allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// A region is cut off, or returns.
    Partition,
    Election,
    /// A step times out, and may still arrive.
    Failure,
    /// An entry commits long after its stamp, or after a copy of it.
    LateEntry,
    /// The leader does nothing for a while.
    Pause,
    /// `switch start` and `switch abort`.
    Command,
    /// Approve and skip.
    Intervention,
    Freeze,
    /// The file gets a shorter lease, or the long one again.
    LeaseLength,
    /// The other databases become replicas of the writer before its switch is over.
    EarlyRejoin,
}

impl World {
    /// What the leader does next, or else what a person does to bring the service to rest. `None` at rest.
    pub fn ordinary_event(&self) -> Result<Option<Event>, &'static str> {
        let app = self.app();
        if self.needs_reports {
            return Ok(Some(Event::Report));
        }
        if self.due_entry().is_some() {
            return Ok(Some(Event::Propose));
        }
        if self.running.is_some() {
            return Ok(Some(Event::RunStep));
        }
        if self.delivered.0 != app.epoch().0 {
            return Ok(Some(Event::Deliver));
        }

        let cut_off = self
            .regions
            .iter()
            .position(|it| self.databases.is_cut_off(it));
        Ok(match self.state.next_move(app) {
            Some(NextMove::Wait(StepWait::Lease(left) | StepWait::LongerOutage { left, .. })) => {
                Some(Event::Wait(millis(left)))
            }
            Some(NextMove::Hold(hold)) => {
                let alarm = Topic::Stuck(app.config().name.clone());
                require(
                    self.state.news().contains_key(&alarm),
                    "21: a switch is held without an alarm",
                )?;
                Some(self.remedy(&hold, cut_off))
            }
            Some(_) => Some(Event::Wait(PAUSE)),
            None => match millis(app.lease_wait(LeaseKind::Jobs, self.state.log_time())) {
                0 => cut_off.map(Event::Flip).or(self.rejoin()),
                left => Some(Event::Wait(left)),
            },
        })
    }

    /// The person skips no step but a catch-up that cannot succeed.
    fn remedy(&self, hold: &StepHold, cut_off: Option<usize>) -> Event {
        match (hold, cut_off) {
            (StepHold::Approval { .. }, _) => Event::Approve,
            (_, Some(region)) => Event::Flip(region),
            (StepHold::Rule { to, .. }, None) => {
                Event::Switch(self.regions.iter().position(|it| it == to).unwrap())
            }
            (StepHold::Failed { step, .. }, None)
                if step.as_str() == "catch-up" && self.last_outcome == RuleOutcome::Fail =>
            {
                Event::Skip
            }
            (_, None) => Event::Retry,
        }
    }

    fn rejoin(&self) -> Option<Event> {
        let strays = self.databases.strays(self.app().writer()?);
        (!strays.is_empty()).then_some(Event::Rejoin)
    }

    /// What the leader's loops propose now.
    pub fn due_entry(&self) -> Option<Action> {
        let app = self.app();
        if let Some(intent) = self
            .state
            .withdrawal(app)
            .or_else(|| self.state.due().pop())
        {
            return Some(Action::Authorise(intent));
        }
        if let Some((service, epoch)) = self.state.unbegun_lease_waits().pop() {
            return Some(Action::BeginLeaseWait { service, epoch });
        }
        if let Some((service, revision)) = self.state.shortened_leases().pop() {
            return Some(Action::LeaseShortened { service, revision });
        }
        let report = match self.state.next_move(app)? {
            NextMove::Run(step, _) if self.running.is_none() => StepReport::Started(step),
            NextMove::Proceed(_) => StepReport::Proceed,
            _ => return None,
        };
        Some(Action::Step {
            service: app.config().name.clone(),
            epoch: app.procedure()?.epoch,
            report,
        })
    }

    /// What an earlier trouble has left under way. It may arrive at any moment, or never.
    pub fn arrivals(&self) -> Vec<Event> {
        let calls = (0..self.late_calls.len()).map(Event::LateCall);
        calls
            .chain(self.late_entry.as_ref().map(|_| Event::LateEntry))
            .collect()
    }

    pub fn events_of(&self, trouble: Trouble) -> Vec<Event> {
        let regions = 0..self.regions.len();
        match trouble {
            Trouble::Partition => regions.map(Event::Flip).collect(),
            Trouble::Election => vec![Event::Elect],
            Trouble::Failure if self.running.is_some() => vec![Event::TimeOut],
            Trouble::LateEntry if self.running.is_some() || self.due_entry().is_some() => {
                vec![Event::SlowCommit, Event::Double]
            }
            Trouble::Pause => vec![Event::Wait(PAUSE)],
            Trouble::Command => regions.map(Event::Switch).chain([Event::Abort]).collect(),
            Trouble::Intervention if self.app().procedure().is_some() => {
                vec![Event::Approve, Event::Skip]
            }
            Trouble::Freeze => vec![Event::Freeze],
            Trouble::LeaseLength => vec![Event::ChangeLease],
            Trouble::EarlyRejoin => self.rejoin().into_iter().collect(),
            Trouble::Failure | Trouble::LateEntry | Trouble::Intervention => vec![],
        }
    }
}
