//! A real cluster for tests: `quorated` processes on this machine, driven through `quoratectl` like any other.
//!
//! [`Cluster::start`] makes certificates, configurations and stores, starts three nodes and forms the cluster. Nodes
//! are killed, stopped and continued by process id. When a test fails the end of every node's log is printed; when the
//! value is dropped every process is gone, and so are they when the test itself is killed (`setpriv --pdeathsig`).
#![allow(dead_code)]

use std::fmt::Write as _;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use quorate::tls::PeerTls;
use serde_json::Value;
use tempfile::TempDir;
use tokio::{runtime::Handle, task::block_in_place};
use tonic::metadata::BinaryMetadataValue;

use crate::common::dns_server::{self, DnsServer, KEY_NAME, SECRET};
use crate::common::fake_ovh::{self, FakeOvh};
use crate::common::link::Link;
use crate::common::polls;
use crate::common::ports::free_port;
use crate::common::powerdns_server::{self, PowerDnsServer};
use crate::common::programs;
use crate::common::seat::Seat;

/// The cluster's id, which its fences carry.
pub const CLUSTER: &str = "e2e";
/// The provider that services name.
pub const PROVIDER: &str = "main";
/// The zone of the DNS server.
pub const ZONE: &str = "example.test";
/// The record that fails over.
pub const RECORD: &str = "app.example.test";
/// Its fence.
pub const FENCE: &str = "_quorate.app.example.test";
/// Values of the regions `west` and `east`: documentation addresses (RFC 5737), for nobody connects to them.
pub const WEST: &str = "192.0.2.10";
pub const EAST: &str = "192.0.2.20";
/// The token of a node with HTTPS, in the file `tokens` of its home.
pub const HTTP_TOKEN: &str = "a-token-for-programs";
/// What an election may take on a busy machine, and some more.
pub const SOON: Duration = Duration::from_secs(20);

/// Quick reports, and more time before an election than by default: a busy machine should not cause one.
pub const BRISK: &str = "[timing]\nround_trip = '200ms'\nreport = '300ms'";
const SITES: [&str; 5] = ["paris", "frankfurt", "dublin", "madrid", "oslo"];
const LOG_TAIL: usize = 60;
/// Arguments of `setpriv`.
pub const NO_CAPABILITIES: [&str; 2] = ["--bounding-set=-all", "--inh-caps=-all"];

/// Where a node runs, and its special settings.
#[derive(Debug, Clone)]
pub struct Place {
    /// The address that it serves on.
    pub ip: Ipv4Addr,
    /// The network namespace that it runs in.
    pub netns: Option<String>,
    /// The file that it sees as `/etc/resolv.conf`.
    pub resolv_conf: Option<PathBuf>,
    /// `[provider.…]` of its configuration.
    pub provider: String,
    /// `[[control]]` of its configuration.
    pub controls: String,
    /// `[timing]` of its configuration.
    pub timing: &'static str,
    /// The library that sets its clock, and by how many seconds it is off.
    pub clock: Option<(&'static str, i64)>,
    /// How long its peers' messages and its answers are under way.
    pub latency: Duration,
    /// More variables in its environment.
    pub environment: Vec<(&'static str, String)>,
    /// Whether its HTTP port has the node's certificate, and asks for [`HTTP_TOKEN`].
    pub has_https: bool,
    /// Its public port.
    pub public: Option<SocketAddr>,
}

impl Place {
    /// On loopback, with this provider.
    pub fn local(provider: impl Into<String>) -> Self {
        Self {
            ip: Ipv4Addr::LOCALHOST,
            netns: None,
            resolv_conf: None,
            provider: provider.into(),
            controls: String::new(),
            timing: BRISK,
            clock: None,
            latency: Duration::ZERO,
            environment: vec![],
            has_https: false,
            public: None,
        }
    }
}

/// `[provider.main]` for a server that takes RFC 2136 updates at `server`, and is asked itself afterwards.
pub fn rfc2136(server: SocketAddr, nameserver: SocketAddr) -> String {
    format!(
        "[provider.{PROVIDER}]\ntype = 'rfc2136'\nserver = '{server}'\nnameservers = ['{nameserver}']\n\
         key = {{ name = '{KEY_NAME}', algorithm = 'hmac-sha256', secret_env = 'E2E_TSIG' }}\n"
    )
}

/// `[provider.main]` for OVH's API, as the fake plays it.
pub fn ovh(fake: &FakeOvh) -> String {
    format!(
        "[provider.{PROVIDER}]\ntype = 'ovh'\nbase_url = '{}'\nnameservers = ['{}']\napplication_key_env = 'E2E_AK'\n\
         application_secret_env = 'E2E_AS'\nconsumer_key_env = 'E2E_CK'\n",
        fake.url(),
        fake.dns
    )
}

/// `[provider.main]` for `PowerDNS`, whose API is reached at `api`.
pub fn powerdns(server: &PowerDnsServer, api: SocketAddr) -> String {
    format!(
        "[provider.{PROVIDER}]\ntype = 'powerdns'\nbase_url = 'http://{api}'\napi_key_env = 'E2E_POWERDNS'\n\
         nameservers = ['{}']\n",
        server.address()
    )
}

/// The credentials that configurations name; nodes have them in their environment.
const CREDENTIALS: [(&str, &str); 7] = [
    ("E2E_TSIG", SECRET),
    ("E2E_AK", fake_ovh::APPLICATION_KEY),
    ("E2E_AS", fake_ovh::APPLICATION_SECRET),
    ("E2E_CK", fake_ovh::CONSUMER_KEY),
    ("E2E_WRONG_TSIG", "bm90IHRoZSBzZWNyZXQgb2YgYW55IGtleQ=="),
    // An account of ministack.
    ("E2E_AWS", "test"),
    ("E2E_POWERDNS", powerdns_server::API_KEY),
];

/// The nodes and everything that is theirs.
pub struct Cluster {
    // The processes go before their files, and the seat is the last to be given up.
    pub nodes: Vec<Node>,
    pub admin: Person,
    /// Whether logs and stores stay on disk after a panic.
    pub keeps_wreck: bool,
    dir: TempDir,
    _seat: Seat,
}

/// One node.
pub struct Node {
    pub id: u64,
    pub site: &'static str,
    pub grpc: SocketAddr,
    pub http: SocketAddr,
    /// `quorated`. It may be one of an earlier commit.
    pub program: &'static str,
    pub place: Place,
    /// How its peers reach it, if that takes long.
    link: Option<Link>,
    home: PathBuf,
    child: Option<Child>,
}

/// Who calls, by certificate.
#[derive(Debug, Clone)]
pub struct Person {
    pub ca: PathBuf,
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// What a command of `quoratectl` ended with.
#[derive(Debug, Clone)]
pub struct Answer {
    pub exit: i32,
    /// The answer, or the text on stderr if there is none.
    pub json: Value,
    pub stderr: String,
    pub took: Duration,
}

impl Answer {
    /// The answer of a command that must have succeeded.
    #[track_caller]
    pub fn ok(self) -> Value {
        assert_eq!(
            self.exit, 0,
            "quoratectl failed: {} {}",
            self.json, self.stderr
        );
        self.json
    }

    /// The error of a command that must have failed with this exit code.
    #[track_caller]
    pub fn refused(self, exit: i32) -> Value {
        assert_eq!(
            self.exit, exit,
            "another exit code was expected: {} {}",
            self.json, self.stderr
        );
        self.json["error"].clone()
    }
}

/// Waits for a condition; panics with the reason when it does not come true in time.
#[track_caller]
pub fn until<T>(what: &str, within: Duration, mut look: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(
            began.elapsed() < within,
            "waited {within:?} in vain for this: {what}"
        );
        // Each look takes processor time from the nodes.
        std::thread::sleep(
            (began.elapsed() / 10).clamp(Duration::from_millis(40), Duration::from_millis(250)),
        );
    }
}

/// Runs `quoratectl` to its end.
pub fn quoratectl(args: &[&str]) -> Answer {
    run_quoratectl(Path::new(programs::quoratectl()), args)
}

/// The same with the program of any release.
pub fn run_quoratectl(program: &Path, args: &[&str]) -> Answer {
    let began = Instant::now();
    let output = if program == env!("CARGO_BIN_EXE_quoratectl") && polls::is_poll(args) {
        polls::run(args)
    } else {
        Command::new(program)
            .args(["--output", "json"])
            .args(args)
            // Nobody's own context may have a say in a test.
            .env_clear()
            .env("XDG_CONFIG_HOME", "/nonexistent")
            .stdin(Stdio::null())
            .output()
            .expect("quoratectl to run")
    };
    let took = began.elapsed();
    let (out, err) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    let said = if output.status.success() || !out.trim().is_empty() {
        &out
    } else {
        &err
    };
    let json = serde_json::from_str(said).unwrap_or(Value::String(said.trim().to_owned()));
    Answer {
        exit: output.status.code().unwrap_or(-1),
        json,
        stderr: err.into_owned(),
        took,
    }
}

/// Makes a CA in `dir`.
pub fn make_ca(dir: &Path, cluster: &str) {
    quoratectl(&[
        "pki",
        "init",
        path(dir),
        "--cluster",
        cluster,
        "--days",
        "2",
    ])
    .ok();
}

/// Issues a person's certificate from the CA in `dir`.
pub fn make_person(dir: &Path, name: &str, role: &str) -> Person {
    let issued = quoratectl(&[
        "pki",
        "issue",
        path(dir),
        "--person",
        name,
        "--role",
        role,
        "--days",
        "1",
    ])
    .ok();
    let of = |key: &str| PathBuf::from(issued[key].as_str().expect("a path"));
    Person {
        ca: dir.join("ca.crt"),
        certificate: of("certificate"),
        key: of("key"),
    }
}

/// A client of nodes' HTTP ports, which trusts only this CA.
pub fn https_client(ca: &Path) -> reqwest::Client {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let ca = reqwest::Certificate::from_pem(&fs::read(ca).expect("the CA")).expect("PEM");
    let client = reqwest::Client::builder().no_proxy().tls_certs_only([ca]);
    client.build().expect("a client")
}

/// Writes a file that only its owner can read.
pub fn write_secret(file: &Path, text: &str) {
    fs::write(file, text).expect("the file");
    fs::set_permissions(file, fs::Permissions::from_mode(0o600)).expect("its mode");
}

fn path(path: &Path) -> &str {
    path.to_str().expect("temporary paths are UTF-8")
}

impl Cluster {
    /// A node for each place, with certificate, configuration and store. None of them runs.
    pub fn prepare(places: Vec<Place>) -> Self {
        Self::prepare_on(Seat::take(), places)
    }

    /// A cluster of one node that leads, for a test that mostly waits. Three of them share the seat of one cluster.
    pub fn single(place: Place) -> Self {
        let mut cluster = Self::prepare_on(Seat::take_for_one_node(), vec![place]);
        cluster.form();
        cluster.leader();
        cluster
    }

    fn prepare_on(seat: Seat, places: Vec<Place>) -> Self {
        let dir = tempfile::Builder::new()
            .prefix("quorate-e2e-")
            .tempdir()
            .expect("a temporary directory");
        let pki = dir.path().join("pki");
        make_ca(&pki, CLUSTER);
        let admin = make_person(&pki, "e2e", "admin");
        let mut cluster = Self {
            nodes: vec![],
            admin,
            keeps_wreck: false,
            dir,
            _seat: seat,
        };
        for place in places {
            cluster.add_node(place);
        }
        cluster
    }

    /// A node for each place, formed into a cluster that has a leader.
    pub fn start(places: Vec<Place>) -> Self {
        let mut cluster = Self::prepare(places);
        cluster.form();
        cluster.leader();
        cluster
    }

    /// Starts the nodes, and makes them the members of a new cluster.
    pub fn form(&mut self) {
        self.nodes.iter_mut().for_each(Node::start);
        let members: Vec<String> = self.nodes.iter().map(Node::as_member).collect();
        let mut args = vec!["member", "init"];
        args.extend(members.iter().map(String::as_str));
        until("the first node forms the cluster", SOON, || {
            // The cluster shows the logs when the test fails.
            for node in &mut self.nodes {
                assert_eq!(node.ended(), None, "node {} has ended", node.id);
            }
            (self.at(1, &args).exit == 0).then_some(())
        });
    }

    /// Three nodes on loopback that update `server`.
    pub fn on(server: &DnsServer) -> Self {
        Self::start(vec![
            Place::local(rfc2136(
                server.address(),
                server.address()
            ));
            3
        ])
    }

    /// Makes a node's certificate, configuration and store; starts nothing.
    pub fn add_node(&mut self, place: Place) -> &mut Node {
        let id = self.nodes.len() as u64 + 1;
        let pki = self.pki();
        let ip = place.ip.to_string();
        let names: &[&str] = if place.has_https {
            &["--name", &ip]
        } else {
            &[]
        };
        quoratectl(
            &[
                &[
                    "pki",
                    "issue",
                    path(&pki),
                    "--node-id",
                    &id.to_string(),
                    "--days",
                    "1",
                ],
                names,
            ]
            .concat(),
        )
        .ok();
        let home = self.dir.path().join(format!("node-{id}"));
        fs::create_dir(&home).expect("a directory");
        for file in [
            "ca.crt",
            &format!("node-{id}.crt"),
            &format!("node-{id}.key"),
        ] {
            fs::copy(pki.join(file), home.join(file)).expect("a copy for the node");
        }
        // In a namespace of its own a node has all ports to itself.
        let port = |fixed| {
            if place.netns.is_some() {
                fixed
            } else {
                free_port()
            }
        };
        let (grpc, http) = ((place.ip, port(7700)).into(), (place.ip, port(7780)).into());
        let site = SITES[self.nodes.len() % SITES.len()];
        let slow =
            || block_in_place(|| Handle::current().block_on(Link::slow(grpc, place.latency)));
        let link = (!place.latency.is_zero()).then(slow);
        let program = programs::quorated();
        let node = Node {
            id,
            site,
            grpc,
            http,
            program,
            place,
            link,
            home,
            child: None,
        };
        node.configure();
        let made = node.quorated("init");
        assert!(made.0, "quorated init failed: {}", made.1);
        self.nodes.push(node);
        self.nodes.last_mut().expect("it was just added")
    }

    /// Where the certificates are.
    pub fn pki(&self) -> PathBuf {
        self.dir.path().join("pki")
    }

    /// A place for files.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The node of this number.
    pub fn node(&mut self, id: u64) -> &mut Node {
        self.nodes
            .iter_mut()
            .find(|node| node.id == id)
            .expect("the node")
    }

    /// Asks whichever node answers, as the admin.
    pub fn ctl(&self, args: &[&str]) -> Answer {
        self.ctl_of(Path::new(programs::quoratectl()), args)
    }

    /// The same with the `quoratectl` of any release.
    pub fn ctl_of(&self, program: &Path, args: &[&str]) -> Answer {
        let nodes: Vec<String> = self
            .nodes
            .iter()
            .filter(|n| n.child.is_some())
            .map(|n| n.grpc.to_string())
            .collect();
        run_quoratectl(
            program,
            &[&self.admin.connection(&nodes.join(",")), args].concat(),
        )
    }

    /// Asks this node only, as the admin.
    pub fn at(&self, id: u64, args: &[&str]) -> Answer {
        let node = self
            .nodes
            .iter()
            .find(|node| node.id == id)
            .expect("the node");
        self.admin.ctl(&node.grpc.to_string(), args)
    }

    /// The same, to be asked from another thread.
    pub fn asker(&self, id: u64) -> impl FnOnce(&[&str]) -> Answer + Send + 'static {
        let node = self
            .nodes
            .iter()
            .find(|node| node.id == id)
            .expect("the node");
        let (admin, address) = (self.admin.clone(), node.grpc.to_string());
        move |args| admin.ctl(&address, args)
    }

    /// The leader that a quorum follows. Asked with a read that the leader must confirm.
    #[track_caller]
    pub fn leader(&self) -> u64 {
        until("the nodes agree on a leader", SOON, || {
            let seen = self.seen();
            let leader = seen.first()?["leader"].as_u64()?;
            let agree = seen.iter().all(|of| of["leader"].as_u64() == Some(leader));
            let running = self.nodes.iter().filter(|node| node.runs()).count();
            (agree && seen.len() == running && self.at(leader, &["verdict", "list"]).exit == 0)
                .then_some(leader)
        })
    }

    /// `member list` of every node that runs.
    pub fn seen(&self) -> Vec<Value> {
        // All at once, so that they have a chance to be seen at one index.
        let answers: Vec<Answer> = std::thread::scope(|scope| {
            let running: Vec<_> = self
                .nodes
                .iter()
                .filter(|node| node.runs())
                .map(|node| node.id)
                .collect();
            let ask = |id| scope.spawn(move || self.at(id, &["--timeout", "2s", "member", "list"]));
            let asked: Vec<_> = running.into_iter().map(ask).collect();
            asked
                .into_iter()
                .map(|thread| thread.join().expect("no panic"))
                .collect()
        });
        answers
            .into_iter()
            .filter(|answer| answer.exit == 0)
            .map(|answer| answer.json)
            .collect()
    }

    /// Waits until one node was seen at the same index as each other node that runs, and checks that their states are equal
    /// there (invariant 8). Returns the last of these indices.
    #[track_caller]
    pub fn check_hashes(&self) -> u64 {
        let running = self.nodes.iter().filter(|node| node.runs()).count();
        let mut at =
            std::collections::BTreeMap::<u64, std::collections::BTreeMap<u64, String>>::new();
        until("all nodes tell their state at one index", SOON, || {
            for of in self.seen() {
                let (index, node) = (of["applied_index"].as_u64()?, of["answered_by"].as_u64()?);
                at.entry(index)
                    .or_default()
                    .insert(node, of["state_hash"].as_str()?.to_owned());
            }
            for (index, hashes) in &at {
                let mut all = hashes.values();
                let first = all.next();
                assert!(
                    all.all(|hash| Some(hash) == first),
                    "states differ at index {index}: {hashes:?}"
                );
            }
            // On a busy machine the log moves on while the nodes are asked, so all of them may never meet at one index.
            self.nodes.iter().find_map(|witness| {
                let mut met = std::collections::BTreeSet::new();
                let mut meetings = at
                    .iter()
                    .filter(|(_, hashes)| hashes.contains_key(&witness.id));
                let last = meetings.find(|(_, hashes)| {
                    met.extend(hashes.keys().copied());
                    met.len() == running
                });
                last.map(|(index, _)| *index)
            })
        })
    }

    /// Writes a service file and applies it, whatever it changes; waits until it is adopted and both regions are up.
    #[track_caller]
    pub fn apply(&self, toml: &str) {
        let file = self.file("app.toml", toml);
        until("the service is applied", SOON, || {
            let answer = self.ctl(&["service", "apply", "--yes", path(&file)]);
            // A leader that was elected a moment ago may be none any more.
            assert!([0, 5, 6].contains(&answer.exit), "{answer:?}");
            (answer.exit == 0).then_some(())
        });
        until(
            "the service is adopted and its regions are up",
            SOON,
            || {
                let app = self.app()?;
                let regions = app["regions"].as_array()?;
                (app["phase"] == "serving"
                    && regions.iter().all(|region| region["verdict"] == "up"))
                .then_some(())
            },
        );
    }

    /// The certificate and key of a node, for somebody who stole them.
    pub fn node_tls(&self, id: u64) -> PeerTls {
        let pki = self.pki();
        let (certificate, key) = (
            pki.join(format!("node-{id}.crt")),
            pki.join(format!("node-{id}.key")),
        );
        PeerTls::load(&pki.join("ca.crt"), &certificate, &key).expect("the node's certificate")
    }

    /// The certificate of the admin, for calls without `quoratectl`.
    pub fn admin_tls(&self) -> PeerTls {
        PeerTls::load(&self.admin.ca, &self.admin.certificate, &self.admin.key)
            .expect("the admin's certificate")
    }

    /// Writes a file.
    pub fn file(&self, name: &str, text: &str) -> PathBuf {
        let file = self.dir.path().join(name);
        fs::write(&file, text).expect("the file");
        file
    }

    /// `verdict get app`, linearizable; `None` while nobody can answer.
    pub fn app(&self) -> Option<Value> {
        let answer = self.ctl(&["verdict", "get", "app"]);
        (answer.exit == 0).then(|| answer.json["verdict"].clone())
    }

    /// Waits until the service serves this region under this epoch.
    #[track_caller]
    pub fn serves(&self, region: &str, epoch: u64) {
        until(
            &format!("app serves {region} under epoch {epoch}"),
            SOON,
            || {
                let app = self.app()?;
                assert!(
                    app["epoch"].as_u64()? <= epoch,
                    "one switch too many: {app}"
                );
                (app["phase"] == "serving"
                    && app["active_region"] == region
                    && app["epoch"] == epoch)
                    .then_some(())
            },
        );
    }

    /// The switches of the service, the oldest first.
    #[track_caller]
    pub fn switches(&self) -> Vec<Value> {
        let answer = until("the switches can be read", SOON, || {
            Some(self.ctl(&["switch", "list", "app"])).filter(|answer| answer.exit == 0)
        });
        let mut switches = answer.json["switches"]
            .as_array()
            .expect("switches")
            .clone();
        switches.sort_by_key(|switch| switch["epoch"].as_u64());
        switches
    }

    /// Checks that the switches are numbered 1, 2, 3 … and have these causes (invariant 1).
    #[track_caller]
    pub fn check_switches(&self, causes: &[&str]) {
        let switches = self.switches();
        let epochs: Vec<_> = switches
            .iter()
            .map(|switch| switch["epoch"].as_u64().unwrap())
            .collect();
        assert_eq!(
            epochs,
            (1..=switches.len() as u64).collect::<Vec<_>>(),
            "epochs rise by one: {switches:?}"
        );
        let found: Vec<_> = switches
            .iter()
            .map(|switch| switch["cause"].as_str().unwrap())
            .collect();
        assert_eq!(found, causes, "{switches:?}");
    }

    /// Prints the nodes' logs.
    fn tell_logs(&self) {
        for node in &self.nodes {
            eprintln!(
                "--- node {} ({}, {}), the end of its log:\n{}",
                node.id,
                node.site,
                node.grpc,
                node.log_tail()
            );
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.tell_logs();
            if self.keeps_wreck {
                self.dir.disable_cleanup(true);
                eprintln!("the nodes' logs and stores stay in {}", path(self.dir()));
            }
        }
        for node in &mut self.nodes {
            node.kill();
        }
    }
}

impl Person {
    /// Runs `quoratectl` against these nodes as this person.
    pub fn ctl(&self, nodes: &str, args: &[&str]) -> Answer {
        quoratectl(&[&self.connection(nodes), args].concat())
    }

    pub fn connection<'a>(&'a self, nodes: &'a str) -> [&'a str; 8] {
        [
            "--node",
            nodes,
            "--ca",
            path(&self.ca),
            "--cert",
            path(&self.certificate),
            "--key",
            path(&self.key),
        ]
    }
}

impl Node {
    /// `ID=SITE@HOST:PORT`.
    pub fn as_member(&self) -> String {
        let address = self.link.as_ref().map_or(self.grpc, |link| link.address);
        format!("{}={}@{address}", self.id, self.site)
    }

    pub fn configure(&self) {
        let (id, site, grpc, http, home) = (
            self.id,
            self.site,
            self.grpc,
            self.http,
            self.home.display(),
        );
        let mut https = String::new();
        if self.place.has_https {
            write_secret(&self.home.join("tokens"), HTTP_TOKEN);
            https = format!(
                "http_certificate = '{home}/node-{id}.crt'\nhttp_key = '{home}/node-{id}.key'\nhttp_token_file = '{home}/tokens'\n"
            );
        }
        let public = self
            .place
            .public
            .map(|address| format!("public_http = '{address}'\n"));
        let public = public.unwrap_or_default();
        let text = format!(
            "[node]\ncluster = '{CLUSTER}'\nid = {id}\nsite = '{site}'\ndata = '{home}/data'\nlisten = '{grpc}'\n\
             advertise = '{grpc}'\nhttp = '{http}'\n{public}{https}[probes]\nallow = ['0.0.0.0/0', 'fd71::/16']\n\
             [tls]\nca = '{home}/ca.crt'\ncertificate = '{home}/node-{id}.crt'\nkey = '{home}/node-{id}.key'\n\
             {}\n{}{}",
            self.place.timing, self.place.provider, self.place.controls
        );
        fs::write(self.home.join("node.toml"), text).expect("the configuration");
    }

    fn command(&self, what: &str) -> Command {
        let mut words = vec!["setpriv", "--pdeathsig", "KILL"];
        if geteuid().is_root() {
            // A node needs none of root's capabilities, see deploy/quorated.service.
            words.extend(NO_CAPABILITIES);
        }
        words.extend([self.program, what, "--config"]);
        if let Some(file) = &self.place.resolv_conf {
            let mount = r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#;
            words = [
                &["unshare", "--mount", "sh", "-c", mount, path(file)],
                &words[..],
            ]
            .concat();
        }
        if let Some(netns) = &self.place.netns {
            words = [&["ip", "netns", "exec", netns.as_str()], &words[..]].concat();
        }
        let mut command = Command::new(words[0]);
        command
            .envs(CREDENTIALS)
            .args(&words[1..])
            .arg(self.home.join("node.toml"))
            .stdin(Stdio::null());
        command.env_remove("GOOGLE_APPLICATION_CREDENTIALS");
        command.envs(self.place.environment.clone());
        if let Some((library, offset)) = self.place.clock {
            dns_server::set_clock(&mut command, library, offset);
        }
        command
    }

    /// Runs a short command of the daemon; whether it succeeded, and what it said.
    pub fn quorated(&self, what: &str) -> (bool, String) {
        let output = self.command(what).output().expect("quorated to run");
        let mut said = String::from_utf8_lossy(&output.stdout).into_owned();
        let _ = write!(said, "{}", String::from_utf8_lossy(&output.stderr));
        (output.status.success(), said)
    }

    /// Starts it, or starts it again.
    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Starts it with more variables in its environment.
    pub fn start_with(&mut self, environment: &[(&str, &str)]) {
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(self.home.join("log"))
            .expect("the log");
        let mut command = self.command("run");
        command.envs(environment.iter().copied());
        command
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log);
        self.child = Some(command.spawn().expect("the node to start"));
    }

    /// Starts it as a careless parent would, with a file open that is not the node's.
    pub fn start_with_open_file(&mut self) {
        let node = self.command("run");
        let mut shell = Command::new("sh");
        shell
            .args(["-c", "exec 9< /dev/null \"$@\"", "sh"])
            .arg(node.get_program())
            .args(node.get_args());
        shell
            .envs(CREDENTIALS)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        self.child = Some(shell.spawn().expect("the node to start"));
    }

    /// Whether it was started and not killed since.
    pub fn runs(&self) -> bool {
        self.child.is_some()
    }

    /// Its process id, while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Its process has ended without being killed.
    pub fn ended(&mut self) -> Option<std::process::ExitStatus> {
        self.child
            .as_mut()
            .and_then(|child| child.try_wait().expect("a child to ask"))
    }

    /// Kills it as `kill -9` does and waits until it is gone.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Our own child, not yet waited for: its pid cannot be anybody else's.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Stops it as systemd does, and waits until it has ended.
    #[track_caller]
    pub fn terminate(&mut self) {
        self.signal(Signal::SIGTERM);
        until("the node stops in order", SOON, || {
            self.ended().filter(std::process::ExitStatus::success)
        });
        self.child = None;
    }

    /// SIGSTOP: it stops with its connections open.
    pub fn stop(&self) {
        self.signal(Signal::SIGSTOP);
    }

    /// SIGCONT.
    pub fn resume(&self) {
        self.signal(Signal::SIGCONT);
    }

    fn signal(&self, signal: Signal) {
        let pid = self.child.as_ref().expect("it runs").id();
        kill(Pid::from_raw(pid.try_into().expect("a pid")), signal)
            .expect("to signal our own child");
    }

    /// SIGHUP: it reads its certificates and credentials again.
    pub fn reload(&self) {
        self.signal(Signal::SIGHUP);
    }

    /// The directory of its configuration and certificates.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// The directory of its store.
    pub fn data(&self) -> PathBuf {
        self.home.join("data")
    }

    /// The header that proves to other nodes that a call comes from this one. The key is at the end of its identity file.
    pub fn proof(&self) -> BinaryMetadataValue {
        let identity = fs::read(self.data().join("identity")).expect("the node has a store");
        BinaryMetadataValue::from_bytes(&identity[identity.len() - 16..])
    }

    /// Its metrics.
    pub fn metrics(&self) -> String {
        if self.place.has_https {
            let request = https_client(&self.home.join("ca.crt"))
                .get(format!("https://{}/metrics", self.http))
                .bearer_auth(HTTP_TOKEN);
            let answer = async { request.send().await?.text().await };
            let runtime = tokio::runtime::Handle::current();
            return tokio::task::block_in_place(|| runtime.block_on(answer)).expect("the metrics");
        }
        let mut answer = String::new();
        self.get("/metrics", "")
            .read_to_string(&mut answer)
            .expect("the metrics");
        answer
    }

    /// Its answer to an HTTP request with these headers, as it arrives.
    pub fn get(&self, path: &str, headers: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.http).expect("the node's HTTP server");
        let request = format!(
            "GET {path} HTTP/1.0\r\nHost: {}\r\n{headers}\r\n",
            self.http
        );
        stream
            .write_all(request.as_bytes())
            .expect("to send a request");
        stream
    }

    /// Its whole log.
    pub fn log(&self) -> String {
        fs::read_to_string(self.home.join("log")).unwrap_or_default()
    }

    fn log_tail(&self) -> String {
        let log = self.log();
        // What openraft says of every call to a node that is gone would fill the screen.
        let lines: Vec<_> = log
            .lines()
            .filter(|line| !line.contains("openraft::"))
            .collect();
        lines[lines.len().saturating_sub(LOG_TAIL)..].join("\n")
    }
}
