//! What only the leader does: propose due switches, write DNS records, and keep the records in sync.
//!
//! ```text
//! due ─▶ propose the intent ─▶ (committed) ─▶ ReadIndex ─▶ read ─▶ conditional write ─▶ read back ─▶ ask every nameserver
//!        `apply` checks again                 └────────── under a lease that is renewed ─────────┘
//! ```
//! A node's belief that it leads decides nothing. Proposals carry the term, and the log refuses those of another term. A write
//! names a committed intent, begins only after a quorum confirmed the leader, and goes on only while a quorum confirms it
//! (invariant 2). A node that loses leadership drops its work. Its successor finds the intent in the state and continues under
//! the same epoch (invariant 10).

mod execute;
mod guards;
mod lease;
mod measure;
mod observe;
pub mod plan;
pub mod reconcile;
mod reminders;
mod telemetry;
mod tenure;
mod term_clocks;
#[cfg(test)]
mod tests;
mod verdict_log;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

pub use guards::Guards;
pub use reminders::Reminders;
pub use tenure::Tenure;
pub use term_clocks::TermClocks;
pub use verdict_log::{VerdictChange, VerdictLog};

use crate::aws::dynamodb::Tables;
use crate::core::{
    Action, ClusterId, Command, Epoch, Intent, NameserverLine, NodeId, Position, Record, Report,
    Response, RolloutChange, RrSet, Sabotage, ServiceName, ServiceState, State, Verdict, millis,
};
use crate::providers::{Grade, Providers};
use crate::runtime::WallClock;

/// How many reports may wait for the next log entry.
const PENDING_REPORTS_LIMIT: usize = 64;
/// How long the reports in one log entry may be together, in bytes. A longer one has an entry of its own.
const REPORTS_LIMIT: usize = 512 * 1024;
/// The pause after no quorum confirmed the leader.
const UNCONFIRMED_PAUSE: Duration = Duration::from_millis(200);
/// How often the leader reads the records of a service that it has not adopted yet.
const ADOPTION_INTERVAL: Duration = Duration::from_secs(2);
/// How often the leader reads a record that may answer a region that is down: a late write, a person or another system may have
/// changed it.
const OUTDATED_INTERVAL: Duration = Duration::from_secs(5);
/// Reads that are due this soon begin together with the present work. Waking a thread for each costs as much as the read.
const READ_AHEAD: Duration = Duration::from_millis(250);

/// This node no longer leads, or no quorum confirms it. Its successor continues the work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this node does not lead, or no quorum confirms it")]
pub struct LeadershipLost;

/// A leadership that a quorum confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lease {
    /// The confirmed term.
    pub term: u64,
    /// No other leader can have been elected before this instant.
    pub until: Instant,
}

/// What a leader needs from consensus.
pub trait Log: Send + Sync + 'static {
    /// Reads the applied state.
    fn with_state<R>(&self, read: impl FnOnce(&State) -> R) -> R;

    /// Changes whenever an entry was applied.
    fn applied(&self) -> watch::Receiver<Position>;

    /// Commits and applies a command as the leader of exactly `term`.
    fn propose(
        &self,
        term: u64,
        command: Command,
    ) -> impl Future<Output = Result<(Position, Response), LeadershipLost>> + Send;

    /// Has a quorum confirm the leader (ReadIndex), then waits until everything committed by then is applied.
    fn confirm(&self) -> impl Future<Output = Result<Lease, LeadershipLost>> + Send;
}

/// Asks the authoritative nameservers.
#[async_trait]
pub trait Nameservers: Send + Sync {
    /// Asks every nameserver of the record's zone until all of them answer `wanted` or `within` has passed.
    async fn wait_for_answer(
        &self,
        record: &Record,
        wanted: &RrSet,
        within: Duration,
    ) -> Vec<NameserverLine>;
}

/// What a leader works with.
#[derive(Clone)]
pub struct LeaderContext {
    /// Written into every fence.
    pub cluster: ClusterId,
    /// Where records are written.
    pub providers: Providers,
    /// How the leader checks that the world sees a switch.
    pub nameservers: Arc<dyn Nameservers>,
    /// After this time a switch ends, and nameservers that still give another answer are reported.
    pub nameserver_timeout: Duration,
    /// Stamps commands with the time of day.
    pub wall: WallClock,
    /// What rollouts check besides the verdicts.
    pub guards: Arc<dyn Guards>,
    /// Where replication is measured.
    pub tables: Arc<dyn Tables>,
    /// The interval between two heartbeats in a table.
    pub heartbeat: Duration,
    /// When the heartbeats of earlier leaders were written.
    pub term_clocks: TermClocks,
}

/// The leader's answer to a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportReply {
    /// The reporter must send a full report with a number above this one.
    pub needs_full: Option<u64>,
}

/// The leader's work during one term.
pub struct Leader<L> {
    log: Arc<L>,
    context: LeaderContext,
    tenure: Arc<Tenure>,
    reports: mpsc::Sender<PendingReport>,
}

/// A report that waits for the next log entry.
struct PendingReport {
    report: Report,
    received: Instant,
    reply: oneshot::Sender<ReportReply>,
}

impl PendingReport {
    /// Notes how long the report waited: a leader that was cut off must not log old observations as fresh ones.
    fn stamp(self) -> (Report, oneshot::Sender<ReportReply>) {
        let waited = millis(self.received.elapsed());
        (
            Report {
                waited,
                ..self.report
            },
            self.reply,
        )
    }
}

impl<L: Log> Leader<L> {
    /// Leads until leadership is lost or `cancel` is triggered, and is published in `local_leader` meanwhile.
    ///
    /// `tenure` is kept by the caller from one run to the next.
    pub async fn run(
        log: Arc<L>,
        context: LeaderContext,
        term: u64,
        tenure: &mut Option<Arc<Tenure>>,
        local_leader: watch::Sender<Option<Arc<Self>>>,
        cancel: CancellationToken,
    ) {
        // After a confirmation, everything that earlier terms committed is applied, and so the log time is theirs.
        let confirm = async {
            Sabotage::NoReadIndex.active() || plan::may_act(term, log.confirm().await.ok())
        };
        let mut applied = log.applied();
        let is_new_term = applied.borrow().term < term;
        let confirmed = tokio::select! {
            confirmed = confirm => confirmed,
            // The term's first commit shows the same, and often one round trip sooner.
            first = applied.wait_for(|at| at.term >= term), if is_new_term => first.is_ok_and(|at| at.term == term),
            () = cancel.cancelled() => return,
        };
        // A provisional state belongs to an earlier release, and only that release may act on it.
        if !confirmed || log.with_state(|state| state.is_provisional) {
            return;
        }
        tenure.take_if(|earlier| earlier.term != term);
        let tenure = tenure
            .get_or_insert_with(|| log.with_state(|state| Tenure::begin(term, state)))
            .clone();
        let (reports, inbox) = mpsc::channel(PENDING_REPORTS_LIMIT);
        let leader = Arc::new(Self {
            log,
            context,
            tenure,
            reports,
        });
        local_leader.send_replace(Some(leader.clone()));
        metrics::counter!("quorate_leaderships_total").increment(1);
        info!(term, "became leader");
        tokio::select! {
            () = leader.clone().log_reports(inbox) => {}
            () = leader.clone().dispatch() => {}
            () = leader.clone().measure() => {}
            () = leader.clone().guard_rollouts() => {}
            () = cancel.cancelled() => {}
        }
        local_leader.send_replace(None);
        info!(term, "stepped down");
    }

    /// The term in which this node leads.
    pub fn term(&self) -> u64 {
        self.tenure.term
    }

    /// Commits and applies an action.
    pub async fn propose(&self, action: Action) -> Result<Response, LeadershipLost> {
        self.commit(action).await.map(|(_, response)| response)
    }

    /// Commits and applies an action, and returns its place in the log too.
    pub async fn commit(&self, action: Action) -> Result<(Position, Response), LeadershipLost> {
        let wall = millis(self.context.wall.now());
        self.log
            .propose(
                self.term(),
                Command::stamped(self.tenure.now(), wall, action),
            )
            .await
    }

    /// Takes a node's report; answers once it is committed.
    pub async fn report(&self, report: Report) -> Result<ReportReply, LeadershipLost> {
        let (reply, answer) = oneshot::channel();
        let pending = PendingReport {
            report,
            received: Instant::now(),
            reply,
        };
        self.reports
            .send(pending)
            .await
            .map_err(|_| LeadershipLost)?;
        answer.await.map_err(|_| LeadershipLost)
    }

    /// Commits reports. Those that arrive while an entry is being committed share the next one.
    async fn log_reports(self: Arc<Self>, mut inbox: mpsc::Receiver<PendingReport>) {
        let mut pending = Vec::with_capacity(PENDING_REPORTS_LIMIT);
        while inbox.recv_many(&mut pending, PENDING_REPORTS_LIMIT).await > 0 {
            // A sender that gave up sends a newer report.
            pending.retain(|report: &PendingReport| !report.reply.is_closed());
            while !pending.is_empty() {
                let mut length = 0;
                let fitting = pending.iter().take_while(|next| {
                    length += next.report.length();
                    length <= REPORTS_LIMIT
                });
                let count = fitting.count().max(1);
                let (reports, replies): (Vec<_>, Vec<_>) =
                    pending.drain(..count).map(PendingReport::stamp).unzip();
                let nodes: Vec<NodeId> = reports.iter().map(|report| report.node).collect();
                let needs_full: BTreeMap<NodeId, u64> =
                    match self.propose(Action::Reports(reports)).await {
                        Ok(Response::Reports { needs_full }) => needs_full.into_iter().collect(),
                        Ok(other) => {
                            warn!(?nodes, ?other, "reports were refused");
                            continue;
                        }
                        Err(LeadershipLost) => return,
                    };
                for (node, reply) in nodes.into_iter().zip(replies) {
                    let _ = reply.send(ReportReply {
                        needs_full: needs_full.get(&node).copied(),
                    });
                }
            }
        }
    }

    /// Proposes what is due, and runs one worker for each service that needs its provider.
    async fn dispatch(self: Arc<Self>) {
        let mut applied = self.log.applied();
        let mut workers: JoinSet<(ServiceName, Result<(), LeadershipLost>)> = JoinSet::new();
        let mut busy: BTreeSet<ServiceName> = BTreeSet::new();
        let (mut next_run, mut planned_at) = (
            self.log.with_state(|state| self.initial_schedule(state)),
            None,
        );
        loop {
            // Timers and workers wake this loop too. Only a new entry can make a switch due.
            let position = *applied.borrow_and_update();
            if planned_at.replace(position) != Some(position) {
                if self.propose_due().await.is_err() {
                    return;
                }
                self.log
                    .with_state(|state| self.update_schedule(state, &mut next_run));
            }
            let now = Instant::now();
            let (soon, mut wake) = (now + READ_AHEAD, now + ADOPTION_INTERVAL);
            for (service, at) in &mut next_run {
                if *at <= soon && busy.insert(service.clone()) {
                    let interval = self
                        .log
                        .with_state(|state| Some(self.interval(state.services.get(service)?)));
                    *at = now + interval.unwrap_or(ADOPTION_INTERVAL);
                    workers.spawn(self.clone().work(service.clone()));
                } else if *at < wake && !busy.contains(service) {
                    wake = *at;
                }
            }
            tokio::select! {
                changed = applied.changed() => if changed.is_err() { return },
                Some(done) = workers.join_next() => match done {
                    Ok((service, result)) => {
                        busy.remove(&service);
                        // If no quorum confirms this leader for long, another one is elected and this one steps down.
                        if result.is_err() {
                            sleep(UNCONFIRMED_PAUSE).await;
                        }
                    }
                    Err(panic) => {
                        warn!(%panic, "a worker failed: this leader steps down");
                        return;
                    }
                },
                () = sleep_until(wake) => {}
            }
        }
    }

    /// Proposes the switches that are due, all at once: many services may leave a region together.
    async fn propose_due(&self) -> Result<(), LeadershipLost> {
        let mut due = self.log.with_state(State::due);
        if Sabotage::OneByOne.active() {
            let is_idle = |state: &State| {
                state
                    .services
                    .values()
                    .all(|service| service.open.is_none())
            };
            due.truncate(usize::from(self.log.with_state(is_idle)));
        }
        let proposals = due.into_iter().map(async |intent| {
            let Intent {
                service, epoch, to, ..
            } = &intent;
            // `execute_switch` logs a switch that is to be written, no matter who proposed it.
            if let Response::Refused(why) = self.propose(Action::Authorise(intent.clone())).await? {
                warn!(%service, %epoch, "no switch to {to}: {why}");
            } else if let Some(text) = self
                .log
                .with_state(|state| describe_simulated(state, service, *epoch))
            {
                warn!(%service, %epoch, "{text}");
            }
            Ok(())
        });
        join_all(proposals)
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
        for service in self.log.with_state(State::finished_rollouts) {
            info!(%service, "the rollout is complete");
            self.propose(Action::Rollout {
                service,
                change: RolloutChange::Complete,
            })
            .await?;
        }
        Ok(())
    }

    /// Spreads a new leader's first reads over each service's interval, because providers limit the rate of requests.
    fn initial_schedule(&self, state: &State) -> BTreeMap<ServiceName, Instant> {
        let now = Instant::now();
        let count = u32::try_from(state.services.len()).unwrap_or(u32::MAX);
        let first_run = |i: u32, service| now + self.interval(service) / count * i;
        (0..)
            .zip(&state.services)
            .map(|(i, (name, service))| (name.clone(), first_run(i, service)))
            .collect()
    }

    /// Adds new services to the schedule, drops removed ones, and moves those whose interval has become shorter.
    fn update_schedule(&self, state: &State, next_run: &mut BTreeMap<ServiceName, Instant>) {
        let now = Instant::now();
        if !next_run.keys().eq(state.services.keys()) {
            let planned =
                |name: &ServiceName| (name.clone(), next_run.get(name).copied().unwrap_or(now));
            *next_run = state.services.keys().map(planned).collect();
        }
        for (at, service) in next_run.values_mut().zip(state.services.values()) {
            *at = (*at).min(now + self.interval(service));
        }
    }

    /// How long a service's records may wait for the leader.
    fn interval(&self, service: &ServiceState) -> Duration {
        let providers = service
            .service
            .records
            .iter()
            .filter_map(|record| self.context.providers.get(&record.provider));
        let mut without_condition = providers.filter(|provider| provider.grade() == Grade::C);
        let is_down = service
            .verdicts
            .values()
            .any(|current| current.verdict == Verdict::Down);
        let longest = if service.open.is_some() {
            Duration::ZERO
        } else if service.active.is_none() {
            // An operator probably waits for the adoption.
            ADOPTION_INTERVAL
        } else if (service.drift.is_some() || service.is_only_observed()) && is_down
            || without_condition
                .any(|provider| self.may_be_late(service, provider.longest_request()))
        {
            OUTDATED_INTERVAL
        } else {
            Duration::MAX
        };
        service.service.policy.reconcile.min(longest)
    }

    async fn work(
        self: Arc<Self>,
        service: ServiceName,
    ) -> (ServiceName, Result<(), LeadershipLost>) {
        let is_switching = self.log.with_state(|state| {
            state
                .services
                .get(&service)
                .is_some_and(|service| service.open.is_some())
        });
        if is_switching {
            self.execute_switch(&service).await;
            return (service, Ok(()));
        }
        let result = self.adopt_or_reconcile(&service).await;
        (service, result)
    }
}

/// The switch that Quorate would have made under `epoch`, if it only observes the service.
fn describe_simulated(state: &State, name: &ServiceName, epoch: Epoch) -> Option<String> {
    let last = state.services.get(name)?.history.back()?;
    (last.epoch == epoch && last.simulated).then(|| last.describe(name))
}
