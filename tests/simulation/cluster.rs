//! The simulated cluster: real nodes with simulated disks, clocks and network, four regions, two controls and an operator.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::OpenOptions;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use quorate::config::Config;
use quorate::core::{Check, NodeId, Probe, Target, TcpCheck};
use quorate::node::{self, NodeDeps};
use quorate::notify::{self, Channel, ChannelConfig};
use quorate::probe::networks::Networks;
use quorate::raft::simulated::Disk;
use quorate::runtime::WallClock;
use quorate::runtime::simulated::ClockShift;
use quorate::tls::{Identity, PeerTls, Role};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};

use crate::simulation::actions::CallQueue;
use crate::simulation::clock::{self, TICK};
use crate::simulation::nameservers::SimulatedNameservers;
use crate::simulation::operator::{Order, OrderResult, operate};
use crate::simulation::services::REGIONS;
use crate::simulation::tables::GlobalTable;
use crate::simulation::world::{PROVIDERS, World};

pub const CLUSTER: &str = "sim";
/// The number of nodes. The first three form the cluster, the last may be added.
pub const NODES: u64 = 4;
pub const SITES: [&str; 4] = ["paris", "oslo", "rome", "bern"];
/// How long a sync takes on a disk without a fault.
pub const SYNC: Duration = Duration::from_millis(3);

pub fn node_ip(id: NodeId) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, u8::try_from(id).unwrap()).into()
}

pub fn region_ip(region: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 1, u8::try_from(region).unwrap() + 1).into()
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

/// A channel that reaches nobody, because its program is gone. A leader logs notices only if it has a channel.
fn unread_channel(dir: &Path) -> Channel {
    let dir = tempfile::Builder::new()
        .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700))
        .tempdir_in(dir)
        .unwrap();
    let program = dir.path().join("pager");
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o700)
        .open(&program)
        .unwrap();
    let config = ChannelConfig {
        target: notify::Target::Exec {
            program,
            arguments: vec![],
        },
        topics: Some(BTreeSet::new()),
    };
    Channel::new("pager", config).unwrap()
}

fn config(id: NodeId, dir: &Path, channel: Channel) -> Config {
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
        max_latency: None,
        family: None,
        address: None,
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
            public_http: None,
            has_probe_metrics: true,
        },
        tls: quorate::config::TlsSection {
            ca: dir.join("ca.crt"),
            certificate: dir.join(format!("node-{id}.crt")),
            key: dir.join(format!("node-{id}.key")),
        },
        timing: quorate::config::Timing::default(),
        controls: vec![control(0), control(1)],
        probe_access: quorate::probe::access::ProbeAccess::default(),
        probes: Networks::public_and(&["10.0.0.0/8".parse().unwrap()]),
        providers: BTreeMap::new(),
        log: quorate::runtime::telemetry::LogSection::default(),
        dynamodb: quorate::config::DynamodbSection::default(),
        history: None,
        http_access: quorate::config::HttpAccess::default(),
        channels: vec![channel],
        actions: quorate::actions::Definitions::default(),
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

/// The running simulation.
pub struct Cluster<'a> {
    pub sim: turmoil::Sim<'a>,
    pub world: World,
    pub table: GlobalTable,
    pub actions: CallQueue,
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
            .epoch(SystemTime::UNIX_EPOCH + Duration::from_secs(1_790_000_020))
            .tick_duration(Duration::from_millis(TICK))
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(40))
            .simulation_duration(Duration::from_hours(2))
            .build();
        quorate::raft::simulated::begin(seed);
        let (dir, operator) = certificates();
        let channel = unread_channel(dir.path());
        let world = World::new(seed ^ 0x5eed);
        let table = GlobalTable::default();
        let actions = CallQueue::default();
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
            let channel = channel.clone();
            let actions = actions.clone();
            sim.host(node_ip(id), move || {
                run(
                    config(id, &dir, channel.clone()),
                    world.clone(),
                    table.clone(),
                    actions.clone(),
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
            actions,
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
    actions: CallQueue,
    shift: ClockShift,
    snapshot_every: u64,
) -> turmoil::Result {
    let providers =
        PROVIDERS.map(|name| (name.parse().unwrap(), world.provider(config.node.id, name)));
    let deps = NodeDeps {
        providers: quorate::providers::Providers::new(providers),
        nameservers: Arc::new(SimulatedNameservers(world.clone())),
        guard_programs: PathBuf::new(),
        wall: WallClock::shifted(shift),
        snapshot_every,
        reload: Arc::default(),
        reloads: watch::channel(None).1,
        tables: Some(Arc::new(table)),
        actions: Some(Arc::new(actions)),
        probes: Handle::current(),
    };
    node::run_with(config, deps, Box::pin(std::future::pending()))
        .await
        .map_err(Into::into)
}

/// The health endpoints of a region, one for each service: `/health/shop`.
async fn serve(region: usize, world: World) -> turmoil::Result {
    let listener = turmoil::net::TcpListener::bind(("0.0.0.0", 80)).await?;
    loop {
        let (mut stream, client) = listener.accept().await?;
        let world = world.clone();
        tokio::spawn(async move {
            let mut request = [0; 2048];
            let length = stream.read(&mut request).await.unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..length]);
            let path = request.split(' ').nth(1).unwrap_or_default();
            let service = path.trim_start_matches("/health/");
            let is_up =
                !world.is_down(service, region) && !world.is_unlisted(client.ip(), service, region);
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
