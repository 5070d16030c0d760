//! The simulated cluster: real nodes with simulated disks, clocks and network, two regions with seven services, two controls and an
//! operator.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use quorate::api::grpc::errors;
use quorate::config::Config;
use quorate::config::networks::Networks;
use quorate::core::{Check, Epoch, NodeId, Probe, Target, TcpCheck};
use quorate::node::{self, NodeDeps};
use quorate::proto::v1 as pb;
use quorate::proto::v1::admin_service_client::AdminServiceClient;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;
use quorate::providers::Grade;
use quorate::raft::simulated::Disk;
use quorate::runtime::simulated::ClockShift;
use quorate::runtime::{self, WallClock};
use quorate::tls::{ANY_NODE, Identity, PeerTls, Role};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};
use tonic_types::StatusExt;

use crate::simulation::clock::{self, TICK};
use crate::simulation::tables::GlobalTable;
use crate::simulation::world::{SimulatedNameservers, World};

pub const CLUSTER: &str = "sim";
/// The number of nodes. The first three form the cluster, the others may be added.
pub const NODES: u64 = 5;
pub const SITES: [&str; 5] = ["paris", "oslo", "rome", "bern", "cork"];
pub const REGIONS: [&str; 2] = ["west", "east"];

/// A service of the simulation. All of them run in the same regions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SimulatedService {
    pub name: &'static str,
    /// The name of its provider is the provider's grade.
    provider: &'static str,
    /// Whether it is down where the database is down that several services share.
    pub needs_database: bool,
    /// Whether traffic returns to the first region automatically.
    has_failback: bool,
}

const fn service(name: &'static str, provider: &'static str) -> SimulatedService {
    SimulatedService {
        name,
        provider,
        needs_database: false,
        has_failback: false,
    }
}

pub const SERVICES: [SimulatedService; 7] = [
    service("strict", "a"),
    service("loose", "c"),
    SimulatedService {
        needs_database: true,
        ..service("shop", "a")
    },
    SimulatedService {
        needs_database: true,
        ..service("forum", "c")
    },
    SimulatedService {
        has_failback: true,
        ..service("blog", "a")
    },
    SimulatedService {
        has_failback: true,
        needs_database: true,
        ..service("news", "c")
    },
    service("test", "a"),
];
/// The service that people forget: it goes down for good, and nobody cares.
pub const FORGOTTEN: &str = "test";

/// The address of a region that a person mistypes.
pub const MISTYPED: &str = "192.0.2.66";
/// How often a region is probed, and how long a probe may take.
pub const INTERVAL: Duration = Duration::from_secs(1);
pub const TIMEOUT: Duration = Duration::from_millis(500);
pub const FALL: u32 = 3;
/// The shortest time in ms in which a policy with this `fall` notices an outage.
pub fn floor(fall: u32) -> u64 {
    u64::try_from((INTERVAL * (fall - 1) + TIMEOUT).as_millis()).unwrap()
}

/// How long an opinion counts.
pub const OPINION_TTL: Duration = Duration::from_secs(4);
pub const STEADY: Duration = Duration::from_secs(1);
pub const RECONCILE: Duration = Duration::from_secs(5);
/// How long a sync takes on a disk without a fault.
pub const SYNC: Duration = Duration::from_millis(3);
/// How long a call of the operator may take.
const CALL: Duration = Duration::from_secs(6);

pub fn node_ip(id: NodeId) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, u8::try_from(id).unwrap()).into()
}

pub fn region_ip(region: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 1, u8::try_from(region).unwrap() + 1).into()
}

/// What DNS answers while the region is active.
pub fn address(region: usize) -> String {
    format!("192.0.2.{}", region + 1)
}

pub fn control_ip(control: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 2, u8::try_from(control).unwrap() + 1).into()
}

pub fn operator_ip() -> IpAddr {
    Ipv4Addr::new(10, 0, 3, 1).into()
}

/// Creates the certificates of the nodes in a directory, and that of the operator.
fn certificates() -> (TempDir, PeerTls) {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let dir = tempfile::tempdir().unwrap();
    let cluster = CLUSTER.parse().unwrap();
    quorate::tls::pki::init(dir.path(), &cluster, 60).unwrap();
    let issue =
        |identity: Identity| quorate::tls::pki::issue(dir.path(), &identity, &[], 60).unwrap();
    for id in 1..=NODES {
        issue(Identity::Node {
            cluster: cluster.clone(),
            id,
        });
    }
    let person = issue(Identity::Person {
        cluster: cluster.clone(),
        role: Role::Admin,
        name: "op".into(),
    });
    let operator =
        PeerTls::load(&dir.path().join("ca.crt"), &person.certificate, &person.key).unwrap();
    (dir, operator)
}

fn config(id: NodeId, dir: &Path) -> Config {
    let address = node_ip(id);
    let control = |control| Probe {
        interval: Duration::from_millis(700),
        timeout: Duration::from_millis(400),
        check: Check::Tcp(TcpCheck {
            target: target(control_ip(control), 53),
            send: None,
            expect: None,
        })
        .into(),
    };
    Config {
        node: quorate::config::NodeSection {
            cluster: CLUSTER.parse().unwrap(),
            id,
            site: SITES[usize::try_from(id).unwrap() - 1].parse().unwrap(),
            data: data(id),
            listen: ([0, 0, 0, 0], 7700).into(),
            advertise: target(address, 7700),
            http: None,
            has_https: false,
        },
        tls: quorate::config::TlsSection {
            ca: dir.join("ca.crt"),
            certificate: dir.join(format!("node-{id}.crt")),
            key: dir.join(format!("node-{id}.key")),
        },
        timing: quorate::config::Timing::default(),
        controls: vec![control(0), control(1)],
        probes: Networks::public_and(&["10.0.0.0/8".parse().unwrap()]),
        providers: BTreeMap::new(),
        log: quorate::runtime::telemetry::LogSection::default(),
        dynamodb: quorate::config::DynamodbSection::default(),
        history: None,
        http_access: quorate::config::HttpAccess::default(),
        channels: vec![],
    }
}

fn data(id: NodeId) -> PathBuf {
    Path::new("/simulated").join(id.to_string())
}

fn target(ip: IpAddr, port: u16) -> Target {
    Target {
        host: ip.to_string(),
        port,
    }
}

/// What an operator wrote into a service file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceFile {
    Correct,
    /// The probe of the first region expects an answer that no region gives.
    TypingError,
    /// It was copied for another record, but kept the service's name.
    ForgottenName,
    /// The first region has another machine's address.
    WrongAddress,
    /// Fewer failures make a region down.
    LowerFall,
}

impl fmt::Display for ServiceFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Correct => "correct service file",
            Self::TypingError => "typing error in probes",
            Self::ForgottenName => "forgotten name",
            Self::WrongAddress => "wrong address",
            Self::LowerFall => "lower fall",
        })
    }
}

/// An order of the operator.
#[derive(Debug, Clone)]
pub enum Order {
    Init,
    /// Applies a service file. The operator sees what it changes in DNS, and accepts everything but the loss of a record.
    Apply(&'static str, ServiceFile),
    /// Applies this text.
    ApplyText(String),
    Switch {
        service: String,
        to: String,
        overrides: Vec<String>,
        expected: Option<u64>,
    },
    Abort(String),
    /// Moves the service to this region in three steps.
    Rollout(String, &'static str),
    Freeze(String),
    Unfreeze(String),
    Add(NodeId),
    Promote(NodeId),
    Remove(NodeId),
    /// A linearizable read of a service. Some node had already applied `at_least` before the read began.
    Read {
        service: String,
        at_least: Epoch,
    },
}

/// For the trace of a run.
impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Init => f.write_str("form the cluster"),
            Self::Apply(service, file) => write!(f, "apply {service}: {file}"),
            Self::ApplyText(_) => f.write_str("apply a service file"),
            Self::Switch { service, to, .. } => write!(f, "switch {service} to {to}"),
            Self::Abort(service) => write!(f, "abort the switch of {service}"),
            Self::Rollout(service, to) => write!(f, "roll {service} out to {to}"),
            Self::Freeze(service) => write!(f, "freeze {service}"),
            Self::Unfreeze(service) => write!(f, "unfreeze {service}"),
            Self::Add(node) => write!(f, "add node {node}"),
            Self::Promote(node) => write!(f, "promote node {node}"),
            Self::Remove(node) => write!(f, "remove node {node}"),
            Self::Read { service, .. } => write!(f, "read {service}"),
        }
    }
}

/// The answer to an order.
#[derive(Debug, Clone)]
pub struct OrderResult {
    pub order: Order,
    /// The epoch, for a switch, an abort or a read.
    pub outcome: Result<Option<u64>, tonic::Status>,
}

impl OrderResult {
    /// The kind of membership change, if the order made one.
    pub fn membership_change(&self) -> Option<&'static str> {
        self.outcome.as_ref().ok()?;
        match self.order {
            Order::Add(_) => Some("member added"),
            Order::Promote(_) => Some("member promoted"),
            Order::Remove(_) => Some("member removed"),
            _ => None,
        }
    }
}

/// The running simulation.
pub struct Cluster<'a> {
    pub sim: turmoil::Sim<'a>,
    pub world: World,
    pub table: GlobalTable,
    pub disks: BTreeMap<NodeId, Disk>,
    pub shifts: BTreeMap<NodeId, ClockShift>,
    orders: mpsc::UnboundedSender<(NodeId, Order)>,
    results: Arc<Mutex<Vec<OrderResult>>>,
    /// Contains the certificates.
    _dir: TempDir,
}

impl Cluster<'_> {
    pub fn start(seed: u64, snapshot_every: u64) -> Self {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .epoch(SystemTime::UNIX_EPOCH + Duration::from_secs(1_790_000_000))
            .tick_duration(Duration::from_millis(TICK))
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(40))
            .simulation_duration(Duration::from_secs(3600))
            .build();
        quorate::raft::simulated::begin(seed);
        let (dir, operator) = certificates();
        let world = World::new(seed ^ 0x5eed);
        let table = GlobalTable::default();
        let (mut disks, mut shifts) = (BTreeMap::new(), BTreeMap::new());
        for region in 0..REGIONS.len() {
            let world = world.clone();
            sim.host(region_ip(region), move || serve(region, world.clone()));
        }
        for control in 0..2 {
            sim.host(control_ip(control), accept);
        }
        for id in 1..=NODES {
            let disk = Disk::create(&data(id), CLUSTER.parse().unwrap(), id, SYNC);
            disks.insert(id, disk);
            let shift = ClockShift::default();
            shifts.insert(id, shift.clone());
            let (world, table, dir) = (world.clone(), table.clone(), dir.path().to_owned());
            sim.host(node_ip(id), move || {
                run(
                    config(id, &dir),
                    world.clone(),
                    table.clone(),
                    shift.clone(),
                    snapshot_every,
                )
            });
        }
        let (orders, inbox) = mpsc::unbounded_channel();
        let results = Arc::new(Mutex::new(vec![]));
        sim.client(operator_ip(), operate(operator, inbox, results.clone()));
        Self {
            sim,
            world,
            table,
            disks,
            shifts,
            orders,
            results,
            _dir: dir,
        }
    }

    /// Simulates the [`TICK`] that ends at `now`.
    pub fn step(&mut self, now: u64) {
        clock::set(Duration::from_millis(now));
        self.world.advance(now);
        self.sim.step().expect("no node stops");
    }

    /// Sends an order to a node. The answer appears in [`Cluster::take_results`] later.
    pub fn order(&self, node: NodeId, order: Order) {
        let _ = self.orders.send((node, order));
    }

    pub fn take_results(&self) -> Vec<OrderResult> {
        std::mem::take(&mut *self.results.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

async fn run(
    config: Config,
    world: World,
    table: GlobalTable,
    shift: ClockShift,
    snapshot_every: u64,
) -> turmoil::Result {
    let providers = [("a", Grade::A), ("c", Grade::C)]
        .into_iter()
        .map(|(name, grade)| (name.parse().unwrap(), world.provider(config.node.id, grade)));
    let deps = NodeDeps {
        providers: Arc::new(providers.collect()),
        nameservers: Arc::new(SimulatedNameservers(world.clone())),
        guard_programs: PathBuf::new(),
        wall: WallClock::shifted(shift),
        snapshot_every,
        reload: Arc::default(),
        reloads: watch::channel(None).1,
        tables: Some(Arc::new(table)),
        probes: Handle::current(),
    };
    node::run_with(config, deps, std::future::pending())
        .await
        .map_err(Into::into)
}

/// The health endpoints of a region, one for each service: `/health/shop`.
async fn serve(region: usize, world: World) -> turmoil::Result {
    let listener = turmoil::net::TcpListener::bind(("0.0.0.0", 80)).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let world = world.clone();
        tokio::spawn(async move {
            let mut request = [0; 2048];
            let length = stream.read(&mut request).await.unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..length]);
            let path = request.split(' ').nth(1).unwrap_or_default();
            let is_up = !world.is_down(path.trim_start_matches("/health/"), region);
            let (code, status) = if is_up {
                ("200 OK", "UP")
            } else {
                ("503 Service Unavailable", "DOWN")
            };
            let body = format!(r#"{{"status":"{status}","region":"{}"}}"#, REGIONS[region]);
            let head = "content-type: application/json\r\nconnection: close";
            let answer = format!(
                "HTTP/1.1 {code}\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            let _ = stream.write_all(answer.as_bytes()).await;
            let _ = stream.shutdown().await;
        });
    }
}

/// A control, which accepts connections.
async fn accept() -> turmoil::Result {
    let listener = turmoil::net::TcpListener::bind(("0.0.0.0", 53)).await?;
    loop {
        drop(listener.accept().await?);
    }
}

async fn operate(
    tls: PeerTls,
    mut inbox: mpsc::UnboundedReceiver<(NodeId, Order)>,
    results: Arc<Mutex<Vec<OrderResult>>>,
) -> turmoil::Result {
    let channel = |node| {
        let endpoint = Endpoint::from_shared(format!("https://{}:7700", node_ip(node))).unwrap();
        let endpoint = endpoint.tls_config(tls.client(ANY_NODE)).unwrap();
        (
            node,
            runtime::channel(&endpoint.connect_timeout(Duration::from_secs(2))),
        )
    };
    let channels: Arc<BTreeMap<NodeId, Channel>> = Arc::new((1..=NODES).map(channel).collect());
    while let Some((node, order)) = inbox.recv().await {
        let (channels, results) = (channels.clone(), results.clone());
        tokio::spawn(async move {
            let answer = timeout(CALL, call_leader(&channels, node, order.clone())).await;
            let outcome =
                answer.unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("no answer")));
            results
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(OrderResult { order, outcome });
        });
    }
    Ok(())
}

fn member(id: NodeId) -> pb::Member {
    let site = SITES[usize::try_from(id).unwrap() - 1].to_owned();
    pb::Member {
        id,
        site,
        address: format!("{}:7700", node_ip(id)),
    }
}

/// Sends an order to a node, and then to the leader that it names.
async fn call_leader(
    channels: &BTreeMap<NodeId, Channel>,
    mut node: NodeId,
    order: Order,
) -> Result<Option<u64>, tonic::Status> {
    let mut redirects = 0;
    loop {
        let outcome = call(channels[&node].clone(), order.clone()).await;
        let named = outcome.as_ref().err().and_then(|status| {
            let details = status.get_details_error_info()?;
            details.metadata.get(errors::LEADER)?.parse::<NodeId>().ok()
        });
        match named {
            Some(leader) if leader != node && redirects < 3 => {
                (node, redirects) = (leader, redirects + 1)
            }
            _ => return outcome,
        }
    }
}

async fn call(channel: Channel, order: Order) -> Result<Option<u64>, tonic::Status> {
    let mut client = AdminServiceClient::new(channel.clone());
    match order {
        Order::Init => {
            let members = (1..=3).map(member).collect();
            client
                .init_cluster(pb::InitClusterRequest { members })
                .await?;
        }
        Order::Apply(service, file) => {
            let toml = service_file(service, file);
            let preview = pb::PreviewServiceRequest {
                toml: toml.clone(),
                ..Default::default()
            };
            let preview = client.preview_service(preview).await?.into_inner();
            let confirmed = if file == ServiceFile::ForgottenName {
                String::new()
            } else {
                preview.confirmation
            };
            client
                .apply_service(pb::ApplyServiceRequest {
                    toml,
                    confirmed,
                    ..Default::default()
                })
                .await?;
        }
        Order::ApplyText(toml) => {
            let preview = pb::PreviewServiceRequest {
                toml: toml.clone(),
                ..Default::default()
            };
            let preview = client.preview_service(preview).await?.into_inner();
            client
                .apply_service(pb::ApplyServiceRequest::confirming(toml, &preview))
                .await?;
        }
        Order::Switch {
            service,
            to,
            overrides,
            expected,
        } => {
            let request = pb::StartSwitchRequest {
                service,
                to,
                overrides,
                expected_epoch: expected,
                reason: "simulation".to_owned(),
            };
            return Ok(Some(client.start_switch(request).await?.into_inner().epoch));
        }
        Order::Abort(service) => {
            let request = pb::AbortSwitchRequest {
                service,
                reason: "simulation".to_owned(),
                ..Default::default()
            };
            return Ok(Some(client.abort_switch(request).await?.into_inner().epoch));
        }
        Order::Rollout(service, to) => {
            let (to, steps, every_ms) = (to.to_owned(), "20,60,100".to_owned(), 3_000);
            let request = pb::StartRolloutRequest {
                service,
                to,
                steps,
                every_ms,
                ..Default::default()
            };
            client.start_rollout(request).await?;
        }
        Order::Freeze(service) => {
            client
                .freeze(pb::FreezeRequest {
                    service,
                    reason: "simulation".to_owned(),
                })
                .await?;
        }
        Order::Unfreeze(service) => {
            client.unfreeze(pb::UnfreezeRequest { service }).await?;
        }
        Order::Add(id) => {
            client
                .add_member(pb::AddMemberRequest {
                    member: Some(member(id)),
                })
                .await?;
        }
        Order::Promote(id) => {
            client
                .promote_member(pb::PromoteMemberRequest { id })
                .await?;
        }
        Order::Remove(id) => {
            client.remove_member(pb::RemoveMemberRequest { id }).await?;
        }
        Order::Read { service, .. } => {
            let request = pb::GetVerdictRequest {
                service,
                consistency: pb::Consistency::Linearizable.into(),
            };
            let answer = VerdictServiceClient::new(channel)
                .get_verdict(request)
                .await?
                .into_inner();
            return Ok(answer.verdict.map(|verdict| verdict.epoch));
        }
    }
    Ok(None)
}

pub fn service_file(name: &str, file: ServiceFile) -> String {
    let service = SERVICES
        .iter()
        .find(|service| service.name == name)
        .expect("it is one of the services");
    let record = if file == ServiceFile::ForgottenName {
        "copy"
    } else {
        name
    };
    let fall = if file == ServiceFile::LowerFall {
        FALL - 1
    } else {
        FALL
    };
    let failback = if service.has_failback {
        "automatic"
    } else {
        "manual"
    };
    let mut text = format!(
        "name = '{name}'\n[[record]]\nprovider = '{}'\nzone = 'example.test'\nname = '{record}'\ntype = 'A'\nttl = 30\n",
        service.provider
    );
    for (i, region) in REGIONS.iter().enumerate() {
        let status = if i == 0 && file == ServiceFile::TypingError {
            "Up"
        } else {
            "UP"
        };
        let is_mistyped = i == 0 && file == ServiceFile::WrongAddress;
        // Nothing listens at port 80 of a control.
        let (address, host) = if is_mistyped {
            (MISTYPED.to_owned(), control_ip(0))
        } else {
            (address(i), region_ip(i))
        };
        let _ = write!(
            text,
            "[[region]]\nname = '{region}'\nvalues = {{ A = ['{address}'] }}\n\
             probe = {{ http = 'http://{host}:80/health/{name}', interval = '{}ms', timeout = '{}ms', json = {{ '/status' = '{status}' }} }}\n",
            INTERVAL.as_millis(),
            TIMEOUT.as_millis(),
        );
    }
    text + &format!(
        "[policy]\nfall = {fall}\nrise = 2\nfailback = '{failback}'\nsteady = '{}s'\nreconcile = '{}s'\nopinion_ttl = '{}s'\n",
        STEADY.as_secs(),
        RECONCILE.as_secs(),
        OPINION_TTL.as_secs()
    )
}
