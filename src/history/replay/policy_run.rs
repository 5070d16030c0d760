//! One policy run over the recording: a state of its own, with recorded inputs and its own decisions.

use std::{collections::BTreeMap, time::Duration};

use super::candidate_policies::replayed_policy;
use super::ground_truth::GroundTruth;
use super::recorded_history::{AuthorisedSwitch, Pace, RecordedHistory, RecordedSwitch, Targets};
use super::run_interpolator::RunInterpolator;
use super::stamp;
use super::steps::Step;
use super::watch_list::WatchList;
use quorate_rules::{
    Action, Cause, Command, Departure, Epoch, Intent, LogTime, Policy, Position, Response, Service,
    ServiceName, ServiceState, Stamp, State, StepReport,
};

/// How long after a switch became due the log may have its authorisation: proposing and committing take a while.
const COMMIT: Duration = Duration::from_secs(2);

/// Whether each run decides such a switch itself. A drain is an input, but what it moves depends on where the policy has a service.
fn follows_from_state(cause: &Cause) -> bool {
    cause.is_automatic()
        || cause.departure() == Some(Departure::Drained)
        || matches!(cause, Cause::DrainServer { .. })
}

/// A switch that this policy makes in the replay.
#[derive(Debug, Clone)]
pub(super) struct SimulatedSwitch {
    pub switch: AuthorisedSwitch,
    /// When the nodes that consider the region down first saw it fail.
    pub failing_since: Option<LogTime>,
}

/// When an action is due.
#[derive(Debug, Clone, Copy)]
struct Due {
    at: LogTime,
    /// The recorded entry whose place the action takes, if there is one.
    index: Option<u64>,
}

impl From<Stamp> for Due {
    fn from(stamp: Stamp) -> Self {
        Self {
            at: stamp.at,
            index: Some(stamp.index),
        }
    }
}

#[derive(Debug)]
struct ScheduledAction {
    due: Due,
    /// The entry after which it was scheduled.
    scheduled_at: u64,
    action: Action,
}

/// A policy, its state, and what it decided.
#[derive(Default)]
pub(super) struct PolicyRun {
    state: State,
    /// The policies that replace the recorded ones.
    candidates: BTreeMap<ServiceName, Policy>,
    /// The count up to which nodes reported every observation, by service.
    reported_counts: BTreeMap<ServiceName, u32>,
    pace: Pace,
    scheduled: Vec<ScheduledAction>,
    /// The replay's epoch for each recorded switch that it repeats.
    epochs: BTreeMap<(ServiceName, Epoch), Epoch>,
    interpolator: RunInterpolator,
    watch_list: WatchList,
    catalogue_at: Option<u64>,
    last: Option<Stamp>,
    pub switches: Vec<SimulatedSwitch>,
    pub targets: Targets,
    /// What could not be repeated as it was recorded.
    pub notes: Vec<String>,
}

impl PolicyRun {
    /// Runs each service under its candidate policy, or under the recorded one if it has no candidate.
    pub(super) fn new(candidates: Option<&BTreeMap<ServiceName, Policy>>, pace: Pace) -> Self {
        Self {
            candidates: candidates.cloned().unwrap_or_default(),
            pace,
            ..Self::default()
        }
    }

    pub(super) fn state(&self) -> &State {
        &self.state
    }

    /// Applies the next step of the recording.
    pub(super) fn take(&mut self, step: &Step, history: &RecordedHistory) {
        match step {
            Step::State { wall, state } => self.restart(state, *wall),
            Step::Entry {
                position, command, ..
            } => self.apply_entry(*position, command, history),
            Step::Term(position) => self.state.enter_term(*position),
            Step::Voters { position, voters } => self.state.set_voters(*position, voters.clone()),
            Step::Checkpoint(_) | Step::Gap { .. } | Step::Damage(_) => {}
        }
    }

    /// Only reports need the endpoints, and a directory changes them a thousand times between two reports.
    fn follow_endpoints(&mut self) {
        if self.catalogue_at != Some(self.state.catalogue_at()) {
            self.catalogue_at = Some(self.state.catalogue_at());
            self.interpolator
                .set_endpoints(&self.state, &self.reported_counts);
        }
    }

    /// Does what is due, as a leader would. `recorded` is the run of the recorded policy; `None` if this is that run.
    pub(super) fn decide(
        &mut self,
        history: &RecordedHistory,
        truth: &GroundTruth,
        recorded: Option<&Self>,
    ) {
        let Some(now) = self.last else { return };
        let next = history.switches_after(now.index).first();
        let next = next.map(|recorded| &recorded.switch.service);
        for intent in self.watch_list.due(&self.state, next) {
            // Whether an open switch can be withdrawn depends on what was sent, so those withdrawals are repeated as recorded.
            if follows_from_state(&intent.cause) || self.has_pending(&intent.service) {
                self.decide_switch(now, intent, history, recorded);
            }
        }
        let made_now = self
            .switches
            .iter_mut()
            .rev()
            .take_while(|of| of.switch.authorised.index == now.index);
        for SimulatedSwitch {
            switch,
            failing_since,
        } in made_now
        {
            if let (None, Some(from)) = (&failing_since, switch.failed_region()) {
                *failing_since = truth.failing_since(&self.state, &switch.service, from);
            }
        }
    }

    /// Authorises a switch that became due. The cluster needed a moment to commit it. If it became due at the same
    /// entry in the recording, the replay authorises it at the recorded entry too.
    fn decide_switch(
        &mut self,
        now: Stamp,
        intent: Intent,
        history: &RecordedHistory,
        recorded: Option<&Self>,
    ) {
        if self
            .scheduled_switch(|waiting| waiting.service == intent.service)
            .is_some()
        {
            return;
        }
        let due = match recorded {
            None => history
                .matching(&intent, now, COMMIT)
                .map(|switch| Due::from(switch.authorised)),
            Some(recorded) => recorded
                .scheduled_switch(|of| {
                    (&of.service, &of.to, &of.cause) == (&intent.service, &intent.to, &intent.cause)
                })
                .filter(|scheduled| scheduled.scheduled_at == now.index)
                .map(|scheduled| scheduled.due),
        };
        match due {
            Some(due) => self.schedule(due, Action::Authorise(intent)),
            None => self.authorise(now, intent, history),
        }
    }

    fn scheduled_switch(&self, is_wanted: impl Fn(&Intent) -> bool) -> Option<&ScheduledAction> {
        self.scheduled
            .iter()
            .find(|of| matches!(&of.action, Action::Authorise(intent) if is_wanted(intent)))
    }

    /// Begins with a recorded state. After a gap, this run's own decisions stay in force.
    fn restart(&mut self, recorded: &State, wall: u64) {
        let mut state = recorded.clone();
        for (name, service) in recorded.services() {
            let mut config = service.config().clone();
            self.replace_policy(&mut config);
            state.suppose_policy(name, config.policy);
        }
        if self.last.is_some() {
            state.keep_decisions_of(std::mem::take(&mut self.state));
        }
        self.interpolator.clear();
        self.watch_list = WatchList::default();
        self.catalogue_at = None;
        let stamp = stamp(&state, wall);
        self.state = state;
        self.last = Some(stamp);
        // Another quorum may lead to other verdicts from the same opinions: applying any report has them counted again.
        self.apply(stamp, Action::Reports(vec![]));
        self.targets.update(&self.state, stamp);
    }

    fn replace_policy(&mut self, service: &mut Service) {
        self.reported_counts.insert(
            service.name.clone(),
            service.policy.fall.max(service.policy.rise),
        );
        if let Some(policy) = self.candidates.get(&service.name) {
            service.policy = replayed_policy(&service.policy, policy);
        }
    }

    fn apply_entry(&mut self, position: Position, command: &Command, history: &RecordedHistory) {
        let at = self.state.log_time().max(command.at);
        let stamp = Stamp {
            at,
            wall: command.wall,
            term: position.term,
            index: position.index,
        };
        self.run_scheduled(stamp, history);
        let opened = history
            .switch_at(position.index)
            .map(|recorded| recorded.switch.epoch);
        if matches!(command.action.inner(), Action::Reports(_)) {
            self.follow_endpoints();
        }
        self.watch_list.note(command.action.inner(), &self.state);
        match command.action.inner() {
            Action::Reports(reports) if !self.interpolator.is_idle() => {
                let fill_in = |report| {
                    self.interpolator
                        .fill_in(report, at, position.index, history)
                };
                let reports = reports.iter().map(fill_in).collect();
                self.apply(stamp, Action::Reports(reports));
            }
            Action::Authorise(intent) if !follows_from_state(&intent.cause) && opened.is_some() => {
                self.repeat_switch(stamp, intent, history);
            }
            Action::ApplyService {
                service,
                source,
                by,
                ..
            } => {
                self.finish_open_switch(stamp, &service.name, history);
                let mut service = service.clone();
                self.replace_policy(&mut service);
                let name = service.name.clone();
                // Another region may be active here, so the file may change something else.
                let (source, by, confirmed) = (
                    source.clone(),
                    by.clone(),
                    self.state.effect(&service).digest(),
                );
                let response = self.apply(
                    stamp,
                    Action::ApplyService {
                        service,
                        source,
                        by,
                        confirmed,
                    },
                );
                if let Response::Refused(why) = response {
                    self.note(
                        stamp,
                        &format!("the change of service {name} is refused here: {why}"),
                    );
                }
                self.note_revision(stamp, &name, opened);
            }
            // The candidate has its own `fall`.
            Action::TakeDefaultFall { service, .. } if self.candidates.contains_key(service) => {}
            Action::RemoveService { service } => {
                self.finish_open_switch(stamp, service, history);
                self.apply(
                    stamp,
                    Action::RemoveService {
                        service: service.clone(),
                    },
                );
            }
            Action::Delivery { service, epoch, .. }
            | Action::Step { service, epoch, .. }
            | Action::Intervene { service, epoch, .. }
            | Action::Written { service, epoch, .. }
            | Action::Observed { service, epoch, .. } => {
                let mut action = command.action.inner().clone();
                match (&mut action, self.epoch_here(service, *epoch)) {
                    (
                        Action::Delivery { epoch, .. }
                        | Action::Step { epoch, .. }
                        | Action::Intervene { epoch, .. }
                        | Action::Written { epoch, .. }
                        | Action::Observed { epoch, .. },
                        Some(here),
                    ) => *epoch = here,
                    _ => action = Action::Tick,
                }
                self.apply(stamp, action);
                self.targets.update(&self.state, stamp);
            }
            // The cluster's own decisions are no inputs. Only time passes.
            Action::Authorise(_) | Action::Stalled { .. } => self.tick(stamp),
            _ => drop(self.state.apply(position, command)),
        }
        self.last = Some(stamp);
    }

    fn apply(&mut self, stamp: Stamp, action: Action) -> Response {
        let position = Position {
            term: stamp.term,
            index: stamp.index,
        };
        self.state.apply(
            position,
            &Command {
                at: stamp.at,
                wall: stamp.wall,
                action,
            },
        )
    }

    fn tick(&mut self, stamp: Stamp) {
        self.apply(stamp, Action::Tick);
    }

    fn schedule(&mut self, due: Due, action: Action) {
        let scheduled_at = self.last.map_or(0, |last| last.index);
        self.scheduled.push(ScheduledAction {
            due,
            scheduled_at,
            action,
        });
        self.scheduled.sort_by_key(|scheduled| scheduled.due.at);
    }

    /// Does everything that is due before the entry, or in its place.
    fn run_scheduled(&mut self, entry: Stamp, history: &RecordedHistory) {
        let is_due = |scheduled: &ScheduledAction| match scheduled.due.index {
            Some(index) => index <= entry.index,
            None => scheduled.due.at <= entry.at,
        };
        while let Some(i) = self.scheduled.iter().position(is_due) {
            let ScheduledAction { due, action, .. } = self.scheduled.remove(i);
            let last = self.state.position();
            let early = u64::try_from(entry.at.since(due.at).as_millis()).unwrap_or(0);
            let (term, index) = due
                .index
                .map_or((last.term, last.index), |index| (entry.term, index));
            let at = due.at.max(self.state.log_time());
            let stamp = Stamp {
                at,
                wall: entry.wall.saturating_sub(early),
                term,
                index,
            };
            match action {
                Action::Authorise(intent) => self.authorise(stamp, intent, history),
                Action::Step { service, epoch, .. } => {
                    self.tick(stamp);
                    self.state.suppose_steps_done(&service, epoch);
                    self.targets.update(&self.state, stamp);
                }
                other => drop(self.apply(stamp, other)),
            }
        }
    }

    /// Authorises a switch and schedules its writes. The state may refuse it, as it may refuse a leader.
    fn authorise(&mut self, stamp: Stamp, intent: Intent, history: &RecordedHistory) {
        let is_same =
            |of: &&RecordedSwitch| of.switch.service == intent.service && of.switch.to == intent.to;
        let recorded = history.switch_at(stamp.index).filter(is_same);
        let service = intent.service.clone();
        let Response::Authorised(epoch) = self.apply(stamp, Action::Authorise(intent)) else {
            return;
        };
        self.note_switch(stamp, &service);
        match recorded {
            Some(recorded) => {
                // A way back depends on how far each record had come.
                self.epochs.insert((service, recorded.switch.epoch), epoch);
                self.schedule_as_recorded(recorded, epoch, history);
            }
            None if self.has_pending(&service) => {
                let at = stamp.at.after(history.pending_time(&service));
                self.schedule_effect(&service, epoch, Due { at, index: None });
                self.schedule_at_pace(Stamp { at, ..stamp }, &service, epoch);
            }
            None => self.schedule_at_pace(stamp, &service, epoch),
        }
    }

    /// Writes and observes a switch at the recorded entries. If a successor superseded it in the recording, it finishes
    /// at the successor's authorisation, because the replay may refuse the successor. An unfinished switch without a
    /// successor stays open.
    fn schedule_as_recorded(
        &mut self,
        recorded: &RecordedSwitch,
        epoch: Epoch,
        history: &RecordedHistory,
    ) {
        // The recorded steps may not fit this run's verdicts.
        if let Some(effect) = recorded.after_steps {
            let due = Due {
                at: effect.at,
                index: Some(effect.index + 1),
            };
            self.schedule_effect(&recorded.switch.service, epoch, due);
        }
        let successor = history
            .successor(&recorded.switch)
            .map(|successor| successor.authorised);
        let ended = successor.map(|authorised| Due {
            at: authorised.at,
            index: Some(authorised.index + 1),
        });
        let due = |stamp: Option<Stamp>| stamp.map(Due::from).or(ended);
        if let (Some(written), Some(observed)) = (due(recorded.written), due(recorded.observed)) {
            self.schedule_writes(&recorded.switch.service, epoch, written, observed);
        }
    }

    /// Lets a switch that is still pending then take effect without its steps.
    fn schedule_effect(&mut self, service: &ServiceName, epoch: Epoch, due: Due) {
        self.schedule(
            due,
            Action::Step {
                service: service.clone(),
                epoch,
                report: StepReport::Proceed,
            },
        );
    }

    fn schedule_at_pace(&mut self, stamp: Stamp, service: &ServiceName, epoch: Epoch) {
        let written = stamp.at.after(self.pace.write);
        let observed = written.after(self.pace.observe);
        self.schedule_writes(
            service,
            epoch,
            Due {
                at: written,
                index: None,
            },
            Due {
                at: observed,
                index: None,
            },
        );
    }

    fn schedule_writes(
        &mut self,
        service: &ServiceName,
        epoch: Epoch,
        written: Due,
        observed: Due,
    ) {
        let service = service.clone();
        self.schedule(
            written,
            Action::Written {
                service: service.clone(),
                epoch,
                receipts: BTreeMap::new(),
            },
        );
        self.schedule(
            observed,
            Action::Observed {
                service,
                epoch,
                answers: vec![],
            },
        );
    }

    /// Notes the switch that was opened at `stamp`, if one was.
    fn note_switch(&mut self, stamp: Stamp, service: &ServiceName) -> Option<Epoch> {
        self.targets.update(&self.state, stamp);
        let switch = AuthorisedSwitch::authorised_at(stamp, &self.state, service)?;
        let epoch = switch.epoch;
        self.switches.push(SimulatedSwitch {
            switch,
            failing_since: None,
        });
        Some(epoch)
    }

    /// Repeats a switch that does not follow from the policy, under the epoch that is next here. It moves traffic only if it did so
    /// in the recording.
    fn repeat_switch(&mut self, stamp: Stamp, intent: &Intent, history: &RecordedHistory) {
        let Some(recorded) = history.switch_at(stamp.index) else {
            return;
        };
        let service = self.state.services().get(&intent.service);
        let moves_here = service.and_then(ServiceState::primary) != Some(&intent.to);
        if moves_here != (recorded.switch.from.as_ref() != Some(&intent.to)) {
            return self.tick(stamp);
        }
        let next = service.map_or(intent.epoch, |service| service.newest_epoch().next());
        let epoch = if intent.cause == Cause::Adopt {
            intent.epoch.max(next)
        } else {
            next
        };
        match self.apply(
            stamp,
            Action::Authorise(Intent {
                epoch,
                ..intent.clone()
            }),
        ) {
            Response::Authorised(epoch) => {
                self.epochs
                    .insert((intent.service.clone(), intent.epoch), epoch);
                self.note_switch(stamp, &intent.service);
                // Its writes are recorded, unless a successor ended it there.
                if recorded.observed.is_none() || recorded.after_steps.is_some() {
                    self.schedule_as_recorded(recorded, epoch, history);
                }
            }
            // This policy may not have made the switch that was withdrawn.
            Response::Refused(_) if intent.cause == Cause::Withdraw => {}
            Response::Refused(why) => {
                let Intent {
                    service, to, cause, ..
                } = intent;
                self.note(
                    stamp,
                    &format!(
                        "the switch of {service} to {to} ({}) is refused here: {why}",
                        cause.word()
                    ),
                );
            }
            _ => {}
        }
    }

    /// A changed service file may open a switch here, in the recording (`recorded`), or in both.
    fn note_revision(&mut self, stamp: Stamp, service: &ServiceName, recorded: Option<Epoch>) {
        match (self.note_switch(stamp, service), recorded) {
            (Some(epoch), Some(recorded)) => {
                self.epochs.insert((service.clone(), recorded), epoch);
            }
            (Some(epoch), None) => self.schedule_at_pace(stamp, service, epoch),
            (None, _) => {}
        }
    }

    /// The replay's epoch for a recorded switch. A switch that was under way when the recording began keeps its epoch.
    fn epoch_here(&self, service: &ServiceName, epoch: Epoch) -> Option<Epoch> {
        if let Some(here) = self.epochs.get(&(service.clone(), epoch)) {
            return Some(*here);
        }
        let state = self.state.services().get(service)?;
        let is_under_way = state
            .open()
            .into_iter()
            .chain(state.pending())
            .any(|it| it.epoch == epoch)
            || state.procedure().is_some_and(|it| it.epoch == epoch);
        let is_simulated = self
            .switches
            .iter()
            .any(|of| of.switch.service == *service && of.switch.epoch == epoch);
        (is_under_way && !is_simulated).then_some(epoch)
    }

    fn has_pending(&self, service: &ServiceName) -> bool {
        self.state
            .services()
            .get(service)
            .is_some_and(|it| it.pending().is_some())
    }

    /// Writes and observes a switch that only this run made at once: what follows was done without an open switch.
    fn finish_open_switch(
        &mut self,
        stamp: Stamp,
        service: &ServiceName,
        history: &RecordedHistory,
    ) {
        for scheduled in &mut self.scheduled {
            if let Action::Step { service: of, .. }
            | Action::Written { service: of, .. }
            | Action::Observed { service: of, .. } = &scheduled.action
                && of == service
                && scheduled.due.index.is_none()
            {
                scheduled.due = Due {
                    at: stamp.at,
                    index: None,
                };
            }
        }
        self.run_scheduled(stamp, history);
    }

    fn note(&mut self, stamp: Stamp, text: &str) {
        self.notes.push(format!("at entry {}: {text}", stamp.index));
    }
}
