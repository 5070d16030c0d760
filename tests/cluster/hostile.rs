//! What hostile programs outside the cluster cannot do: slow it down through health endpoints, or read a node's secrets.

use std::fmt::Write as _;
use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{
    Cluster, EAST, NO_CAPABILITIES, Node, PROVIDER, SOON, WEST, ZONE, until,
};
use crate::common::dns_server::DnsServer;
use crate::common::servers::{Behaviour, Server, http};

/// Resident memory in MB.
fn rss_mb(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the node runs");
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .expect("VmRSS");
    line.trim()
        .trim_end_matches(" kB")
        .parse::<u64>()
        .expect("a number")
        / 1000
}

/// Ends the region `west` and returns how long the record still had its value.
fn failover(regions: &Regions, watch: &Watch) -> Duration {
    let died = regions.west.set(Health::BlackHole);
    watch.until(EAST, SOON) - died
}

/// Endpoints that send without end, each in its own way.
async fn hostile_endpoints() -> Vec<Server> {
    let ok = "HTTP/1.1 200 OK\r\n";
    let answers = [
        Behaviour::Repeat(b"HTTP/1.1 103 Early Hints\r\n\r\n".to_vec()),
        Behaviour::Repeat(b"HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\n".to_vec()),
        Behaviour::Flood(format!("{ok}x-endless: ").into_bytes()),
        Behaviour::Flood(format!("{ok}content-type: application/json\r\n\r\n[").into_bytes()),
        Behaviour::Trickle(format!("{ok}\r\n").into_bytes()),
    ];
    let mut servers = Vec::new();
    for answer in answers.iter().cycle().take(4 * answers.len()) {
        servers.push(http(answer.clone()).await);
    }
    servers
}

/// A service whose endpoints are these.
fn hostile_service(servers: &[Server]) -> String {
    let mut text = format!(
        "name = 'hostile'\n[[record]]\nprovider = '{PROVIDER}'\nzone = '{ZONE}'\nname = 'hostile'\ntype = 'A'\nttl = 30\n"
    );
    for (region, (value, servers)) in [WEST, EAST]
        .iter()
        .zip(servers.chunks(servers.len() / 2))
        .enumerate()
    {
        let _ = write!(
            text,
            "[[region]]\nname = 'r{region}'\nvalues = {{ A = ['{value}'] }}\n"
        );
        for server in servers {
            let url = format!("http://{}/health", server.address);
            let _ = write!(
                text,
                "[[region.probe]]\nhttp = '{url}'\ninterval = '1s'\ntimeout = '900ms'\n"
            );
        }
    }
    text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn hostile_health_endpoints_delay_no_failover() {
    let Some(server) = DnsServer::bind(ZONE, &["app", "hostile"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    let usual = failover(&regions, &watch);
    cluster.serves("east", 2);

    regions.west.set(Health::Up);
    until("west is up again", SOON, || {
        (cluster.app()?["regions"][0]["verdict"] == "up").then_some(())
    });
    cluster
        .ctl(&[
            "switch",
            "start",
            "app",
            "--to",
            "west",
            "--reason",
            "back",
            "--wait=20s",
        ])
        .ok();
    watch.until(WEST, SOON);
    let endpoints = hostile_endpoints().await;
    let file = cluster.file("hostile.toml", &hostile_service(&endpoints));
    cluster
        .ctl(&["service", "apply", "--yes", file.to_str().unwrap()])
        .ok();
    let began = Instant::now();
    until(
        "the hostile endpoints were probed for a while",
        SOON,
        || (began.elapsed().as_secs() >= 5).then_some(()),
    );

    let hostile = failover(&regions, &watch);
    let memory = cluster.nodes.iter().filter_map(Node::pid).map(rss_mb).max();
    println!(
        "MEASURED failover: {usual:?}, with hostile endpoints {hostile:?}; largest node: {memory:?} MB"
    );
    // A busy machine may hold up either of them.
    assert!(
        hostile < 3 * usual.max(Duration::from_secs(3)),
        "{hostile:?}, usually {usual:?}"
    );
    assert!(memory < Some(150), "{memory:?} MB");
}

/// Whether the process is a node, and all its files but the first three are closed when it runs a program.
fn inherits_nothing(pid: u32) -> bool {
    let is_node =
        fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|path| path.ends_with("quorated"));
    let closes = |info: fs::DirEntry| {
        let flags = fs::read_to_string(info.path()).unwrap_or_default();
        let flags = flags
            .lines()
            .find_map(|line| line.strip_prefix("flags:"))
            .map(str::trim);
        // O_CLOEXEC, on every architecture that Quorate runs on.
        flags.is_none_or(|flags| {
            u32::from_str_radix(flags, 8).is_ok_and(|flags| flags & 0o2_000_000 != 0)
        })
    };
    // Only root can look into a node.
    let files = fs::read_dir(format!("/proc/{pid}/fdinfo"))
        .into_iter()
        .flatten()
        .filter_map(Result::ok);
    is_node
        && files
            .filter(|info| info.file_name().len() > 1 || info.file_name() > *"2")
            .all(closes)
}

/// Programs of the same user, such as those that a node runs as a provider.
#[test]
#[ignore = "tier: changed"]
fn other_programs_cannot_read_a_nodes_memory_or_environment() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let mut cluster = Cluster::on(&server);
    let unprivileged = |words: &[&str]| {
        let mut command = Command::new("setpriv");
        if nix::unistd::geteuid().is_root() {
            command.args(NO_CAPABILITIES);
        }
        command
            .args(words)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    };
    let can_read = |pid: u32, file: &str| {
        let script = format!("head -c 1 /proc/{pid}/{file} || exit 1");
        unprivileged(&["sh", "-c", &script])
            .output()
            .expect("setpriv to run")
            .status
            .success()
    };
    let mut other = unprivileged(&["sleep", "60"])
        .spawn()
        .expect("setpriv to run");
    until("an ordinary program shows its environment", SOON, || {
        can_read(other.id(), "environ").then_some(())
    });
    let node = cluster.node(1);
    node.kill();
    node.start_with_open_file();
    let node = node.pid().expect("it runs");
    until(
        "the node lets no program inherit an open file",
        SOON,
        || inherits_nothing(node).then_some(()),
    );
    for file in ["environ", "maps", "mem"] {
        assert!(!can_read(node, file), "{file}");
    }
    let limits = fs::read_to_string(format!("/proc/{node}/limits")).expect("the limits");
    let core = limits
        .lines()
        .find(|line| line.starts_with("Max core file size"))
        .expect("the limit");
    assert_eq!(core.split_whitespace().nth(4), Some("0"), "{core}");
    other.kill().expect("our own child");
    other.wait().expect("our own child");
}
