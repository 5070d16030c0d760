//! What can happen next: the one ordinary event, and all that may disturb it.

use quorate::rules::{
    Action, LeaseKind, NextMove, RuleOutcome, StepHold, StepReport, StepWait, Topic, millis,
};

use super::judge::require;
use super::watchdogs::{Ailment, Fence};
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
    /// `switch start --outage`.
    Declaration,
    /// An ailment of one watchdog begins or ends.
    Ailing,
    /// Of a watchdog, or of its machine.
    Restart,
    NodesLost,
    /// `watchdog pause` and `watchdog resume`.
    FencePause,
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
        if let Some(event) = self.event_of_watchdogs() {
            return Ok(Some(event));
        }

        Ok(match self.state.sequencer(app).next_move() {
            Some(NextMove::Wait(StepWait::Lease(left) | StepWait::LongerOutage { left, .. })) => {
                Some(Event::Wait(millis(left)))
            }
            Some(NextMove::Hold(hold)) => {
                let alarm = Topic::Stuck(app.config().name.clone());
                require(
                    self.state.news().contains_key(&alarm),
                    "21: a switch is held without an alarm",
                )?;
                Some(self.remedy(&hold))
            }
            Some(_) => Some(Event::Wait(PAUSE)),
            None => match millis(app.lease_wait(LeaseKind::Jobs, self.state.log_time())) {
                0 if !self.has_endured && !self.watchdogs.ailments.is_empty() => {
                    Some(Event::Endure)
                }
                0 => self
                    .repair()
                    .or(self.rejoin())
                    .or_else(|| self.is_recovering().then_some(Event::Wait(PAUSE))),
                left => Some(Event::Wait(left)),
            },
        })
    }

    /// Watchdogs are slower than the leader, so a switch comes as far as it can without them.
    pub fn event_of_watchdogs(&self) -> Option<Event> {
        let now = self.state.log_time();
        (0..self.watchdogs.hosts.len()).find_map(|region| {
            if self
                .watchdogs
                .is_behind(region, self.app(), now, &self.databases)
            {
                return Some(Event::Hear(region));
            }
            let report = self.watchdogs.report(region, &self.databases);
            let is_due = report.is_some_and(|report| self.app().should_log_report(&report, now));
            (is_due || self.watchdogs.can_store(region)).then_some(Event::Confirm(region))
        })
    }

    fn repair(&self) -> Option<Event> {
        let cut_off = self
            .regions
            .iter()
            .position(|region| self.databases.is_cut_off(region));
        let ailment = self.watchdogs.ailments.first();
        cut_off
            .map(Event::Flip)
            .or(ailment.map(|(region, ailment)| Event::Ail(*region, *ailment)))
            .or(self.app().paused().map(|_| Event::PauseFence))
    }

    /// The person skips no step but a catch-up that cannot succeed.
    fn remedy(&self, hold: &StepHold) -> Event {
        match (hold, self.repair()) {
            (StepHold::Approval { .. }, _) => Event::Approve,
            (_, Some(repair)) => repair,
            (StepHold::Rule { to, .. }, None) => {
                Event::Switch(self.regions.iter().position(|it| it == to).unwrap())
            }
            (StepHold::Failed { step, .. }, None)
                if step.as_str() == "catch-up" && self.last_outcome == RuleOutcome::Fail =>
            {
                Event::Skip
            }
            // A promoted server that has never had a watchdog arms none. A new switch fences it.
            (StepHold::Failed { step, .. }, None)
                if step.as_str() == "lease" && self.fence == Fence::Incomplete =>
            {
                let to = &self.app().procedure().unwrap().to;
                Event::Switch(self.regions.iter().position(|region| region == to).unwrap())
            }
            (StepHold::Failed { .. } | StepHold::Check { .. }, None) => Event::Retry,
            (
                StepHold::BeforeFence { .. }
                | StepHold::BeforePromotion { .. }
                | StepHold::NoCommit { .. },
                None,
            ) => Event::Wait(PAUSE),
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
            .planner(app)
            .withdrawal()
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
        let report = match self.state.sequencer(app).next_move()? {
            NextMove::Run(step, _) if self.running.is_none() => StepReport::Started(step),
            NextMove::Proceed(_) => StepReport::Proceed,
            NextMove::Check(calls) => {
                let mut databases = self.databases.clone();
                let answers = calls
                    .into_iter()
                    .map(|(step, call)| (step, databases.call(&call)));
                StepReport::Checked(answers.collect())
            }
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
            Trouble::Declaration => regions.map(Event::Declare).collect(),
            Trouble::Ailing => regions
                .flat_map(|region| Ailment::ALL.map(|ailment| Event::Ail(region, ailment)))
                .collect(),
            Trouble::Restart => regions
                .flat_map(|region| [Event::Restart(region), Event::Reboot(region)])
                .collect(),
            Trouble::NodesLost => vec![Event::LoseNodes],
            Trouble::FencePause => vec![Event::PauseFence],
            Trouble::Failure | Trouble::LateEntry | Trouble::Intervention => vec![],
        }
    }
}
