//! What only the leader does: propose due decisions, and deliver them to the records.
//!
//! ```text
//! proposals: due ─▶ propose the intent ─▶ (committed; `apply` checks again)
//!                                              │
//! delivery, a loop for each record:            └▶ ReadIndex ─▶ read ─▶ conditional write ─▶ read back ─▶ ask every nameserver
//!                                                 └────────── under a lease that is renewed ─────────┘
//! ```
//! A node's belief that it leads decides nothing. Proposals carry the term, and the log refuses those of another term. A write
//! names a committed intent, begins only after a quorum confirmed the leader, and goes on only while a quorum confirms it
//! (invariant 2). A node that loses leadership drops its work. Its successor finds the intent in the state and continues under
//! the same epoch (invariant 10).

mod admission;
pub mod adopt;
mod adopt_choice;
mod background;
mod bursts;
mod changes;
mod delivery;
mod dispatch;
mod fences;
mod foreign;
mod gates;
mod guards;
mod high_ttl;
mod late_writes;
mod lease;
mod measure;
mod nameservers;
mod pace;
pub mod plan;
mod proposals;
mod provider_test;
mod publication;
pub mod reconcile;
mod reminders;
mod reports;
mod scratch_edits;
mod steps;
mod telemetry;
mod term_clocks;
mod term_state;
#[cfg(test)]
mod tests;
mod turns;
mod unread;
mod verdict_log;
mod write;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;

pub use fences::FenceOutcome;
pub use guards::Guards;
pub use nameservers::{NameData, NameserverReply};
pub use provider_test::{ProviderTest, ProviderTestError, ProviderTestReport, TestProgress};
pub use reminders::Reminders;
pub use reports::ReportReply;
pub use scratch_edits::RefusedServices;
pub use steps::Actions;
pub use term_clocks::TermClocks;
pub use term_state::TermState;
pub use verdict_log::{VerdictChange, VerdictLog};

use quorate_aws::dynamodb::Tables;
use quorate_base::runtime::WallClock;
use quorate_providers::Providers;
use quorate_rules::{
    Action, ClusterId, Command, DnsRound, LogTime, NameserverLine, Position, Record, Response,
    RrSet, Sabotage, ServiceName, ServiceState, Services, Version, WatchedDns, millis,
};
use quorate_telling::ClusterState;

/// The pause after no quorum confirmed the leader.
const UNCONFIRMED_PAUSE: Duration = Duration::from_millis(200);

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
    fn with_state<R>(&self, read: impl FnOnce(&ClusterState) -> R) -> R;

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
    /// Asks every nameserver of the record's zone once whether it answers `wanted`. Empty if DNS cannot show such values.
    async fn ask(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine>;

    /// Whether the node's file names the nameservers of this record.
    fn are_configured(&self, _record: &Record) -> bool {
        false
    }

    /// As [`Self::ask`], with the TTL of each answer that differs only by a higher one.
    async fn ask_with_ttls(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverReply> {
        let reply = |line| NameserverReply {
            line,
            higher_ttl: None,
            data: None,
        };
        let lines = self.ask(record, wanted).await;
        lines.into_iter().map(reply).collect()
    }

    /// What a wildcard answers for the record's name, in words, if these are other values than `wanted`.
    async fn wildcard_answer(&self, _: &Record, _wanted: &RrSet) -> Option<String> {
        None
    }

    /// Asks for the names of a service without records. `None` if there is no DNS to ask.
    async fn ask_watched(&self, _: &WatchedDns) -> Option<DnsRound> {
        None
    }

    /// Whether they show that the record's name exists, with records of any type.
    async fn knows_name(&self, _: &Record) -> bool {
        false
    }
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
    /// Stamps commands with the time of day.
    pub wall: WallClock,
    /// What rollouts check besides the verdicts.
    pub guards: Arc<dyn Guards>,
    /// What gates and steps call.
    pub actions: Arc<dyn Actions>,
    /// Where replication is measured.
    pub tables: Arc<dyn Tables>,
    /// The interval between two heartbeats in a table.
    pub heartbeat: Duration,
    /// When the heartbeats of earlier leaders were written.
    pub term_clocks: TermClocks,
}

/// The leader's work during one term.
pub struct Leader<L> {
    log: Arc<L>,
    context: LeaderContext,
    term_state: Arc<TermState>,
    reports: mpsc::Sender<reports::PendingReport>,
    admission: admission::Admission,
    lease: lease::SharedLease,
    cues: pace::Cues,
    changes: changes::Changes,
    bursts: bursts::Bursts,
    background: background::BackgroundLimiter,
    scratch_edits: scratch_edits::ScratchEdits,
}

impl<L: Log> Leader<L> {
    /// Leads until leadership is lost or `cancel` is triggered, and is published in `local_leader` meanwhile.
    ///
    /// `term_state` is kept by the caller from one run to the next. The caller has raised the state to [`Version::LAST_RELEASE`] at least.
    pub async fn run(
        log: Arc<L>,
        context: LeaderContext,
        term: u64,
        term_state: &mut Option<Arc<TermState>>,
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
        if !confirmed {
            return;
        }
        term_state.take_if(|earlier| earlier.term != term);
        let term_state = term_state
            .get_or_insert_with(|| log.with_state(|state| TermState::begin(term, state)))
            .clone();
        let (reports, inbox) = mpsc::channel(reports::PENDING_LIMIT);
        let leader = Arc::new(Self {
            log,
            bursts: bursts::Bursts::new(&context.providers),
            background: background::BackgroundLimiter::new(&context.providers),
            context,
            term_state,
            reports,
            admission: admission::Admission::default(),
            lease: lease::SharedLease::expired(),
            cues: pace::Cues::default(),
            changes: changes::Changes::default(),
            scratch_edits: scratch_edits::ScratchEdits::default(),
        });
        local_leader.send_replace(Some(leader.clone()));
        metrics::counter!("quorate_leaderships_total").increment(1);
        info!(term, "became leader");
        tokio::select! {
            () = leader.clone().log_reports(inbox) => {}
            () = leader.clone().dispatch() => {}
            () = leader.keep_lease() => {}
            () = leader.clone().measure() => {}
            () = leader.edit_scratch_records() => {}
            () = leader.clone().finish_earlier_tests() => {}
            () = cancel.cancelled() => {}
        }
        local_leader.send_replace(None);
        info!(term, "stepped down");
    }

    /// The term in which this node leads.
    pub fn term(&self) -> u64 {
        self.term_state.term
    }

    /// The log time that an entry would get now.
    pub fn now(&self) -> LogTime {
        self.term_state.now()
    }

    /// Commits and applies an action.
    pub async fn propose(&self, action: Action) -> Result<Response, LeadershipLost> {
        self.commit(action).await.map(|(_, response)| response)
    }

    /// Commits and applies an action, and returns its place in the log too.
    pub async fn commit(&self, action: Action) -> Result<(Position, Response), LeadershipLost> {
        let _turn = self.admission.turn(&action).await;
        let wall = millis(self.context.wall.now());
        let deciding = telemetry::service_to_decide(&action);
        // The end of its last step ends a switch.
        let stepping = match action.inner() {
            Action::Step { service, .. } | Action::Intervene { service, .. } => {
                Some(service.clone())
            }
            _ => None,
        };
        let command = Command::stamped(self.term_state.now(), wall, action);
        let (position, response) = self.log.propose(self.term(), command).await?;
        if let Some(name) = stepping {
            self.with_service(&name, |_, service| {
                telemetry::note_progress(service, position)
            });
        }
        if let Some(name) = deciding {
            self.with_service(&name, |_, service| {
                telemetry::note_switch_without_records(service, position);
            });
        }
        Ok((position, response))
    }

    fn version(&self) -> Version {
        self.log.with_state(|state| state.version().number)
    }

    /// A cheap copy of the applied services, to read without the state's lock.
    fn services(&self) -> Services {
        self.log.with_state(|state| state.services().clone())
    }

    /// Reads the applied state of one service; `None` if it was removed.
    fn with_service<R>(
        &self,
        name: &ServiceName,
        read: impl FnOnce(&ClusterState, &ServiceState) -> R,
    ) -> Option<R> {
        self.log
            .with_state(|state| Some(read(state, state.services().get(name)?)))
    }

    /// Whether the service exists, and the condition holds for it.
    fn service_is(
        &self,
        name: &ServiceName,
        condition: impl FnOnce(&ServiceState) -> bool,
    ) -> bool {
        self.with_service(name, |_, service| condition(service)) == Some(true)
    }

    /// Every entry wakes the caller. Where the condition is about one service, use [`Self::wait_for_service`].
    async fn wait_for_state(&self, is_reached: impl Fn(&ClusterState) -> bool) {
        let mut applied = self.log.applied();
        while !self.log.with_state(&is_reached) {
            if applied.changed().await.is_err() {
                // The node is stopping, and this task with it.
                return std::future::pending().await;
            }
        }
    }
}
