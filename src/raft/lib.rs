//! Consensus: a replicated log of commands, the state that they produce, and the membership.
//!
//! The rest of the crate uses only [`Raft`]. It hides openraft's types, decides nothing by metrics, and lets a leader
//! propose only in the term that it leads. `store` documents the files on disk and their guarantees.

mod applied;
mod backup;
mod election;
mod error;
mod guard;
mod housekeeping;
#[cfg(feature = "testing")]
pub mod internals;
mod large_packets;
mod links;
mod members;
mod network;
mod pace;
mod peer_status;
mod peers;
mod quorum_check;
mod read_index;
#[cfg(any(test, feature = "testing"))]
mod rules_only;
mod server;
#[cfg(feature = "testing")]
pub mod simulated;
mod snapshot;
mod state_machine;
mod status;
pub(crate) mod store;
#[cfg(all(test, feature = "testing"))]
mod test_node;
mod types;
mod version;
mod wire;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{
    ClientWriteError, ForwardReason, ForwardToLeader, InitializeError, RaftError,
};
use openraft::impls::ProgressResponder;
use openraft::storage::RaftLogStorage;
use openraft::{Config, SnapshotPolicy};
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;

pub use self::backup::{Backup, BackupError, Restoration, StoppedNode};
use self::election::LeaderContact;
pub use self::error::{InitError, MemberError, NotApplied, NotLeader, ProposeError, StartError};
pub use self::links::BrokenLink;
use self::network::Network;
pub use self::pace::STALLED;
use self::peer_status::PeerStatuses;
pub use self::peer_status::Program;
pub use self::peers::{Peers, ReportAnswer};
pub use self::read_index::ConfirmedLeadership;
pub use self::server::PeerHandler;
use self::server::{OpenRaft, PeerServer};
use self::state_machine::StateMachine;
pub use self::status::{MemberStatus, Status};
use self::store::syncs::DurableWrites;
pub use self::store::{CreateError, OpenError, create_store};
use self::store::{LogStore, MAX_ENTRY, PendingUpgrade, StoreDir};
pub use self::types::Member;
use self::types::{CommittedLeaderId, LogId, StoredMembership, TypeConfig, position};
use quorate_base::runtime::WallClock;
use quorate_base::tls::{Identity, PeerTls};
use quorate_proto::raft::peer_service_server::{PeerService, PeerServiceServer};
use quorate_rules::{
    ClusterId, Command, Machine, MachineType, NodeId, Position, Response, State, millis,
};
use quorate_stored::recording::Recorder;

/// How long a peer may take to answer or to accept a connection before it counts as unreachable.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// After this time, the outcome of a change is unknown, unless a quorum still answers.
pub const OUTCOME_TIMEOUT: Duration = Duration::from_secs(4);
/// How long it may take to send a snapshot to a peer and install it there.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(2);
/// How long openraft's tasks may hold the store after consensus ended.
const RELEASE: Duration = Duration::from_secs(10);
/// How many entries stay in the log after a snapshot, so that a peer that was away for a short time needs no snapshot.
const KEPT_ENTRIES: u64 = 1_000;
/// How many entries one message to a peer may contain. Its bytes are limited too.
const BATCH: u64 = 128;

/// What a node needs to start.
#[derive(Debug, Clone)]
pub struct Options {
    /// The id in its store and its certificate.
    pub node: NodeId,
    /// The directory of its store, created by [`create_store`].
    pub data: PathBuf,
    /// The least round trip that is assumed between two nodes, the same on all of them. Heartbeats and elections follow from it.
    pub round_trip: Duration,
    /// Its certificate, for calls to its peers. New connections use the newest.
    pub tls: watch::Receiver<PeerTls>,
    /// The most entries between two snapshots. After half as many, a snapshot is written at the next calm moment.
    pub snapshot_every: u64,
    /// Addresses of peers that replace those in the membership, for tunnels and NAT.
    pub routes: BTreeMap<NodeId, String>,
    /// What the log is applied to.
    pub machine_type: MachineType,
    /// Records all applied entries.
    pub history: Option<Arc<Recorder>>,
    /// It learns the peers' clocks from their answers.
    pub wall: WallClock,
}

/// The leader as this node knows it. This is a hint: a leader that is cut off believes in itself for seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Leadership {
    pub term: u64,
    /// The leader of this term, if known.
    pub leader: Option<(NodeId, Member)>,
    pub is_leader: bool,
}

/// This node's consensus. Clones share it.
#[derive(Clone)]
pub struct Raft(Arc<Node>);

struct Node {
    id: NodeId,
    cluster: ClusterId,
    round_trip: Duration,
    openraft: OpenRaft,
    state_machine: StateMachine,
    peers: Peers,
    leadership: watch::Receiver<Leadership>,
    released: CancellationToken,
    /// Locked while this node changes the members.
    member_change: tokio::sync::Mutex<()>,
}

/// A store that was read and checked as a whole.
struct OpenedStore {
    cluster: ClusterId,
    node: NodeId,
    log: LogStore,
    state_machine: StateMachine,
    /// If an earlier release wrote it.
    upgrade: Option<PendingUpgrade>,
}

impl OpenedStore {
    fn open(path: &Path, machine_type: MachineType) -> Result<Self, OpenError> {
        let dir = StoreDir::open(path)?;
        let cluster = dir.cluster.clone();
        let node = dir.node;
        let upgrade = dir.begin_upgrade()?;
        let log = LogStore::open(dir)?;
        let state_machine = StateMachine::open(path, log.purged(), machine_type)?;
        Ok(Self {
            cluster,
            node,
            log,
            state_machine,
            upgrade,
        })
    }
}

impl Raft {
    /// Opens and checks the store, and joins the cluster. Consensus stays on the runtime that polls this.
    ///
    /// The box keeps openraft's code in this crate: every crate that awaits an `async fn` compiles it again.
    pub fn start(options: Options) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::open_and_join(options))
    }

    async fn open_and_join(options: Options) -> Result<Self, StartError> {
        let machine_type = options.machine_type;
        #[cfg(feature = "testing")]
        if let Some(disk) = simulated::Disk::at(&options.data) {
            let (cluster, node) = disk.owner();
            let released = CancellationToken::new();
            return Self::join(
                options,
                cluster,
                node,
                disk.log(),
                disk.writes(),
                disk.state_machine(machine_type),
                released,
            )
            .await;
        }
        let data = options.data.clone();
        let configured = options.node;
        let opened = tokio::task::spawn_blocking(move || -> Result<_, OpenError> {
            let mut store = OpenedStore::open(&data, machine_type)?;
            // The store of another node is refused below, and must stay as it is.
            if let Some(upgrade) = store.upgrade.take()
                && store.node == configured
            {
                upgrade.finish()?;
            }
            Ok(store)
        });
        let opened = opened
            .await
            .map_err(|e| StartError::Consensus(e.to_string()))?;
        let OpenedStore {
            cluster,
            node,
            log,
            state_machine,
            ..
        } = opened?;
        if let Some(history) = &options.history {
            state_machine.set_recorder(history.clone());
        }
        let (released, writes) = (log.released(), log.writes());
        let raft = Self::join(options, cluster, node, log, writes, state_machine, released).await?;
        tokio::spawn(raft.clone().store_conversion());
        Ok(raft)
    }

    /// Joins the cluster with an open log and state.
    async fn join<L: RaftLogStorage<TypeConfig>>(
        options: Options,
        cluster: ClusterId,
        node: NodeId,
        log: L,
        writes: DurableWrites,
        state_machine: StateMachine,
        released: CancellationToken,
    ) -> Result<Self, StartError> {
        let config = openraft_config(&options)?;
        let certificate = options.tls.borrow().identity().clone();
        if node != options.node {
            return Err(StartError::WrongNode {
                dir: options.data,
                store: node,
                configured: options.node,
            });
        }
        let expected = Identity::Node {
            cluster: cluster.clone(),
            id: node,
        };
        if certificate != expected {
            return Err(StartError::WrongCertificate {
                certificate,
                store: expected,
            });
        }
        let statuses = PeerStatuses::new(
            node,
            options.round_trip,
            writes,
            state_machine.clone(),
            options.wall,
        );
        let peers = Peers::new(options.tls, options.routes, statuses);
        let openraft = OpenRaft::new(
            node,
            Arc::new(config),
            Network::new(peers.clone()),
            log,
            state_machine.clone(),
        )
        .await;
        let openraft = openraft.map_err(|e| StartError::Consensus(e.to_string()))?;
        let leadership = watch_leadership(node, &openraft);
        let raft = Self(Arc::new(Node {
            id: node,
            cluster,
            round_trip: options.round_trip,
            openraft,
            state_machine,
            peers,
            leadership,
            released,
            member_change: tokio::sync::Mutex::default(),
        }));
        tokio::spawn(raft.clone().keep_a_leader());
        tokio::spawn(raft.clone().complete_changes());
        tokio::spawn(raft.clone().use_calm_moments(options.snapshot_every));
        Ok(raft)
    }

    /// This node's cluster.
    pub fn cluster(&self) -> &ClusterId {
        &self.0.cluster
    }

    /// This node's id.
    pub fn id(&self) -> NodeId {
        self.0.id
    }

    /// Forms the cluster. To be called once, on one of its first members.
    pub async fn init_cluster(&self, members: BTreeMap<NodeId, Member>) -> Result<(), InitError> {
        self.0
            .openraft
            .initialize(members)
            .await
            .map_err(|e| match e {
                RaftError::APIError(InitializeError::NotAllowed(_)) => {
                    InitError::AlreadyInitialised
                }
                RaftError::APIError(InitializeError::NotInMembers(_)) => {
                    InitError::NotAMember(self.0.id)
                }
                other => InitError::Fatal(other.to_string()),
            })
    }

    /// Adds a command to the log as the leader of exactly `term`. Returns the response once the command is applied here.
    ///
    /// Slow disks only delay that. Without a quorum, the outcome is unknown after [`OUTCOME_TIMEOUT`].
    pub async fn propose(
        &self,
        term: u64,
        command: Command,
    ) -> Result<(Position, Response), ProposeError> {
        let cbor = wire::to_cbor(&command);
        let length = cbor.len();
        if length > MAX_ENTRY {
            return Err(ProposeError::TooLong {
                length,
                max: MAX_ENTRY,
            });
        }
        // The leader applies what the bytes say, as its peers do.
        let command =
            wire::command_from_cbor(&cbor).map_err(|e| ProposeError::Fatal(e.to_string()))?;
        drop(cbor);
        let mut give_up_at = None;
        loop {
            let (responder, answer) = ProgressResponder::complete_only();
            let write = self
                .0
                .openraft
                .write(command.clone())
                .with_leader(CommittedLeaderId::new(term));
            write
                .responder(responder)
                .await
                .map_err(|e| ProposeError::Fatal(e.to_string()))?;
            let refusal = match self.while_heard(answer).await {
                Some(Ok(Ok(written))) => return Ok((position(written.log_id), written.data)),
                Some(Ok(Err(ClientWriteError::ForwardToLeader(refusal)))) => refusal,
                Some(Ok(Err(other))) => return Err(ProposeError::Unknown(other.to_string())),
                Some(Err(_)) => {
                    return Err(ProposeError::Fatal(
                        "it ended before the command was applied".to_owned(),
                    ));
                }
                None => {
                    return Err(ProposeError::Unknown(
                        "no quorum answered in time".to_owned(),
                    ));
                }
            };
            let give_up_at = *give_up_at.get_or_insert_with(|| {
                Instant::now() + lease(self.peers().statuses().pace_of_quorum().round_trip)
            });
            if refusal.reason != ForwardReason::LeaseExpired || Instant::now() >= give_up_at {
                return Err(ProposeError::NotLeader {
                    leader: known_leader(refusal),
                });
            }
            // Between distant sites, a lease often ends just before the next one arrives. Nothing was added to the log.
            tokio::time::sleep(self.0.round_trip / 4).await;
        }
    }

    /// Waits until the entry at `index` is applied here.
    pub async fn wait_applied(&self, index: u64, timeout: Duration) -> Result<(), NotApplied> {
        let mut applied = self.applied();
        // Index 0 means the first entry, or that nothing is applied yet. In the second case the term is 0 too.
        let reached = applied.wait_for(|at| at.term > 0 && at.index >= index);
        match tokio::time::timeout(timeout, reached).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(NotApplied {
                wanted: index,
                applied: self.0.state_machine.position().borrow().index,
            }),
        }
    }

    /// Reads the applied state. No entry is applied while `read` runs, so it must be quick and must not wait.
    pub fn with_state<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        self.0.state_machine.with_state(read)
    }

    /// The same with all that follows the rules. Panics unless `M` is the [type](Options::machine_type) that it was started with.
    pub fn with_machine<M: Machine, R>(&self, read: impl FnOnce(&M) -> R) -> R {
        self.0
            .state_machine
            .with_machine(|machine| read(applied::downcast(machine)))
    }

    /// The position of the last applied entry. It changes after each batch.
    pub fn applied(&self) -> watch::Receiver<Position> {
        self.0.state_machine.position()
    }

    /// The leader, as a hint. See [`Leadership`].
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.leadership.clone()
    }

    /// A backup of the applied state. `now` is the wall time in ms since 1970.
    pub fn backup(&self, now: u64) -> Backup {
        Backup::new(
            self.0.cluster.clone(),
            self.0.id,
            now,
            self.0.state_machine.applied(),
        )
    }

    /// Waits until consensus stops, and returns the reason. If it was not [`Raft::shutdown`] but a full disk, for example,
    /// the node must stop.
    pub async fn stopped(&self) -> String {
        // This channel closes with consensus. Unlike the metrics, it does not wake the caller at every heartbeat.
        let _ = self.leadership().wait_for(|_| false).await;
        let running = self
            .0
            .openraft
            .metrics()
            .borrow_watched()
            .running_state
            .clone();
        running
            .err()
            .map_or_else(|| "consensus ended".to_owned(), |fatal| fatal.to_string())
    }

    /// The member with this id, if this node knows it.
    pub fn member(&self, id: NodeId) -> Option<Member> {
        self.membership().get_node(&id).cloned()
    }

    /// The last membership in this node's log.
    fn membership(&self) -> Arc<StoredMembership> {
        let metrics = self.0.openraft.server_metrics();
        metrics.borrow_watched().membership_config.clone()
    }

    /// Leaves consensus, and waits until another process may open the store.
    pub async fn shutdown(&self) {
        if let Err(e) = self.0.openraft.shutdown().await {
            tracing::warn!(why = %e, "consensus ended with an error");
        }
        if tokio::time::timeout(RELEASE, self.0.released.cancelled())
            .await
            .is_err()
        {
            tracing::warn!("consensus ended, but the store is still locked");
        }
    }

    /// The service for this node's peer listener, which must require client certificates.
    pub fn peer_service(
        &self,
        handler: Arc<dyn PeerHandler>,
    ) -> PeerServiceServer<impl PeerService + use<>> {
        PeerServer::service(self.clone(), handler)
    }

    /// Calls to the other nodes.
    pub fn peers(&self) -> &Peers {
        &self.0.peers
    }

    fn contact(&self) -> &LeaderContact {
        self.0.peers.contact()
    }

    pub(crate) fn openraft(&self) -> &OpenRaft {
        &self.0.openraft
    }

    /// The last committed entry that this node knows of.
    pub(crate) fn committed(&self) -> Option<LogId> {
        let metrics = self.0.openraft.metrics();
        metrics.borrow_watched().local_committed
    }
}

/// How long a voter that heard from the leader elects no other.
fn lease(round_trip: Duration) -> Duration {
    round_trip * 9 / 2
}

fn known_leader(to: ForwardToLeader<TypeConfig>) -> Option<(NodeId, Member)> {
    to.leader_id.zip(to.leader_node)
}

fn openraft_config(options: &Options) -> Result<Config, StartError> {
    let (round_trip, lease) = (options.round_trip, lease(options.round_trip));
    let config = Config {
        cluster_name: "quorate".to_owned(),
        // `election` has its own timers. These give openraft its lease, and leave room for it.
        heartbeat_interval: millis(round_trip * 4),
        election_timeout_min: millis(round_trip * 17 / 4),
        election_timeout_max: millis(lease),
        enable_elect: false,
        enable_heartbeat: false,
        install_snapshot_timeout: millis(SNAPSHOT_TIMEOUT),
        max_payload_entries: BATCH,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(options.snapshot_every.max(1)),
        max_in_snapshot_log_to_keep: KEPT_ENTRIES.min(options.snapshot_every),
        purge_batch_size: 64.min(options.snapshot_every.max(1)),
        // The heartbeats of a leader without a quorum could keep a connected quorum from electing.
        quorum_loss_probe_interval: Some(millis(lease * 2)),
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        allow_log_reversion: Some(false),
        // One node never has more useful work waiting.
        api_channel_size: Some(4_096),
        notification_channel_size: Some(4_096),
        ..Config::default()
    };
    config
        .validate()
        .map_err(|e| StartError::Consensus(e.to_string()))
}

/// Publishes the leader from openraft's metrics, until consensus ends.
fn watch_leadership(me: NodeId, openraft: &OpenRaft) -> watch::Receiver<Leadership> {
    let mut metrics = openraft.server_metrics();
    let read = move |metrics: &openraft::metrics::RaftServerMetrics<TypeConfig>| {
        let leader = metrics.current_leader;
        let member = leader.and_then(|id| metrics.membership_config.get_node(&id).cloned());
        Leadership {
            term: metrics.vote.leader_id.term,
            leader: leader.zip(member),
            is_leader: leader == Some(me) && metrics.state.is_leader(),
        }
    };
    let (sender, receiver) = watch::channel(read(&metrics.borrow_watched()));
    tokio::spawn(async move {
        while metrics.changed().await.is_ok() {
            let now = read(&metrics.borrow_watched());
            sender.send_if_modified(|last| {
                let changed = *last != now;
                *last = now;
                changed
            });
        }
        sender.send_modify(|last| (last.is_leader, last.leader) = (false, None));
    });
    receiver
}
