//! Real nodes with their default timing, and the services that they protect.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use quorate::tls::{ANY_NODE, PeerTls};
use serde_json::Value;
use tonic::transport::Channel;

use crate::common::cluster::{self, Cluster, Place, ZONE, rfc2136};
use crate::common::dns_server::DnsServer;
use crate::common::programs;
use crate::endpoints::{self, Endpoints};

pub const QUORATE: &str = "Quorate";
/// The passes after which a probe is up, by default.
pub const RISE: u32 = 3;
/// The value of the region `north`.
pub const NORTH: &str = "192.0.2.30";

/// A service with the regions `west`, `east` and perhaps `north`.
pub struct Service {
    pub name: String,
    /// The address of all endpoints of `west`.
    pub west: Ipv4Addr,
    pub east: Ipv4Addr,
    /// The port of endpoints that only this service has.
    pub own_port: Option<u16>,
    /// Two or three.
    pub regions: usize,
    /// The beginning of its regions' names.
    pub region_prefix: &'static str,
    /// Probes of each region.
    pub probes: u32,
    /// Seconds between two probes of an endpoint.
    pub interval: u32,
    pub fall: &'static str,
    /// More lines of `[policy]`.
    pub policy: &'static str,
}

impl Service {
    /// With one probe of each region, every 2 s.
    pub fn new(name: &str, west: Ipv4Addr) -> Self {
        Self {
            name: name.to_owned(),
            west,
            east: endpoints::HEALTHY,
            own_port: None,
            regions: 2,
            region_prefix: "",
            probes: 1,
            interval: 2,
            fall: "3",
            policy: "",
        }
    }

    fn file(&self, port: u16) -> String {
        let Self {
            name,
            west,
            east,
            own_port,
            regions,
            region_prefix,
            probes,
            interval,
            fall,
            policy,
        } = self;
        let port = own_port.unwrap_or(port);
        let mut text = format!(
            "name = '{name}'\n[[record]]\nprovider = 'main'\nzone = '{ZONE}'\nname = '{name}'\ntype = 'A'\nttl = 60\n\
             [policy]\nfall = {fall}\n{policy}\n"
        );
        let all_regions = [
            ("west", cluster::WEST, *west),
            ("east", cluster::EAST, *east),
            ("north", NORTH, endpoints::ALSO_HEALTHY),
        ];
        for (region, value, host) in &all_regions[..*regions] {
            let _ = write!(
                text,
                "[[region]]\nname = '{region_prefix}{region}'\nvalues = {{ A = ['{value}'] }}\n"
            );
            for i in 0..*probes {
                // A path of its own makes each probe another one.
                let _ = write!(
                    text,
                    "[[region.probe]]\nhttp = 'http://{host}:{port}/{region}/health?{name}-{i}'\ninterval = '{interval}s'\n\
                     timeout = '1s'\njson = {{ '/status' = 'UP' }}\n"
                );
            }
        }
        text
    }
}

/// A BIND with a record for each service.
pub fn bind(services: &[Service]) -> DnsServer {
    let hosts: Vec<&str> = services
        .iter()
        .map(|service| service.name.as_str())
        .collect();
    DnsServer::bind(ZONE, &hosts).expect("BIND")
}

/// Where a node runs. Each message of a peer is under way for `latency`.
pub fn place(server: &DnsServer, latency: Duration) -> Place {
    Place {
        timing: "",
        latency,
        ..Place::local(rfc2136(server.address(), server.address()))
    }
}

/// The unoptimised `quorated` of today and of the last release, each with its name.
pub fn releases() -> [(&'static str, &'static str); 2] {
    let last = programs::released("0dd6d86f").join("quorated");
    [
        (QUORATE, env!("CARGO_BIN_EXE_quorated")),
        ("Quorate 0.4.0", last.display().to_string().leak()),
    ]
}

/// Gives nodes that have not run yet another program, and its empty store.
pub fn install(cluster: &mut Cluster, program: &'static str) {
    for node in &mut cluster.nodes {
        node.program = program;
        std::fs::remove_dir_all(node.data()).expect("an empty store");
        let (is_done, said) = node.quorated("init");
        assert!(is_done, "{said}");
    }
}

/// Three nodes that have a leader.
pub fn start(place: Place) -> Cluster {
    let mut cluster = Cluster::prepare(vec![place; 3]);
    cluster.keeps_wreck = true;
    cluster.form();
    cluster.leader();
    cluster
}

/// Applies the services, and waits until all are adopted and up.
pub fn apply(nodes: &Cluster, services: &[Service], endpoints: &Endpoints) {
    apply_directory(nodes, services, endpoints);
    wait_until_up(nodes, services.len());
}

/// Returns how long the command took.
pub fn apply_directory(nodes: &Cluster, services: &[Service], endpoints: &Endpoints) -> Duration {
    let dir = nodes.dir().join("services");
    std::fs::create_dir(&dir).expect("a directory");
    for service in services {
        nodes.file(
            &format!("services/{}.toml", service.name),
            &service.file(endpoints.port),
        );
    }
    let answer = nodes.ctl(&["service", "apply", "--yes", dir.to_str().expect("UTF-8")]);
    let took = answer.took;
    answer.ok();
    took
}

/// Waits until so many services have no open switch, and all their regions are up.
pub fn wait_until_up(nodes: &Cluster, services: usize) {
    wait_for_all(nodes, services, "every service is adopted and up", is_up);
}

pub fn wait_until_protected(nodes: &Cluster, services: usize) {
    wait_for_all(nodes, services, "every service is protected", |service| {
        is_up(service) && service["not_protected"].is_null()
    });
}

fn is_up(service: &Value) -> bool {
    let regions = service["regions"].as_array();
    service["phase"] == "serving"
        && regions.is_some_and(|regions| regions.iter().all(|region| region["verdict"] == "up"))
}

fn wait_for_all(nodes: &Cluster, services: usize, what: &str, is_ready: fn(&Value) -> bool) {
    cluster::until(what, Duration::from_secs(300), || {
        let list = nodes.ctl(&["verdict", "list"]).json;
        let known = list["verdicts"].as_array()?;
        (known.len() == services && known.iter().all(is_ready)).then_some(())
    });
}

/// A connection with mutual TLS, which opens when it is first used.
pub fn channel(address: SocketAddr, tls: &PeerTls) -> Channel {
    let endpoint = Channel::from_shared(format!("https://{address}")).expect("an address");
    endpoint
        .tls_config(tls.client(ANY_NODE))
        .expect("a TLS configuration")
        .connect_lazy()
}
