//! Proposes what is due, and keeps a loop running for every record, every gate, and the steps of every switch.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::{info, warn};

use super::delivery::Place;
use super::pace::{Pace, rest_after_reading};
use super::{Leader, LeadershipLost, Log};
use quorate_core::{
    Action, ActionName, Intent, Record, RegionName, Response, RolloutChange, Sabotage, ServiceName,
    ServiceState, State,
};

/// One loop of a service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    /// Reads all records, to adopt or to observe them.
    Adopt,
    /// Brings the records of one place to the decision.
    Deliver(Place),
    /// Checks one gate for one region.
    CheckGate(ActionName, RegionName),
    RunSteps,
}

/// The loops that are running. Each ends by itself when its service no longer needs it.
#[derive(Default)]
struct Loops {
    running: BTreeSet<(ServiceName, Job)>,
    tasks: JoinSet<(ServiceName, Job)>,
}

impl<L: Log> Leader<L> {
    /// Runs until this node no longer leads.
    pub(super) async fn dispatch(self: Arc<Self>) {
        let mut applied = self.log.applied();
        let mut loops = Loops::default();
        self.log
            .with_state(|state| self.begin_loops(state, &mut loops));
        applied.mark_changed();
        loop {
            tokio::select! {
                changed = applied.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    self.log.with_state(|state| self.cue_loops(state, &mut loops));
                    let (proposed, ()) = tokio::join!(self.propose_due(), rest_after_reading(&*self.log));
                    if proposed.is_err() {
                        return;
                    }
                }
                Some(ended) = loops.tasks.join_next() => {
                    let Ok(ended) = ended else {
                        warn!(?ended, "a worker failed: this leader steps down");
                        return;
                    };
                    // The service may need that loop again by now.
                    loops.running.remove(&ended);
                    self.log.with_state(|state| {
                        if let Some(service) = state.services().get(&ended.0) {
                            self.start_loops(service, Instant::now(), &mut loops);
                        }
                    });
                }
            }
        }
    }

    /// Spreads a new leader's first reads over each service's interval, because providers limit the rate of requests.
    fn begin_loops(self: &Arc<Self>, state: &State, loops: &mut Loops) {
        let now = Instant::now();
        self.keep_calls_for_failover(state);
        let count = u32::try_from(state.services().len()).unwrap_or(u32::MAX);
        for (i, service) in (0..).zip(state.services().values()) {
            self.start_loops(
                service,
                now + self.read_interval(service) / count * i,
                loops,
            );
        }
    }

    /// Wakes the loops of the services for which an entry has changed something.
    fn cue_loops(self: &Arc<Self>, state: &State, loops: &mut Loops) {
        let mut has_changed = self.cues.forget_removed(state);
        for service in self.cues.outdated(state, |service| self.cue(service)) {
            self.start_loops(service, Instant::now(), loops);
            has_changed = true;
        }
        if has_changed {
            self.keep_calls_for_failover(state);
        }
    }

    /// Gives a service's loops their cue, and starts those that are missing.
    fn start_loops(
        self: &Arc<Self>,
        service: &ServiceState,
        first_read: Instant,
        loops: &mut Loops,
    ) {
        let name = &service.config().name;
        let cue = self.cue(service);
        let cues = self.cues.give(name, cue);

        let mut jobs = if cue.is_adopting {
            vec![Job::Adopt]
        } else if Sabotage::AbandonSwitches.active()
            && service
                .open()
                .is_some_and(|open| !self.tenure.has_authorised(open))
        {
            vec![]
        } else {
            // An earlier release could make a removed region active. Then there is nothing to write until a person switches.
            let wanted = service.wanted_answers();
            wanted
                .iter()
                .map(|(record, _)| Job::Deliver(Place::of(record)))
                .collect()
        };
        for gate in &service.config().gates {
            let regions = service.config().regions.iter();
            jobs.extend(
                regions.map(|region| Job::CheckGate(gate.action.clone(), region.name.clone())),
            );
        }
        if cue.has_steps_left {
            jobs.push(Job::RunSteps);
        }
        for job in jobs {
            if !loops.running.insert((name.clone(), job.clone())) {
                continue;
            }
            let is_read_by_job = |record: &&Record| match &job {
                Job::Adopt => true,
                Job::CheckGate(..) | Job::RunSteps => false,
                Job::Deliver(place) => Place::of(record) == *place,
            };
            let record = service.config().records.iter().find(is_read_by_job);
            let phase = record.and_then(|record| self.read_phase(record));
            let clock = Pace::new(cues.clone(), first_read, self.tenure.started, phase);
            loops
                .tasks
                .spawn(self.clone().run_loop(name.clone(), job, clock));
        }
    }

    async fn run_loop(
        self: Arc<Self>,
        name: ServiceName,
        job: Job,
        clock: Pace,
    ) -> (ServiceName, Job) {
        match &job {
            Job::Adopt => Box::pin(self.keep_adopting(&name, clock)).await,
            Job::Deliver(place) => self.keep_delivering(&name, place, clock).await,
            Job::CheckGate(action, to) => {
                Box::pin(self.keep_checking_gate(&name, action, to)).await
            }
            Job::RunSteps => Box::pin(self.keep_stepping(&name)).await,
        }
        (name, job)
    }

    /// Proposes everything that is due, all at once: many services may leave a region together.
    async fn propose_due(&self) -> Result<(), LeadershipLost> {
        let (intents, others) = self
            .log
            .with_state(|state| (self.due_intents(state), due_entries(state)));
        let decisions = join_all(
            intents
                .into_iter()
                .map(|intent| self.propose_decision(intent)),
        );
        let others = join_all(others.into_iter().map(|action| self.propose(action)));
        let (decisions, others) = tokio::join!(decisions, others);
        decisions
            .into_iter()
            .chain(others)
            .try_for_each(|response| response.map(drop))
    }

    /// At most one for each service.
    fn due_intents(&self, state: &State) -> Vec<Intent> {
        let services = || state.services().values();
        let mut intents: Vec<Intent> = services()
            .filter_map(|service| self.unsent_withdrawal(state, service))
            .collect();

        let mut due = state.due();
        if Sabotage::OneByOne.active() {
            due.truncate(usize::from(
                services().all(|service| service.open().is_none()),
            ));
        }
        due.retain(|due| {
            intents
                .iter()
                .all(|withdrawal| withdrawal.service != due.service)
        });
        intents.append(&mut due);
        intents
    }

    /// The withdrawal of a decision whose reason is gone, if this leader made it and has sent nothing (invariant 14).
    pub(super) fn unsent_withdrawal(
        &self,
        state: &State,
        service: &ServiceState,
    ) -> Option<Intent> {
        let withdrawal = state.withdrawal(service)?;
        let open = service.open()?;
        let outcomes = self.tenure.writes(&withdrawal.service, open.epoch);
        (self.tenure.has_authorised(open) && outcomes.nothing_sent()).then_some(withdrawal)
    }

    pub(super) async fn propose_decision(
        &self,
        intent: Intent,
    ) -> Result<Response, LeadershipLost> {
        let Intent {
            service, epoch, to, ..
        } = &intent;
        let response = self.propose(Action::Authorise(intent.clone())).await?;
        if let Response::Refused(why) = &response {
            warn!(%service, %epoch, "no switch to {to}: {why}");
        }

        // Delivery logs a switch that is to be written, no matter who proposed it.
        self.with_service(service, |_, state| {
            if let Some(last) = state.history().back()
                && last.simulated
                && last.epoch == *epoch
            {
                warn!(%service, %epoch, "{}", last.describe(service));
            }
        });
        Ok(response)
    }
}

/// The entries that are due beside the decisions.
fn due_entries(state: &State) -> Vec<Action> {
    let mut entries = vec![];
    for (service, epoch) in state.unbegun_lease_waits() {
        entries.push(Action::BeginLeaseWait { service, epoch });
    }
    for (service, revision) in state.shortened_leases() {
        entries.push(Action::LeaseShortened { service, revision });
    }
    for service in state.finished_rollouts() {
        info!(%service, "the rollout is complete");
        entries.push(Action::Rollout {
            service,
            change: RolloutChange::Complete,
        });
    }
    entries
}
