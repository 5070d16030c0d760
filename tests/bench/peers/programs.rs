//! The peers: programs of Debian, each started unprivileged or with the least configuration that it needs.

use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::time::ClockId;
use nix::unistd::Pid;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::common::cluster;
use crate::common::dns_server::{available, free_port};

/// A process that ends with this value.
struct Process(Child);

impl Process {
    fn start(command: &mut Command, log: &Path) -> Self {
        let log = fs::File::create(log).expect("a log");
        // It is meant for the compiler, and would make a peer with the same allocator use more memory.
        command.env_remove("MALLOC_CONF");
        let command = command.stdin(Stdio::null()).stdout(log.try_clone().expect("a second handle")).stderr(log);
        Self(command.spawn().expect("the program to start"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Our own child, not yet waited for: its pid cannot be anybody else's.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A program that probes endpoints.
pub struct Peer {
    pub name: &'static str,
    /// Where it serves, if it does.
    pub address: SocketAddr,
    process: Process,
    _dir: TempDir,
}

impl Peer {
    pub fn pid(&self) -> u32 {
        self.process.0.id()
    }

    fn start(name: &'static str, port: u16, dir: TempDir, command: &mut Command) -> Self {
        let process = Process::start(command, &dir.path().join("log"));
        Self { name, address: (Ipv4Addr::LOCALHOST, port).into(), process, _dir: dir }
    }

    /// A nameserver that probes these hosts itself. `app` in the zone has the first of them as its address.
    pub fn gdnsd(port: u16, hosts: &[Ipv4Addr], interval: u64) -> Option<Self> {
        if !available("gdnsd", "gdnsd") {
            return None;
        }
        let (dir, own_port) = (tempfile::tempdir().expect("a directory"), free_port());
        let at = dir.path().display();
        let mut config = format!(
            "options => {{ listen => 127.0.0.1:{own_port}, run_dir => {at}/run, state_dir => {at}/state }}\n\
             service_types => {{ web => {{ plugin => http_status, port => {port}, url_path => /west/health, up_thresh => 1, \
             ok_thresh => 1, down_thresh => 3, interval => {interval}, timeout => 1 }} }}\n\
             plugins => {{ simplefo => {{ service_types => web\n"
        );
        let mut zone =
            "@ SOA ns1 admin 1 7200 1800 259200 900\n@ NS ns1\nns1 A 127.0.0.1\napp 5 DYNA simplefo!r0\n".to_owned();
        for (i, host) in hosts.iter().enumerate() {
            let _ = writeln!(config, "r{i} => {{ primary => {host}, secondary => 127.0.99.1 }}");
            let _ = writeln!(zone, "s{i} 5 DYNA simplefo!r{i}");
        }
        config.push_str("} }\n");
        fs::create_dir(dir.path().join("zones")).expect("a directory");
        fs::write(dir.path().join("zones").join(cluster::ZONE), zone).expect("the zone");
        fs::write(dir.path().join("config"), config).expect("the configuration");
        let mut command = Command::new("gdnsd");
        command.arg("-c").arg(dir.path()).arg("start");
        let peer = Self::start("gdnsd", own_port, dir, &mut command);
        cluster::until("gdnsd answers", Duration::from_secs(60), || {
            crate::common::dns_server::has_soa(peer.address, cluster::ZONE).then_some(())
        });
        Some(peer)
    }

    /// A load balancer that checks these servers.
    pub fn haproxy(port: u16, hosts: &[Ipv4Addr], interval: u64) -> Option<Self> {
        if !available("haproxy", "haproxy") {
            return None;
        }
        let dir = tempfile::tempdir().expect("a directory");
        let mut config = format!(
            "defaults\n mode http\n timeout connect 1s\n timeout client 1s\n timeout server 1s\nfrontend f\n \
             bind unix@{}/socket\n default_backend b\nbackend b\n option httpchk GET /west/health\n",
            dir.path().display()
        );
        for (i, host) in hosts.iter().enumerate() {
            let _ = writeln!(config, " server s{i} {host}:{port} check inter {interval}s");
        }
        let file = dir.path().join("haproxy.cfg");
        fs::write(&file, config).expect("the configuration");
        Some(Self::start("haproxy", 0, dir, Command::new("haproxy").arg("-db").arg("-f").arg(file)))
    }

    /// Prometheus' prober, and what asks it to probe 1,000 times in 2 s.
    pub fn blackbox(target: SocketAddr) -> Option<(Self, Self)> {
        if !available("prometheus-blackbox-exporter", "prometheus-blackbox-exporter") {
            return None;
        }
        let (dir, port) = (tempfile::tempdir().expect("a directory"), free_port());
        let file = dir.path().join("blackbox.yml");
        fs::write(&file, "modules: { web: { prober: http, timeout: 1s } }\n").expect("the configuration");
        let mut command = Command::new("prometheus-blackbox-exporter");
        command.arg(format!("--config.file={}", file.display())).arg(format!("--web.listen-address=127.0.0.1:{port}"));
        let peer = Self::start("blackbox_exporter", port, dir, &mut command);
        let listens = || std::net::TcpStream::connect(peer.address).ok().map(drop);
        cluster::until("blackbox_exporter listens", Duration::from_secs(10), listens);
        let path = format!("/probe?module=web&target=http://{target}/west/health");
        let driver = Self::requests("", peer.address, &path, 1);
        Some((peer, driver))
    }

    /// The least that a program can do: connect, ask, read.
    pub fn minimal_loop(target: SocketAddr) -> Self {
        Self::requests("a minimal loop in Rust", target, "/west/health", 1)
    }

    /// The same, but it wakes only every 100 ms, as Quorate does.
    pub fn grouped_loop(target: SocketAddr) -> Self {
        Self::requests("that loop in groups of 50", target, "/west/health", 50)
    }

    fn requests(name: &'static str, target: SocketAddr, path: &str, group: u32) -> Self {
        let mut command = Command::new(std::env::current_exe().expect("this program"));
        command.args(["loop", &target.to_string(), path, &group.to_string()]);
        Self::start(name, 0, tempfile::tempdir().expect("a directory"), &mut command)
    }
}

/// Sends 1,000 requests every 2 s, each on a connection of its own, until it is killed. Those of a `group` begin together.
pub fn probe_loop(address: &str, path: &str, group: &str) {
    let (count, group) = (1_000, group.parse::<u32>().expect("a number"));
    let request = format!("GET {path} HTTP/1.0\r\nHost: app.example.com\r\n\r\n");
    let once = async || -> std::io::Result<bool> {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut answer = Vec::with_capacity(512);
        stream.read_to_end(&mut answer).await?;
        Ok(answer.starts_with(b"HTTP/1.1 200") || answer.starts_with(b"HTTP/1.0 200"))
    };
    let each = async |i: u32| {
        tokio::time::sleep(Duration::from_secs(2) * (i - i % group) / count).await;
        let mut ticks = tokio::time::interval(Duration::from_secs(2));
        loop {
            ticks.tick().await;
            assert!(once().await.unwrap_or(false), "no good answer");
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(futures::future::join_all((0..count).map(each)));
}

/// Three members with their default timing.
pub struct Etcd {
    members: Vec<(SocketAddr, Option<Process>)>,
    _dir: TempDir,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeResponse {
    #[prost(int64, tag = "4")]
    count: i64,
}

impl Etcd {
    pub fn start() -> Option<Self> {
        if !available("etcd", "etcd-server") || !available("etcdctl", "etcd-client") {
            return None;
        }
        let dir = tempfile::tempdir().expect("a directory");
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let ports: Vec<(u16, u16)> = (0..3).map(|_| (free_port(), free_port())).collect();
        let peers: Vec<String> =
            ports.iter().enumerate().map(|(i, (_, peer))| format!("m{i}={}", url(*peer))).collect();
        let members = ports.iter().enumerate().map(|(i, (client, peer))| {
            let mut command = Command::new("etcd");
            command.args(["--name", &format!("m{i}"), "--initial-cluster", &peers.join(",")]);
            command.args(["--listen-client-urls", &url(*client), "--advertise-client-urls", &url(*client)]);
            command.args(["--listen-peer-urls", &url(*peer), "--initial-advertise-peer-urls", &url(*peer)]);
            command.arg("--data-dir").arg(dir.path().join(format!("m{i}")));
            let process = Process::start(&mut command, &dir.path().join(format!("m{i}.log")));
            ((Ipv4Addr::LOCALHOST, *client).into(), Some(process))
        });
        let etcd = Self { members: members.collect(), _dir: dir };
        cluster::until("etcd accepts a change", Duration::from_secs(60), || etcd.put().then_some(()));
        Some(etcd)
    }

    fn ctl(&self, arguments: &[&str]) -> std::process::Output {
        let running = self.members.iter().filter(|(_, process)| process.is_some());
        let endpoints: Vec<String> = running.map(|(address, _)| address.to_string()).collect();
        let mut command = Command::new("etcdctl");
        command.env("ETCDCTL_API", "3").args(["--endpoints", &endpoints.join(","), "--command-timeout", "200ms"]);
        command.args(arguments).output().expect("etcdctl to run")
    }

    fn put(&self) -> bool {
        self.ctl(&["put", "app", "up"]).status.success()
    }

    fn leader(&self) -> usize {
        let status = self.ctl(&["endpoint", "status", "--write-out", "json"]).stdout;
        let status: serde_json::Value = serde_json::from_slice(&status).expect("JSON");
        let leads = |member: &serde_json::Value| member["Status"]["leader"] == member["Status"]["header"]["member_id"];
        let at = status.as_array().and_then(|members| members.iter().position(leads));
        at.expect("a leader")
    }

    /// From `kill -9` of the leader to the next accepted change.
    pub fn lose_leader(&mut self) -> Duration {
        let leader = self.leader();
        let began = Instant::now();
        self.members[leader].1 = None;
        cluster::until("a successor accepts a change", Duration::from_secs(60), || self.put().then_some(()));
        began.elapsed()
    }

    /// How long the leader needs for a read, on average.
    pub async fn read_micros(&self, reads: u32) -> f64 {
        let address = format!("http://{}", self.members[self.leader()].0);
        let channel = tonic::transport::Endpoint::from_shared(address).expect("an address").connect().await;
        let mut client = tonic::client::Grpc::new(channel.expect("to connect"));
        let began = Instant::now();
        for _ in 0..reads {
            client.ready().await.expect("a connection");
            let (request, path) = (RangeRequest { key: b"app".to_vec() }, "/etcdserverpb.KV/Range");
            let codec = tonic_prost::ProstCodec::<RangeRequest, RangeResponse>::default();
            let path = http::uri::PathAndQuery::from_static(path);
            let answer = client.unary(tonic::Request::new(request), path, codec).await.expect("an answer");
            assert_eq!(answer.into_inner().count, 1);
        }
        began.elapsed().as_secs_f64() * 1e6 / f64::from(reads)
    }
}

/// Each process' share of a core during this time.
pub fn busy(pids: &[u32], span: Duration) -> Vec<f64> {
    let spent = || pids.iter().map(|pid| cpu_seconds(*pid)).collect::<Vec<_>>();
    let (before, began) = (spent(), Instant::now());
    sleep(span);
    let elapsed = began.elapsed().as_secs_f64();
    spent().into_iter().zip(before).map(|(after, before)| (after - before) / elapsed).collect()
}

/// User and system time of all threads, in seconds.
fn cpu_seconds(pid: u32) -> f64 {
    let clock = ClockId::pid_cpu_clock_id(Pid::from_raw(pid.try_into().expect("a pid"))).expect("its clock");
    Duration::from(clock.now().expect("its processor time")).as_secs_f64()
}

/// Resident memory in MB of 10^6 bytes, as `/proc/PID/status` says.
pub fn rss_mb(pid: u32) -> f64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("its status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("VmRSS");
    let kib: f64 = line.trim().trim_end_matches(" kB").parse().expect("a number");
    kib * 1024.0 / 1e6
}
