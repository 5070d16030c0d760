//! Quorate beside programs that do a part of the same, in one run: `cargo bench --bench peers [-- ROUNDS]` prints a line for each
//! figure, with the median and the extremes of all rounds. Peers that are not installed are left out.
//!
//! Three real nodes with their default timing, a BIND, the endpoints and all peers share this machine.

#[path = "../../common/mod.rs"]
mod common;
#[path = "../../common/endpoints.rs"]
mod endpoints;
mod programs;
#[path = "../table.rs"]
mod table;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::net::{Ipv4Addr, Shutdown, SocketAddr, UdpSocket};
use std::thread::sleep;
use std::time::{Duration, Instant};

use common::cluster::{self, Cluster, Place, ZONE, rfc2136};
use common::dns_server::DnsServer;
use endpoints::Endpoints;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RData, RecordType};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use programs::{Etcd, Peer};
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;
use quorate::proto::v1::{Consistency, GetVerdictRequest};
use quorate::tls::ANY_NODE;
use table::Table;
use tonic::transport::Channel;

const QUORATE: &str = "quorate";
/// The services that leave a region at once.
const CROWD: usize = 100;
/// Probes of each region, where many endpoints are needed.
const PROBES: usize = 10;
/// Open status pages.
const VIEWERS: usize = 100;
/// Before a measurement begins.
const WARM_UP: Duration = Duration::from_secs(5);
/// One measurement of processor time.
const WINDOW: Duration = Duration::from_secs(4);
const READS: u32 = 500;
/// A change that any leader accepts.
const CHANGE: [&str; 3] = ["freeze", "--reason", "benchmark"];
/// How many endpoints, how many seconds between their probes, and what is measured.
const SIZES: [(u32, u64, &str); 3] = [
    (100, 2, "memory with 100 endpoints, MB"),
    (1_000, 2, "memory with 1,000 endpoints, MB"),
    (10_000, 10, "memory with 10,000 endpoints (every 10 s), MB"),
];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["endpoints"] => return endpoints::serve().expect("serving endpoints"),
        ["loop", address, path, group] => return programs::probe_loop(address, path, group),
        _ => {}
    }
    let rounds = arguments.first().map_or(5, |text| text.parse().expect("the number of rounds"));
    // What delays messages runs beside the measurement.
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async { measure(rounds) });
}

fn measure(rounds: u32) {
    let mut table = Table::default();
    for round in 0..rounds {
        eprintln!("outages, round {} of {rounds}", round + 1);
        // The outages begin at other moments between two probes.
        outages(&mut table, Duration::from_secs(2) * round / rounds);
    }
    costs(&mut table, rounds);
    table.print();
}

/// A new cluster loses regions and leaders.
fn outages(table: &mut Table, phase: Duration) {
    let crowd: Vec<String> = (0..CROWD).map(|i| format!("s{i}")).collect();
    let names: Vec<&str> =
        ["app", "quick", "app2", "quick2"].into_iter().chain(crowd.iter().map(String::as_str)).collect();
    let endpoints = Endpoints::spawn().expect("the endpoints' process");
    let port = endpoints.address.port();
    let server = DnsServer::bind(ZONE, &names).expect("BIND");
    let gdnsd = Peer::gdnsd(port, &[Ipv4Addr::new(127, 0, 1, 1)], 2);
    let mut nodes = start(&server);
    let files: Vec<(String, String)> = names
        .iter()
        .map(|name| {
            let group = if name.starts_with('s') { 3 } else { 1 + u8::from(name.ends_with('2')) };
            let confirm = if name.starts_with("quick") { "confirm = '1s'" } else { "" };
            let west = SocketAddr::from(([127, 0, group, 1], port));
            ((*name).to_owned(), service(name, west, port, 1, "2s", confirm))
        })
        .collect();
    apply(&nodes, &files);

    sleep(phase);
    let mut watched =
        vec![(QUORATE, server.address(), "app"), ("quorate with confirm = 1s", server.address(), "quick")];
    watched.extend(gdnsd.as_ref().map(|gdnsd| ("gdnsd", gdnsd.address, "app")));
    for (who, took) in outage(&endpoints, 1, &watched) {
        table.add("outage to changed DNS answer (probes every 2 s, fall = 3), s", who, took.as_secs_f64());
    }
    drop(gdnsd);

    sleep(phase);
    let leader = nodes.leader();
    nodes.node(leader).kill();
    let watched = [(QUORATE, server.address(), "app2"), ("quorate with confirm = 1s", server.address(), "quick2")];
    for (who, took) in outage(&endpoints, 2, &watched) {
        table.add("the same, and the leader's site is lost with the region, s", who, took.as_secs_f64());
    }
    nodes.node(leader).start();
    nodes.leader();

    let watched: Vec<_> = crowd.iter().map(|name| (QUORATE, server.address(), name.as_str())).collect();
    let times = outage(&endpoints, 3, &watched);
    let (_, last) = times.last().expect("a hundred times");
    table.add("100 services leave a region at once: outage to the last answer, s", QUORATE, last.as_secs_f64());

    let stopped = "SIGTERM of the leader: longest time between two accepted changes, s";
    table.add(stopped, QUORATE, stop_leader(&nodes).as_secs_f64());
    for node in &mut nodes.nodes {
        if node.ended().is_some() {
            node.kill();
            node.start();
        }
    }
    let killed = "kill -9 of the leader to the next accepted change, s";
    let leader = nodes.leader();
    let follower = nodes.nodes.iter().map(|node| node.id).find(|id| *id != leader).expect("a follower");
    let mut client = wait(connect(&nodes, follower));
    let (term, _) = wait(opinions(&mut client, 3, 0));
    let returned = tokio::spawn(async move { opinions(&mut client, 2, term).await.1 });
    table.add(killed, QUORATE, lose_leader(&mut nodes).as_secs_f64());
    let returned = wait(returned).expect("all opinions").as_secs_f64();
    table.add("from then until it knows what each remaining node sees, s", QUORATE, returned);
    let read = "linearizable read over gRPC, µs";
    table.add(read, QUORATE, wait(read_micros(&nodes, nodes.leader())));
    drop(nodes);
    if let Some(mut etcd) = Etcd::start() {
        table.add(read, "etcd without TLS", wait(etcd.read_micros(READS)));
        table.add(killed, "etcd", etcd.lose_leader().as_secs_f64());
    }
    let place = Place { timing: "", latency: Duration::from_millis(50), ..Place::local(provider(&server)) };
    let mut nodes = Cluster::start(vec![place; 3]);
    // In its first second, the followers of a cluster are not connected to each other yet.
    sleep(WARM_UP + phase);
    let took = lose_leader(&mut nodes).as_secs_f64();
    table.add("kill -9 of the leader, with 100 ms between question and answer, s", QUORATE, took);
}

fn wait<T>(what: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(what))
}

/// From `kill -9` of the leader to the next accepted change. A client beside each node asks for it.
fn lose_leader(nodes: &mut Cluster) -> Duration {
    let leader = nodes.leader();
    nodes.node(leader).kill();
    let (began, nodes) = (Instant::now(), &*nodes);
    let accepted = |id| {
        while nodes.at(id, &CHANGE).exit != 0 {
            assert!(began.elapsed() < Duration::from_secs(60), "no successor accepts a change");
        }
        began.elapsed()
    };
    std::thread::scope(|scope| {
        let others = nodes.nodes.iter().map(|node| node.id).filter(|id| *id != leader);
        let clients: Vec<_> = others.map(|id| scope.spawn(move || accepted(id))).collect();
        clients.into_iter().map(|client| client.join().expect("an answer")).min().expect("a successor")
    })
}

/// Stops the leader as systemd does, and returns the longest time without an accepted change.
fn stop_leader(nodes: &Cluster) -> Duration {
    let leader = nodes.leader();
    let pid = nodes.nodes.iter().find(|node| node.id == leader).and_then(cluster::Node::pid).expect("it runs");
    assert!(change(nodes));
    kill(Pid::from_raw(pid.try_into().expect("a pid")), Signal::SIGTERM).expect("to signal our own child");
    let (began, mut last, mut longest) = (Instant::now(), Instant::now(), Duration::ZERO);
    while began.elapsed() < Duration::from_secs(3) {
        if change(nodes) {
            longest = longest.max(last.elapsed());
            last = Instant::now();
        }
    }
    longest
}

fn change(nodes: &Cluster) -> bool {
    nodes.ctl(&CHANGE).exit == 0
}

fn provider(server: &DnsServer) -> String {
    rfc2136(server.address(), server.address())
}

/// Processor time and memory with many endpoints.
fn costs(table: &mut Table, rounds: u32) {
    let names: Vec<String> = (0..10_000 / PROBES / 2).map(|i| format!("s{i}")).collect();
    let hosts: Vec<&str> = names.iter().map(String::as_str).collect();
    let endpoints = Endpoints::spawn().expect("the endpoints' process");
    let port = endpoints.address.port();
    let server = DnsServer::bind(ZONE, &hosts).expect("BIND");
    let nodes = start(&server);
    let cpu = "processor time for 10,000 HTTP probes (1,000 endpoints every 2 s), s";
    for (count, seconds, memory) in SIZES {
        eprintln!("{count} endpoints");
        let interval = format!("{seconds}s");
        let west = SocketAddr::from(([127, 0, 1, 1], port));
        let files: Vec<_> = names
            .iter()
            .take(count as usize / PROBES / 2)
            .map(|name| (name.clone(), service(name, west, port, PROBES, &interval, "")))
            .collect();
        apply(&nodes, &files);
        sleep(WARM_UP);
        let pids: Vec<u32> = nodes.nodes.iter().filter_map(cluster::Node::pid).collect();
        let leader = nodes.leader();
        let at = nodes.nodes.iter().position(|node| node.id == leader).expect("the leader");
        for _ in 0..rounds {
            let spent = programs::busy(&pids, WINDOW);
            if count == 1_000 {
                table.add(cpu, QUORATE, spent.iter().copied().fold(0.0, f64::max) * 20.0);
            }
            let largest = pids.iter().map(|pid| programs::rss_mb(*pid)).fold(0.0, f64::max);
            table.add(memory, QUORATE, largest);
        }
        if count == 1_000 {
            compare_with_loop(table, &pids, west, rounds);
            let alone = programs::busy(&pids, WINDOW)[at];
            let viewers: Vec<_> = (0..VIEWERS).map(|_| nodes.nodes[at].get("/events", "")).collect();
            for viewer in &viewers {
                let mut events = viewer.try_clone().expect("a second handle");
                std::thread::spawn(move || io::copy(&mut events, &mut io::sink()));
            }
            sleep(WARM_UP);
            for _ in 0..rounds {
                let added = programs::busy(&pids, WINDOW)[at] - alone;
                table.add("100 open status pages, percent of a core", QUORATE, added * 100.0);
            }
            // The next size is measured without them.
            for viewer in viewers {
                let _ = viewer.shutdown(Shutdown::Both);
            }
        }
    }
    drop(nodes);
    for (count, seconds, memory) in SIZES {
        for start in [Peer::haproxy, Peer::gdnsd] {
            let hosts: Vec<Ipv4Addr> = (0..count).map(|i| Ipv4Addr::from(0x7f01_0001 + i)).collect();
            let Some(peer) = start(port, &hosts, seconds) else { continue };
            sleep(WARM_UP);
            for _ in 0..rounds {
                let spent = programs::busy(&[peer.pid()], WINDOW)[0];
                if count == 1_000 {
                    table.add(cpu, peer.name, spent * 20.0);
                }
                table.add(memory, peer.name, programs::rss_mb(peer.pid()));
            }
        }
    }
    let target = SocketAddr::from(([127, 0, 1, 1], port));
    let mut measure = |peer: &Peer| {
        sleep(WARM_UP);
        for _ in 0..rounds {
            table.add(cpu, peer.name, programs::busy(&[peer.pid()], WINDOW)[0] * 20.0);
        }
    };
    if let Some((blackbox, _driver)) = Peer::blackbox(target) {
        measure(&blackbox);
    }
    measure(&Peer::minimal_loop(target));
    measure(&Peer::grouped_loop(target));
}

/// Measures the nodes and the minimal loop during the same seconds, because the speed of a virtual machine drifts.
fn compare_with_loop(table: &mut Table, nodes: &[u32], target: SocketAddr, rounds: u32) {
    let minimal = Peer::minimal_loop(target);
    sleep(WARM_UP);
    for _ in 0..rounds {
        let mut spent = programs::busy(&[nodes, &[minimal.pid()]].concat(), WINDOW);
        let of_loop = spent.pop().expect("the loop's share");
        let busiest = spent.into_iter().fold(0.0, f64::max);
        table.add("processor time of the busiest node / the minimal loop, side by side", QUORATE, busiest / of_loop);
    }
}

fn start(server: &DnsServer) -> Cluster {
    Cluster::start(vec![Place { timing: "", ..Place::local(provider(server)) }; 3])
}

/// Applies service files and waits until all are adopted and up.
fn apply(nodes: &Cluster, files: &[(String, String)]) {
    let paths: Vec<_> = files.iter().map(|(name, text)| nodes.file(&format!("{name}.toml"), text)).collect();
    let paths = paths.iter().map(|path| path.to_str().expect("a UTF-8 path"));
    nodes.ctl(&["service", "apply", "--yes"].into_iter().chain(paths).collect::<Vec<_>>()).ok();
    cluster::until("every service is adopted and up", Duration::from_secs(120), || {
        let list = nodes.ctl(&["verdict", "list"]).ok();
        let services = list["verdicts"].as_array()?;
        let up = |region: &serde_json::Value| region["verdict"] == "up";
        let good = |of: &serde_json::Value| {
            of["phase"] == "serving" && of["regions"].as_array().is_some_and(|r| r.iter().all(up))
        };
        (services.len() == files.len() && services.iter().all(good)).then_some(())
    });
}

fn service(name: &str, west: SocketAddr, port: u16, probes: usize, interval: &str, confirm: &str) -> String {
    let mut text = format!(
        "name = '{name}'\n[[record]]\nprovider = 'main'\nzone = '{ZONE}'\nname = '{name}'\ntype = 'A'\nttl = 60\n\
         [policy]\nfall = 3\n{confirm}\n"
    );
    let east = SocketAddr::from(([127, 0, 99, 1], port));
    for (region, value, address) in [("west", cluster::WEST, west), ("east", cluster::EAST, east)] {
        let _ = write!(text, "[[region]]\nname = '{region}'\nvalues = {{ A = ['{value}'] }}\n");
        for i in 0..probes {
            // A path of its own makes each probe another one.
            let _ = write!(
                text,
                "[[region.probe]]\nhttp = 'http://{address}/{region}/health?{i}'\ninterval = '{interval}'\ntimeout = '1s'\n\
                 json = {{ '/status' = 'UP' }}\n"
            );
        }
    }
    text
}

/// Lets all endpoints of a group fail, and measures for each server and name how long its answer stays the same.
fn outage<'a>(endpoints: &Endpoints, group: u8, watched: &[(&'a str, SocketAddr, &str)]) -> Vec<(&'a str, Duration)> {
    let mut waiting: BTreeMap<usize, Ipv4Addr> =
        watched.iter().map(|(_, server, name)| look_up(*server, name)).enumerate().collect();
    let mut times = Vec::new();
    let began = Instant::now();
    endpoints.fail(group);
    while !waiting.is_empty() {
        waiting.retain(|i, before| {
            let (who, server, name) = watched[*i];
            let same = look_up(server, name) == *before;
            if !same {
                times.push((who, began.elapsed()));
            }
            same
        });
        assert!(began.elapsed() < Duration::from_secs(60), "some answers never changed: {waiting:?}");
        sleep(Duration::from_millis(2));
    }
    times
}

/// The address that a nameserver gives for a host of the zone.
fn look_up(server: SocketAddr, host: &str) -> Ipv4Addr {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    socket.set_read_timeout(Some(Duration::from_secs(5))).expect("a timeout");
    let mut question = Message::query();
    question.add_query(Query::query(Name::from_ascii(format!("{host}.{ZONE}.")).expect("a name"), RecordType::A));
    socket.send_to(&question.to_vec().expect("a question"), server).expect("to ask");
    let mut buffer = [0; 1500];
    let length = socket.recv(&mut buffer).expect("an answer");
    let answer = Message::from_vec(&buffer[..length]).expect("a DNS message");
    let address = answer.answers.iter().find_map(|record| match &record.data {
        RData::A(address) => Some(address.0),
        _ => None,
    });
    address.unwrap_or_else(|| panic!("{host} has no address"))
}

async fn connect(nodes: &Cluster, node: u64) -> VerdictServiceClient<Channel> {
    let address = nodes.nodes.iter().find(|known| known.id == node).expect("a node").grpc;
    let endpoint = Channel::from_shared(format!("https://{address}")).expect("an address");
    let endpoint = endpoint.tls_config(nodes.admin_tls().client(ANY_NODE)).expect("a TLS configuration");
    VerdictServiceClient::new(endpoint.connect().await.expect("to connect"))
}

/// How long the leader needs for a read, on average.
async fn read_micros(nodes: &Cluster, leader: u64) -> f64 {
    let mut client = connect(nodes, leader).await;
    let began = Instant::now();
    for _ in 0..READS {
        client.get_verdict(GetVerdictRequest { service: "app".into(), consistency: 0 }).await.expect("a verdict");
    }
    began.elapsed().as_secs_f64() * 1e6 / f64::from(READS)
}

/// Waits until this node knows what so many nodes see of each region, in a later term than this. Returns the term, and how long it
/// took from its first entry.
async fn opinions(node: &mut VerdictServiceClient<Channel>, nodes: u32, after_term: u64) -> (u64, Duration) {
    let mut led_since = None;
    loop {
        let request = GetVerdictRequest { service: "app2".into(), consistency: Consistency::Stale.into() };
        let answer = node.get_verdict(request).await.expect("a verdict").into_inner();
        let term = answer.read.expect("what was read").term;
        if term > after_term {
            let led_since = led_since.get_or_insert_with(Instant::now);
            let regions = answer.verdict.expect("a verdict").regions;
            if regions.iter().all(|region| region.sites_up + region.sites_down == nodes) {
                return (term, led_since.elapsed());
            }
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
