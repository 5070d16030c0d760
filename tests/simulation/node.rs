//! One real node: its certificate, its configuration, and its ties to the simulated world.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate::config::{Config, DynamodbSection, HttpAccess, NodeSection, Timing, TlsSection};
use quorate::node::{self, NodeDeps};
use quorate::notify::{self, Channel, ChannelConfig, ServicePattern};
use quorate::probe::{access::ProbeAccess, networks::Networks};
use quorate::providers::{self, Providers};
use quorate::rules::{Check, ClusterId, Probe, Target, TcpCheck};
use quorate::runtime::{WallClock, simulated::ClockShift, telemetry::LogSection};
use quorate::secret::Secret;
use tokio::io::copy_bidirectional;
use tokio::runtime::Handle;
use tokio::sync::watch;
use turmoil::net::{TcpListener, TcpStream};

use super::script::Provider;
use super::world::inbox::OWNER_KEY;
use super::world::providers::Client;
use super::world::{SharedWorld, World};

const PORT: u16 = 7700;
pub const HTTP_PORT: u16 = 7701;
const PUBLIC_PORT: u16 = 7702;
const LOCAL_HTTP: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 7703);
pub const PAGE_PASSWORD: &str = "simulated";

/// All nodes would share the counters of this process, so they get none. Their gauges are their own.
pub fn prepare_metrics() {
    let _ = metrics::set_global_recorder(metrics::NoopRecorder);
}

pub fn cluster_id() -> ClusterId {
    "sim".parse().unwrap()
}

pub fn ip(id: u64) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, id.try_into().unwrap()).into()
}

pub fn address(id: u64) -> String {
    format!("{}:{PORT}", ip(id))
}

pub fn data(id: u64) -> PathBuf {
    Path::new("/simulated").join(id.to_string())
}

pub async fn run(
    id: u64,
    world: SharedWorld,
    certificates: PathBuf,
    shift: ClockShift,
) -> turmoil::Result {
    let config = config(id, &world.lock(), &certificates);
    let seat = world.lock().nodes[&id].seat;
    let snapshot_every = world
        .lock()
        .cluster
        .value("snapshots")
        .unwrap_or(node::SNAPSHOT_EVERY);
    let client = |provider: Provider| {
        let client: Arc<dyn providers::Provider> = Arc::new(Client::new(&world, seat, provider));
        (provider.name().parse().unwrap(), client)
    };
    let all = (0..Provider::NAMES.len()).map(Provider);
    let providers = Providers::new(all.clone().map(client));
    for provider in all {
        let period = std::time::Duration::from_millis(provider.record_period());
        providers.set_check_every(&provider.name().parse().unwrap(), period);
    }
    let deps = NodeDeps {
        providers,
        nameservers: Arc::new(world.clone()),
        public_dns: Arc::new(world.clone()),
        refusals: Arc::default(),
        guard_programs: PathBuf::new(),
        wall: WallClock::shifted(shift),
        snapshot_every,
        reload: Arc::default(),
        reloads: watch::channel(None).1,
        tables: Some(Arc::new(world.clone())),
        actions: Some(Arc::new(world)),
        probes: Handle::current(),
        consensus: Handle::current(),
    };
    tokio::spawn(tunnel());
    let ended = node::run_with(config, deps, Box::pin(std::future::pending())).await;
    ended.map_err(|error| format!("node {id} has stopped: {error}").into())
}

/// People reach the HTTP port as through `ssh -L`, which spares each look a TLS handshake.
async fn tunnel() -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, HTTP_PORT)).await?;
    loop {
        let (mut person, _) = listener.accept().await?;
        tokio::spawn(async move {
            let mut port = TcpStream::connect(LOCAL_HTTP).await?;
            copy_bidirectional(&mut person, &mut port).await
        });
    }
}

fn channels(owner: Option<ServicePattern>) -> Vec<Channel> {
    let secret = Secret::new(&"0123456789abcdef".repeat(2));
    let url = || "https://people.example.test".parse().unwrap();
    let channel = |name, target, services| {
        let config = ChannelConfig {
            target,
            topics: None,
            services,
        };
        Channel::new(name, config).unwrap()
    };
    let pager = |routing_key| notify::Target::PagerDuty {
        routing_key,
        base_url: url(),
    };
    let webhook = notify::Target::Webhook {
        url: url(),
        secret: secret.clone(),
    };
    let mut channels = vec![
        channel("webhook", webhook, vec![]),
        channel("pager", pager(secret), vec![]),
    ];
    let owners_pager = |service| channel("owner", pager(Secret::new(OWNER_KEY)), vec![service]);
    channels.extend(owner.map(owners_pager));
    channels
}

fn control(host: &str) -> Probe {
    let target = Target {
        host: host.to_owned(),
        port: 53,
    };
    Probe {
        interval: Duration::from_millis(700),
        timeout: Duration::from_millis(400),
        check: Check::Tcp(TcpCheck {
            target,
            send: None,
            expect: None,
        })
        .into(),
        max_latency: None,
        family: None,
        address: None,
    }
}

fn config(id: u64, world: &World, certificates: &Path) -> Config {
    Config {
        node: NodeSection {
            cluster: cluster_id(),
            id,
            site: world.nodes[&id].site.parse().unwrap(),
            data: data(id),
            listen: ([0, 0, 0, 0], PORT).into(),
            advertise: Target {
                host: ip(id).to_string(),
                port: PORT,
            },
            http: Some(LOCAL_HTTP.into()),
            page_url: "https://{site}.example.test".parse().ok(),
            has_https: false,
            public_http: (!world.cluster.has("public_port"))
                .then(|| ([0, 0, 0, 0], PUBLIC_PORT).into()),
            has_probe_metrics: false,
        },
        tls: TlsSection {
            ca: certificates.join("ca.crt"),
            certificate: certificates.join(format!("node-{id}.crt")),
            key: certificates.join(format!("node-{id}.key")),
        },
        timing: Timing {
            round_trip: Duration::from_millis(world.round_trip()),
            ..Timing::default()
        },
        controls: vec![control("10.0.2.1"), control("10.0.2.2")],
        probe_access: ProbeAccess::default(),
        probes: Networks::public_and(&["10.0.0.0/8".parse().unwrap()]),
        providers: BTreeMap::new(),
        log: LogSection::default(),
        dynamodb: DynamodbSection::default(),
        history: None,
        http_access: HttpAccess {
            password: Some(Secret::new(PAGE_PASSWORD)),
            ..HttpAccess::default()
        },
        channels: channels(world.cluster.value("owner")),
        actions: quorate::actions::Definitions::default(),
    }
}
