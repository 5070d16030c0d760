//! What happened: every recorded command applied again, the switches that followed, and how long each of them took.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{WRITE, report::GapLine, stamp, steps::Step};
use quorate_rules::{
    Action, Cause, Command, Departure, EndpointId, Epoch, Intent, LogTime, NodeId, Placement,
    Position, RegionName, Report, Response, Service, ServiceName, ServiceState, Services, Stamp,
    State, human_duration,
};
use quorate_stored::recording::Damage;

/// A switch as it was authorised, by the cluster or in a replay.
#[derive(Debug, Clone)]
pub(super) struct AuthorisedSwitch {
    pub service: ServiceName,
    pub epoch: Epoch,
    pub from: Option<RegionName>,
    pub to: RegionName,
    pub placement: Placement,
    pub cause: Cause,
    pub authorised: Stamp,
}

impl AuthorisedSwitch {
    /// The region that it leaves because a quorum reports it down.
    pub(super) fn failed_region(&self) -> Option<&RegionName> {
        if let Cause::Leave {
            region,
            why: Departure::Down,
        } = &self.cause
        {
            return Some(region);
        }
        if self.cause == Cause::Failover {
            self.from.as_ref()
        } else {
            None
        }
    }

    /// The switch that the entry at `stamp` authorised, if it did.
    pub(super) fn authorised_at(
        stamp: Stamp,
        state: &State,
        service: &ServiceName,
    ) -> Option<Self> {
        let newest = state.services().get(service)?.switches().next()?;
        (newest.authorised.index == stamp.index).then(|| Self {
            service: service.clone(),
            epoch: newest.epoch,
            from: newest.from.clone(),
            to: newest.to.clone(),
            placement: newest.placement(),
            cause: newest.cause.clone(),
            authorised: stamp,
        })
    }
}

/// A switch that the cluster made.
#[derive(Debug, Clone)]
pub(super) struct RecordedSwitch {
    pub switch: AuthorisedSwitch,
    /// When its steps let it take effect. `None` also if it had none.
    pub after_steps: Option<Stamp>,
    pub written: Option<Stamp>,
    pub observed: Option<Stamp>,
}

/// Each placement of a service, and since when. `None` while Quorate does not know its records.
pub(super) type Course = [(Stamp, Option<Placement>)];

/// Which regions each service should answer with, and since when.
#[derive(Debug, Default)]
pub(super) struct Targets {
    courses: BTreeMap<ServiceName, Vec<(Stamp, Option<Placement>)>>,
    /// The services at the last update.
    seen: Services,
}

impl Targets {
    pub(super) fn update(&mut self, state: &State, stamp: Stamp) {
        let before = std::mem::replace(&mut self.seen, state.services().clone());
        for name in state.services().changed_since(&before) {
            let Some(service) = state.services().get(&name) else {
                continue;
            };
            let target = service.placement();
            let course = self.courses.entry(name).or_default();
            if course
                .last()
                .is_none_or(|(_, last)| last.as_ref() != target)
            {
                course.push((stamp, target.cloned()));
            }
        }
    }

    pub(super) fn of(&self, service: &ServiceName) -> &Course {
        self.courses
            .get(service)
            .map(Vec::as_slice)
            .unwrap_or_default()
    }

    pub(super) fn services(&self) -> impl Iterator<Item = &ServiceName> {
        self.courses.keys()
    }
}

/// How long a write takes, and then its observation by the nameservers.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Pace {
    pub write: Duration,
    pub observe: Duration,
}

/// How a run of equal outcomes ended: the entry that reported it, and the final count.
#[derive(Debug)]
struct RunEnd {
    index: u64,
    number: u32,
    count: u32,
}

/// The whole recording, once it was read.
#[derive(Debug, Default)]
pub(super) struct RecordedHistory {
    state: Option<State>,
    pub first: Option<Stamp>,
    last: Option<Stamp>,
    pub entries: u64,
    pub reports: u64,
    pub terms: BTreeSet<u64>,
    pub gaps: Vec<GapLine>,
    pub damage: Vec<Damage>,
    /// Indices at which a recorded state is not the one that the entries lead to.
    pub diverged: Vec<u64>,
    /// Whether an earlier release decided some of it.
    pub has_earlier_rules: bool,
    pub switches: Vec<RecordedSwitch>,
    pub targets: Targets,
    services: BTreeMap<ServiceName, Service>,
    /// By node and endpoint, in log order.
    run_ends: BTreeMap<(NodeId, EndpointId), Vec<RunEnd>>,
}

impl RecordedHistory {
    pub(super) fn has_begun(&self) -> bool {
        self.state.is_some()
    }

    /// The services as they were last applied.
    pub(super) fn services(&self) -> &BTreeMap<ServiceName, Service> {
        &self.services
    }

    pub(super) fn last(&self) -> Stamp {
        self.last.unwrap_or(Stamp {
            at: LogTime(0),
            wall: 0,
            term: 0,
            index: 0,
        })
    }

    pub(super) fn take(&mut self, step: Step) {
        match (step, &mut self.state) {
            (Step::Damage(damage), _) => self.damage.push(damage),
            (Step::Gap { after }, _) => {
                let (after_index, after_wall_ms) = (after.index, self.last().wall);
                self.gaps.push(GapLine {
                    after_index,
                    after_wall_ms,
                    until_index: None,
                    until_wall_ms: None,
                });
            }
            (Step::State { wall, state }, _) => self.restart(wall, *state),
            (_, None) => {}
            (Step::Checkpoint(recorded), Some(state)) => {
                // Today's rules need not lead to every detail of an earlier release's state.
                let is_comparable = !state.is_provisional() && !recorded.is_provisional();
                if is_comparable && *recorded != *state {
                    self.diverged.push(recorded.position().index);
                }
                self.has_earlier_rules |= recorded.is_provisional();
                *state = *recorded;
            }
            (
                Step::Entry {
                    position,
                    command,
                    outcome,
                },
                Some(state),
            ) => {
                let response = match outcome {
                    None => state.apply(position, &command),
                    Some(outcome) => {
                        *state = *outcome;
                        accepted(&command.action)
                    }
                };
                let stamp = stamp(state, command.wall);
                self.last = Some(stamp);
                self.count_entry(position);
                self.learn(stamp, command, &response);
            }
            (Step::Term(position), Some(state)) => {
                state.enter_term(position);
                self.count_entry(position);
            }
            (Step::Voters { position, voters }, Some(state)) => {
                state.set_voters(position, voters);
                self.count_entry(position);
            }
        }
    }

    fn count_entry(&mut self, position: Position) {
        self.entries += 1;
        self.terms.insert(position.term);
    }

    fn restart(&mut self, wall: u64, state: State) {
        let stamp = stamp(&state, wall);
        if let Some(gap) = self.gaps.last_mut().filter(|gap| gap.until_index.is_none()) {
            (gap.until_index, gap.until_wall_ms) = (Some(stamp.index), Some(wall));
        }
        self.has_earlier_rules |= state.is_provisional();
        self.first.get_or_insert(stamp);
        self.last = Some(stamp);
        self.terms.extend(Some(stamp.term).filter(|term| *term > 0));
        for (name, service) in state.services() {
            self.services.insert(name.clone(), service.config().clone());
        }
        self.targets.update(&state, stamp);
        self.state = Some(state);
    }

    fn learn(&mut self, stamp: Stamp, command: Command, response: &Response) {
        match (command.action.into_inner(), response) {
            (Action::Reports(reports), _) => {
                self.reports += reports.len() as u64;
                for report in &reports {
                    self.note_run_ends(stamp.index, report);
                }
            }
            (Action::Authorise(intent), Response::Authorised(_)) => {
                self.note_switch(stamp, &intent.service)
            }
            (Action::ApplyService { service, .. }, Response::Done) => {
                self.note_switch(stamp, &service.name);
                self.services.insert(service.name.clone(), *service);
            }
            (Action::TakeDefaultFall { service, among, .. }, Response::Done) => {
                if let Some(recorded) = self.services.get_mut(&service) {
                    recorded.policy.fall_among = Some(among);
                }
            }
            (
                Action::Delivery { service, epoch, .. }
                | Action::Written { service, epoch, .. }
                | Action::Observed { service, epoch, .. },
                Response::Done,
            ) => self.note_delivery(&service, epoch),
            (Action::Step { service, .. } | Action::Intervene { service, .. }, Response::Done) => {
                self.note_steps(stamp, &service)
            }
            _ => {}
        }
    }

    /// A step may put a switch into effect, or end it.
    fn note_steps(&mut self, stamp: Stamp, service: &ServiceName) {
        let Some(state) = &self.state else { return };
        self.targets.update(state, stamp);
        if let Some(epoch) = state.services().get(service).map(ServiceState::epoch) {
            self.note_delivery(service, epoch);
        }
    }

    /// Notes how far a switch has come.
    fn note_delivery(&mut self, service: &ServiceName, epoch: Epoch) {
        let state = self
            .state
            .as_ref()
            .and_then(|state| state.services().get(service));
        let switch = state.and_then(|state| state.switches().find(|switch| switch.epoch == epoch));
        let mut newest_first = self.switches.iter_mut().rev();
        let recorded = newest_first
            .find(|recorded| recorded.switch.service == *service && recorded.switch.epoch == epoch);
        if let (Some(switch), Some(recorded)) = (switch, recorded) {
            recorded.after_steps = switch
                .took_effect()
                .filter(|stamp| *stamp != switch.authorised);
            recorded.written = switch.written;
            recorded.observed = switch.observed;
        }
    }

    /// Notes the switch that the entry may have opened.
    fn note_switch(&mut self, stamp: Stamp, service: &ServiceName) {
        let Some(state) = &self.state else { return };
        if let Some(switch) = AuthorisedSwitch::authorised_at(stamp, state, service) {
            self.switches.push(RecordedSwitch {
                switch,
                after_steps: None,
                written: None,
                observed: None,
            });
        }
        self.targets.update(state, stamp);
    }

    fn note_run_ends(&mut self, index: u64, report: &Report) {
        for run in &report.runs {
            if let Some(count) = run.before {
                let ended = RunEnd {
                    index,
                    number: run.number.saturating_sub(1),
                    count,
                };
                self.run_ends
                    .entry((report.node, run.endpoint))
                    .or_default()
                    .push(ended);
            }
        }
    }

    /// The final count of a run that is still going on at the entry `index`, if its end was recorded.
    pub(super) fn final_count(
        &self,
        node: NodeId,
        endpoint: EndpointId,
        number: u32,
        index: u64,
    ) -> Option<u32> {
        let ends = self.run_ends.get(&(node, endpoint))?;
        let next = ends.get(ends.partition_point(|end| end.index <= index))?;
        (next.number == number).then_some(next.count)
    }

    /// The switch that an entry opened.
    pub(super) fn switch_at(&self, index: u64) -> Option<&RecordedSwitch> {
        let found = self
            .switches
            .binary_search_by_key(&index, |recorded| recorded.switch.authorised.index);
        found.ok().map(|i| &self.switches[i])
    }

    pub(super) fn switches_after(&self, index: u64) -> &[RecordedSwitch] {
        &self.switches[self
            .switches
            .partition_point(|recorded| recorded.switch.authorised.index <= index)..]
    }

    /// The next switch of the same service.
    pub(super) fn successor(&self, of: &AuthorisedSwitch) -> Option<&AuthorisedSwitch> {
        let mut later = self
            .switches_after(of.authorised.index)
            .iter()
            .map(|recorded| &recorded.switch);
        later.find(|switch| switch.service == of.service)
    }

    /// The automatic switch that the cluster made of the same intent, if it did within `span` after the entry `now`.
    pub(super) fn matching(
        &self,
        intent: &Intent,
        now: Stamp,
        span: Duration,
    ) -> Option<&AuthorisedSwitch> {
        let until = now.at.after(span);
        let later = self
            .switches_after(now.index)
            .iter()
            .map(|recorded| &recorded.switch);
        later
            .take_while(|switch| switch.authorised.at <= until)
            .find(|switch| {
                switch.service == intent.service
                    && switch.to == intent.to
                    && switch.cause == intent.cause
            })
    }

    /// For how long the switches of a service were pending: the median, or no time if none was.
    pub(super) fn pending_time(&self, service: &ServiceName) -> Duration {
        let own = self
            .switches
            .iter()
            .filter(|it| it.switch.service == *service);
        let times = own.filter_map(|it| Some(it.after_steps?.at.since(it.switch.authorised.at)));
        median(times.collect()).unwrap_or_default()
    }

    /// What a replay cannot know of services with actions, in words.
    pub(super) fn left_out(&self) -> Vec<String> {
        let mut notes = vec![];
        for (name, service) in &self.services {
            if service.has_steps() {
                let time = human_duration(self.pending_time(name));
                notes.push(format!(
                    "{name}: a replay runs no steps, and tries no other `lease`, `promotion` or `promote_after`. A switch that the \
                     cluster did not make is taken to get its approval and finish its steps in {time}"
                ));
            }
            if !service.gates.is_empty() {
                notes.push(format!("{name}: its gates are unknown while another region is active than in the recording"));
            }
        }
        notes
    }

    /// How long writes take: as given, else the medians of what was recorded, else [`WRITE`].
    pub(super) fn pace(&self, given: Option<Duration>) -> Pace {
        let mut writes = vec![];
        let mut observations = vec![];
        for RecordedSwitch {
            switch,
            after_steps,
            written,
            observed,
        } in &self.switches
        {
            let Some(written) = written else { continue };
            writes.push(
                written
                    .at
                    .since(after_steps.unwrap_or(switch.authorised).at),
            );
            observations.extend(observed.map(|observed| observed.at.since(written.at)));
        }
        match (given, median(writes), median(observations)) {
            (None, Some(write), Some(observe)) => Pace { write, observe },
            (given, ..) => {
                let both = given.unwrap_or(WRITE);
                Pace {
                    write: both / 2,
                    observe: both.saturating_sub(both / 2),
                }
            }
        }
    }
}

/// The response to an action that was accepted.
fn accepted(action: &Action) -> Response {
    match action.inner() {
        Action::Authorise(intent) => Response::Authorised(intent.epoch),
        _ => Response::Done,
    }
}

/// For an even count, the lower of the two middle values.
pub(super) fn median(mut spans: Vec<Duration>) -> Option<Duration> {
    spans.sort_unstable();
    let middle = spans.len().checked_sub(1)? / 2;
    spans.get(middle).copied()
}
