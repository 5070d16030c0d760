//! One node: connects consensus, probes, the leader's work and the servers. Only this module starts long-running tasks.
//!
//! ```text
//! probes ─▶ tracker ─▶ reporter ─▶ leader (on some node) ─▶ log ─▶ state ─▶ catalogue ─▶ probes
//!                                     │                             └─▶ public API, metrics
//!                                     └─▶ providers
//! ```
//! Nothing here decides. Raft's word on who leads only starts and stops a [`Leader`], and the log checks each of its steps.

mod action_checks;
mod actions;
mod certificates;
mod channels;
mod cluster;
pub mod config_check;
mod defaults;
mod disk;
mod dns_watch;
mod following;
mod forwarding;
mod guards;
mod handover;
mod http_port;
mod inspection;
mod isolation;
mod leftovers;
mod log;
mod member_health;
mod news_pace;
mod notices;
mod page;
mod peers;
mod record_checks;
mod reload;
mod reporter;
mod selection;
mod sending;
mod setup_checks;
mod standing;
mod supersession;
mod table_checks;
pub mod upgrade_check;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::runtime::{Builder, Handle};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

pub use self::certificates::check;
pub use self::reload::Reloads;
use self::{
    actions::FileActions, certificates::CertificateSource, guards::GuardReader,
    handover::WriteChecks, http_port::HttpPort, log::RaftLog, standing::QuorumSign,
    supersession::SupersessionCheck,
};
use quorate_api::connections::Limits;
use quorate_api::forwarding::Forwarders;
use quorate_api::lease_holders::LeaseHolders;
use quorate_api::{grpc, http, public};
use quorate_aws as aws;
use quorate_aws::dynamodb::{DynamoDb, Tables};
use quorate_base::runtime::{self, Listener, WallClock};
use quorate_base::tls::{Identity, PeerTls, TlsError};
use quorate_config::Config;
use quorate_inspect::{self as inspect, actions::ActionChecker};
use quorate_leader::{Actions, Leader, LeaderContext, Nameservers, TermClocks};
use quorate_probe::{self as probe, Control, Phase, Prober};
use quorate_providers::Providers;
use quorate_providers::config::{BuildError, build};
use quorate_providers::inspect::read_only;
use quorate_raft::{Options, Raft, StartError};
use quorate_rules::{Catalogue, Check, NodeId, millis};
use quorate_setup_checks::{Checker, PublicDns};
use quorate_stored::recording::Recorder;
use quorate_telling::ClusterState;

/// The most log entries between two snapshots. A calm node writes one after half as many: about six hours at an entry every two seconds.
pub const SNAPSHOT_EVERY: u64 = 20_000;
/// How long a background thread waits for more work. An idle one keeps its stack and its cache of the heap.
pub const THREAD_KEEP_ALIVE: Duration = Duration::from_secs(1);
/// How many inspections a node makes at a time. Providers limit how often they are asked.
const INSPECTIONS: usize = 2;
/// How many previews it makes besides, at providers without a limit.
const PREVIEWS: usize = 32;
/// The pause before a leader that no quorum confirmed tries again.
const LEADER_RETRY: Duration = Duration::from_millis(200);

/// Why a node did not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("cannot use the certificates of [tls]: {0}")]
    Tls(#[from] TlsError),
    #[error("cannot use `http_certificate` and `http_key` of [node]: {0}")]
    HttpTls(TlsError),
    #[error("{}: this certificate is for {found}, set `certificate` and `key` of [tls] to those of {wanted}", path.display())]
    OtherCertificate {
        path: PathBuf,
        /// The certificate's identity.
        found: Box<Identity>,
        /// The configured identity.
        wanted: Box<Identity>,
    },
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Providers(Vec<BuildError>),
    #[error("cannot listen on {address}: {error}; see `public_http` of [node]")]
    ListenInPublic {
        address: SocketAddr,
        error: io::Error,
    },
    /// The address is in use, or belongs to another machine.
    #[error("cannot listen on {address}: {error}; see `listen` and `http` of [node]")]
    Listen {
        address: SocketAddr,
        error: io::Error,
    },
    /// The store cannot be opened, or consensus cannot start.
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(
        "the disk is full ({free_mib} MiB are free in {}, and a node needs {}): make space, then start this node again",
        dir.display(),
        disk::NEEDED_MIB
    )]
    DiskFull {
        /// A directory on it.
        dir: PathBuf,
        /// Its free space.
        free_mib: u64,
    },
    #[error("the node stops because consensus did: {0}")]
    Consensus(String),
    #[error("serving failed: {0}")]
    Serve(String),
}

/// A running node, as its tasks and servers share it.
pub struct Node {
    raft: Raft,
    prober: Prober,
    is_disk_scarce: AtomicBool,
    /// The leader's work, while this node leads.
    local_leader: watch::Receiver<Option<Arc<Leader<RaftLog>>>>,
    /// When this node last applied an entry.
    last_applied: watch::Sender<Option<Instant>>,
    quorum_sign: watch::Sender<QuorumSign>,
    fences: watch::Sender<SupersessionCheck>,
    /// Which peers answer and can store.
    reachable_peers: watch::Receiver<BTreeMap<NodeId, bool>>,
    history: Option<Arc<Recorder>>,
    page_url: Option<quorate_config::PageUrl>,
    /// For the operations that peers ask for.
    this: Weak<Self>,
    lease_holders: LeaseHolders,
    forwarders: Forwarders,
    inspect_context: inspect::InspectContext,
    inspections: Semaphore,
    previews: Semaphore,
    write_checks: Mutex<WriteChecks>,
    action_checker: ActionChecker,
    action_book: Mutex<action_checks::Book>,
    setup_checker: Checker,
    setup_book: Mutex<setup_checks::Book>,
    /// As [`NodeDeps::refusals`].
    refusals: Arc<Notify>,
    /// `None` if [`NodeDeps::actions`] replaces them.
    file_actions: Option<Arc<FileActions>>,
    tls: watch::Receiver<PeerTls>,
    public_port: Option<SocketAddr>,
    known_channels: Mutex<channels::KnownChannels>,
    /// Locked from the look at the version to the commit, so that no hold is accepted in between.
    version_change: tokio::sync::Mutex<()>,
}

/// Resolves when a node must stop.
pub type Shutdown<'a> = LocalBoxFuture<'a, ()>;
/// A node at work. The box keeps its code in this crate: every crate that awaits an `async fn` compiles it again.
pub type Running<'a> = LocalBoxFuture<'a, Result<(), RunError>>;

/// Runs a node until `shutdown` resolves or something fails that it cannot go on without. At SIGHUP it reads `file` and its
/// certificates again.
///
/// # Errors
/// Why it did not start, or stopped; says what to do.
pub fn run(config: Config, file: PathBuf, shutdown: Shutdown<'_>) -> Running<'_> {
    Box::pin(serve_as_configured(config, file, shutdown))
}

async fn serve_as_configured(
    config: Config,
    file: PathBuf,
    shutdown: Shutdown<'_>,
) -> Result<(), RunError> {
    let dns = build(&config.providers, vec![]).map_err(RunError::Providers)?;
    let hangups =
        signal(SignalKind::hangup()).map_err(|error| RunError::Serve(error.to_string()))?;
    // With threads of their own, probes and heartbeats wait neither for each other nor for thousands of deliveries.
    let thread = |name: &str| {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name(name)
            .thread_keep_alive(THREAD_KEEP_ALIVE)
            .enable_all()
            .build();
        runtime.map_err(|error| RunError::Serve(error.to_string()))
    };
    let probes = thread("probes")?;
    let consensus = thread("consensus")?;
    let (reloaded, reloads) = watch::channel(None);
    let deps = NodeDeps {
        providers: dns.providers.clone(),
        nameservers: Arc::new(dns.nameservers.clone()),
        public_dns: Arc::new(dns.nameservers),
        refusals: Arc::default(),
        guard_programs: file.with_file_name("guards"),
        wall: WallClock::default(),
        snapshot_every: SNAPSHOT_EVERY,
        reload: Arc::default(),
        reloads,
        tables: None,
        actions: None,
        probes: probes.handle().clone(),
        consensus: consensus.handle().clone(),
    };
    let reloading = tokio::spawn(reload::read_on_hangup(
        hangups,
        file,
        dns.providers,
        deps.reload.clone(),
        deps.refusals.clone(),
        reloaded,
    ));
    let ended = run_with(config, deps, shutdown).await;
    reloading.abort();
    probes.shutdown_background();
    consensus.shutdown_background();
    ended
}

/// What a node depends on besides its peers and its disk. A simulation replaces it.
pub struct NodeDeps {
    /// Where records are written.
    pub providers: Providers,
    /// How the leader checks that the world sees a switch.
    pub nameservers: Arc<dyn Nameservers>,
    /// What the checks of a set-up ask.
    pub public_dns: Arc<dyn PublicDns>,
    /// Notified when a provider fails a check, which may be for an old secret.
    pub refusals: Arc<Notify>,
    /// The directory with the programs of guards. No program outside it can be a guard.
    pub guard_programs: PathBuf,
    /// The time of day.
    pub wall: WallClock,
    /// The most log entries between two snapshots.
    pub snapshot_every: u64,
    /// Asks the node to read its certificates again.
    pub reload: Arc<Notify>,
    /// Brings new secrets.
    pub reloads: Reloads,
    /// Where replication is measured, in place of `DynamoDB`.
    pub tables: Option<Arc<dyn Tables>>,
    /// What gates and steps call, in place of the file's actions.
    pub actions: Option<Arc<dyn Actions>>,
    /// Where the probes run.
    pub probes: Handle,
    /// Where Raft and the connections between nodes run.
    pub consensus: Handle,
}

/// Runs a node as [`run`] does, but with these dependencies in place of the configured ones.
///
/// # Errors
/// As [`run`].
pub fn run_with(config: Config, deps: NodeDeps, shutdown: Shutdown<'_>) -> Running<'_> {
    Box::pin(serve(config, deps, shutdown))
}

async fn serve(config: Config, deps: NodeDeps, shutdown: Shutdown<'_>) -> Result<(), RunError> {
    let certificate_source = CertificateSource::new(&config);
    let (new_tls, tls) = watch::channel(certificate_source.load()?);
    let limits = Limits::for_descriptors(runtime::raise_descriptor_limit());
    let address = config.node.listen;
    let listener = Listener::bind(address)
        .await
        .map_err(|error| RunError::Listen { address, error })?;
    let http_port = match config.node.http {
        Some(address) => Some(HttpPort::bind(address, config.http_access.clone()).await?),
        None => None,
    };
    let public_port = match config.node.public_http {
        Some(address) => Some(
            Listener::bind(address)
                .await
                .map_err(|error| RunError::ListenInPublic { address, error })?,
        ),
        None => None,
    };
    disk::check(&config.node.data)?;
    let history = start_history(&config);
    let starting = Raft::start(Options {
        machine_type: ClusterState::TYPE,
        node: config.node.id,
        data: config.node.data.clone(),
        round_trip: config.timing.round_trip,
        tls: tls.clone(),
        snapshot_every: deps.snapshot_every,
        routes: BTreeMap::new(),
        history: history.clone(),
        wall: deps.wall.clone(),
    });
    let raft = runtime::run_on(&deps.consensus, starting).await?;

    let mut tasks = JoinSet::new();
    let (peers_control, peers_control_works) = watch::channel(true);
    let (peers, reachable_peers) = watch::channel(BTreeMap::new());
    tasks.spawn(Node::watch_peers(raft.clone(), peers_control, peers));
    tasks.spawn(raft.clone().check_large_packets());
    let (catalogue, catalogue_seen) = watch::channel(Arc::new(Catalogue::default()));
    let (failing, failing_seen) = watch::channel(BTreeSet::new());
    let (phase, phase_seen) = watch::channel(Phase { rank: 0, sites: 1 });
    let aws = aws::Access::new(config.dynamodb.aws.clone());
    let dynamodb = DynamoDb::new(aws.clone());
    let tables = deps.tables.unwrap_or_else(|| Arc::new(dynamodb.clone()));
    let probe_client = probe::Client::new(config.probes.clone(), probe::public_roots(), dynamodb);
    probe_client.set_access(config.probe_access.clone());
    let options = probe::Options {
        node: config.node.id,
        controls: controls(&config, peers_control_works),
        client: probe_client.clone(),
        has_metrics: config.node.has_probe_metrics,
    };
    let prober = {
        let _there = deps.probes.enter();
        probe::start(options, catalogue_seen, failing_seen, phase_seen)
    };
    prober.tracker().set_heartbeat(config.dynamodb.heartbeat);
    let channels = Arc::new(config.channels);
    for channel in channels.iter() {
        let name = quorate_rules::digest(channel.name.as_bytes());
        channel.keep_backlog_in(config.node.data.join("mail").join(name));
    }
    let of_file = Arc::new(FileActions {
        cluster: config.node.cluster.clone(),
        at_start: config.actions,
        reloads: deps.reloads.clone(),
    });
    let file_actions = deps.actions.is_none().then(|| of_file.clone());
    let actions = deps.actions.unwrap_or(of_file);
    actions::lend_to_probes(actions.clone(), &probe_client);
    let (leader_sender, local_leader) = watch::channel(None);
    let node = Arc::new_cyclic(|this| Node {
        prober,
        local_leader,
        last_applied: watch::channel(None).0,
        quorum_sign: watch::Sender::new(QuorumSign::NoneSince(Instant::now())),
        fences: watch::Sender::default(),
        reachable_peers,
        history: history.clone(),
        page_url: config.node.page_url.clone(),
        this: this.clone(),
        lease_holders: LeaseHolders::default(),
        forwarders: Forwarders::default(),
        inspect_context: inspect::InspectContext {
            node: config.node.id,
            bursts: inspect::Bursts::default(),
            cluster: config.node.cluster.clone(),
            providers: read_only(&deps.providers),
            nameservers: deps.nameservers.clone(),
            prober: probe_client.clone(),
            tables: tables.clone(),
            channels: channels.clone(),
        },
        inspections: Semaphore::new(INSPECTIONS),
        previews: Semaphore::new(PREVIEWS),
        write_checks: Mutex::default(),
        action_checker: ActionChecker::new(actions.clone()),
        action_book: Mutex::default(),
        setup_checker: Checker::new(
            probe_client.clone(),
            deps.public_dns,
            read_only(&deps.providers),
        ),
        setup_book: Mutex::default(),
        is_disk_scarce: AtomicBool::new(false),
        refusals: deps.refusals,
        file_actions,
        tls: tls.clone(),
        public_port: config.node.public_http,
        known_channels: Mutex::default(),
        version_change: tokio::sync::Mutex::default(),
        raft: raft.clone(),
    });
    let term_clocks = TermClocks::default();
    let context = LeaderContext {
        cluster: config.node.cluster.clone(),
        providers: deps.providers,
        nameservers: deps.nameservers,
        wall: deps.wall,
        actions: actions.clone(),
        guards: Arc::new(GuardReader {
            client: node.inspect_context.prober.clone(),
            actions: ActionChecker::new(actions),
            raft: raft.clone(),
            site: config.node.site.clone(),
            programs: deps.guard_programs,
        }),
        tables,
        heartbeat: config.dynamodb.heartbeat,
        term_clocks: term_clocks.clone(),
    };
    tasks.spawn(node.clone().note_entries());
    tasks.spawn(node.clone().follow_catalogue(catalogue));
    tasks.spawn(node.clone().follow_sites(failing, phase));
    tasks.spawn(node.clone().follow_verdicts());
    tasks.spawn(run_leader(raft.clone(), context, leader_sender));
    tasks.spawn(node.clone().report(config.timing.report, term_clocks));
    tasks.spawn(node.clone().watch_quorum());
    tasks.spawn(node.clone().watch_fences());
    tasks.spawn(node.clone().check_records());
    tasks.spawn(node.clone().check_tables());
    tasks.spawn(node.clone().check_setups());
    tasks.spawn(node.clone().check_actions(deps.reloads.clone()));
    tasks.spawn(node.clone().watch_dns(config.probes.clone()));
    tasks.spawn(node.clone().watch_links());
    tasks.spawn(node.clone().watch_forwarding());
    tasks.spawn(node.clone().watch_own_disk());
    tasks.spawn(node.clone().watch_own_clock());
    tasks.spawn(reload::replace_secrets(
        deps.reloads.clone(),
        aws,
        probe_client,
        channels.clone(),
    ));
    tasks.spawn(node.clone().log_membership_outcomes());
    tasks.spawn(node.clone().take_version_when_due());
    tasks.spawn(node.clone().keep_defaults_current());
    tasks.spawn(
        node.clone()
            .run_notifications(config.node.site.clone(), channels),
    );

    let stop = CancellationToken::new();
    let api = grpc::api(node.clone(), stop.clone())
        .await
        .map_err(|error| RunError::Serve(error.to_string()))?;
    let routes = api.routes.add_service(raft.peer_service(node.clone()));
    tasks.spawn(node.clone().report_standing(api.health));
    if let Some(port) = http_port {
        let serving = port.serve(node.clone(), limits.http, deps.reloads, stop.clone());
        tasks.spawn(node.clone().after_asking_peers(serving));
    }
    if let Some(port) = public_port {
        let app = public::router(node.clone());
        let serving = http::serve_public(port, limits.public, app, stop.clone());
        tasks.spawn(node.clone().after_asking_peers(serving));
    }
    tasks.spawn(certificates::renew(
        certificate_source,
        new_tls,
        deps.reload,
    ));
    let cluster = config.node.cluster.clone();
    let serving = grpc::serve(
        grpc::Port {
            listener,
            consensus: deps.consensus,
        },
        tls,
        limits,
        cluster,
        node.clone(),
        routes,
        stop.cancelled(),
    );
    let (id, site, cluster, listen) = (
        config.node.id,
        &config.node.site,
        &config.node.cluster,
        config.node.listen,
    );
    info!(node = id, %site, %cluster, %listen, "node started");
    let stop_in_order = async {
        let why = tokio::select! {
            () = shutdown => Ok(()),
            full = disk::watch(&config.node.data, &node.is_disk_scarce) => full,
        };
        raft.hand_over().await;
        why
    };
    let ended = tokio::select! {
        ended = stop_in_order => ended,
        why = raft.stopped() => Err(RunError::Consensus(why)),
        served = serving => served.map_err(|error| RunError::Serve(error.to_string())),
        Some(task) = tasks.join_next() => {
            let why = task.err().map_or_else(|| "it returned".to_owned(), |error| error.to_string());
            Err(RunError::Consensus(format!("a task of the node ended: {why}")))
        }
    };
    stop.cancel();
    // The leader's work ends before consensus does, so that no write outlives the leadership that began it.
    tasks.shutdown().await;
    raft.shutdown().await;
    if let Some(history) = history {
        // Openraft's tasks may use it a while longer.
        let _ = tokio::task::spawn_blocking(move || history.flush()).await;
    }
    match &ended {
        Ok(()) => info!("node stopped"),
        Err(why) => error!("node stopped: {why}"),
    }
    ended
}

/// Starts recording the history. A node works without one.
fn start_history(config: &Config) -> Option<Arc<Recorder>> {
    let settings = config.history?;
    let dir = config.node.data.join("history");
    match Recorder::start(&dir, settings, config.node.cluster.clone(), config.node.id) {
        Ok(recorder) => Some(Arc::new(recorder)),
        Err(error) => {
            warn!(
                "no history is recorded until the next start: {}: {error}",
                dir.display()
            );
            None
        }
    }
}

fn controls(config: &Config, peers: watch::Receiver<bool>) -> Vec<Control> {
    let name = |check: &Check| match check {
        Check::Http(check) => format!("http {}:{}", check.target.host, check.target.port),
        Check::Tcp(check) => format!("tcp {}:{}", check.target.host, check.target.port),
        Check::Dns(check) => format!("dns {}:{}", check.target.host, check.target.port),
        Check::Grpc(check) => format!("grpc {}:{}", check.target.host, check.target.port),
        Check::Dynamodb(check) => {
            format!("dynamodb {} in {}", check.table.table, check.table.region)
        }
        Check::Database(_) => check.to_string(),
    };
    let configured = config.controls.iter().map(|probe| Control::Probe {
        name: name(&probe.check),
        probe: probe.clone(),
    });
    configured
        .chain([Control::External {
            name: "peers".into(),
            works: peers,
        }])
        .collect()
}

/// Stores the value, and wakes the receivers only if it has changed.
fn update<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|old| {
        let is_new = *old != value;
        *old = value;
        is_new
    });
}

/// Runs a [`Leader`] in each term in which Raft says that this node leads.
async fn run_leader(
    raft: Raft,
    context: LeaderContext,
    local_leader: watch::Sender<Option<Arc<Leader<RaftLog>>>>,
) {
    let mut leadership = raft.leadership();
    let (mut term_state, mut warned_in) = (None, None);
    loop {
        let (term, is_leader) = {
            let current = leadership.borrow_and_update();
            (current.term, current.is_leader)
        };
        if !is_leader {
            if leadership.changed().await.is_err() {
                return;
            }
            continue;
        }
        let wall = millis(context.wall.now());
        if let Err(why) = raft.raise_version(term, wall).await {
            if warned_in.replace(term) != Some(term) {
                warn!(term, "the cluster version is not committed yet: {why}");
            }
            sleep(LEADER_RETRY).await;
            continue;
        }
        let cancel = CancellationToken::new();
        let (log, context) = (Arc::new(RaftLog(raft.clone())), context.clone());
        let leader = Leader::run(
            log,
            context,
            term,
            &mut term_state,
            local_leader.clone(),
            cancel.clone(),
        );
        let leadership_ends = async {
            let _ = leadership
                .wait_for(|current| !current.is_leader || current.term != term)
                .await;
        };
        tokio::pin!(leader, leadership_ends);
        tokio::select! {
            // In a handover the work ends a moment before the leadership does.
            () = &mut leader => {
                let is_still_leader = timeout(LEADER_RETRY, leadership_ends).await.is_err();
                if is_still_leader && warned_in.replace(term) != Some(term) {
                    warn!(term, "no quorum confirms this leader: it keeps trying");
                }
            }
            () = &mut leadership_ends => {
                cancel.cancel();
                leader.await;
            }
        }
    }
}
