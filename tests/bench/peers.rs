//! The other programs that probe: those of Debian with the least configuration that they need, and a minimal loop.

use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use tempfile::TempDir;

use crate::common::cluster::ZONE;
use crate::common::daemon::{Daemon, http_status};
use crate::common::dns_server::{available, has_soa};
use crate::common::ports::free_port;
use crate::endpoints::{self, ALSO_HEALTHY, HEALTHY};
use crate::process;

const PATH: &str = "/west/health";
const THREE_IN_A_ROW: &str = "up_thresh => 1, ok_thresh => 1, down_thresh => 3";

/// How gdnsd chooses its answer.
#[derive(Clone, Copy)]
enum Plugin {
    /// The first address that is up.
    Simplefo,
    /// All that are up.
    Multifo,
}

/// How much a program probes.
#[derive(Clone, Copy)]
pub struct Load {
    pub endpoints: u32,
    /// Seconds between two probes of an endpoint.
    pub interval: u32,
}

/// A program that probes endpoints.
pub struct Peer {
    pub name: &'static str,
    /// Where it serves, if it does.
    pub address: SocketAddr,
    process: Daemon,
    _dir: TempDir,
}

impl Peer {
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    fn start(name: &'static str, port: u16, dir: TempDir, command: &mut Command) -> Self {
        let process = process::start(command, &dir.path().join("log"));
        Self {
            name,
            address: (Ipv4Addr::LOCALHOST, port).into(),
            process,
            _dir: dir,
        }
    }

    fn await_http(mut self) -> Self {
        self.process
            .await_answer(|| http_status(self.address, "GET /").is_some());
        self
    }

    /// A nameserver that probes these hosts itself. `s0`, `s1` … have them as their addresses, or else [`HEALTHY`].
    pub fn gdnsd(hosts: &[Ipv4Addr], port: u16, interval: u32) -> Option<Self> {
        Self::gdnsd_with(
            "gdnsd",
            Plugin::Simplefo,
            hosts,
            port,
            interval,
            THREE_IN_A_ROW,
        )
    }

    /// The same with other thresholds.
    pub fn tuned_gdnsd(
        hosts: &[Ipv4Addr],
        port: u16,
        interval: u32,
        thresholds: &str,
    ) -> Option<Self> {
        Self::gdnsd_with("gdnsd", Plugin::Simplefo, hosts, port, interval, thresholds)
    }

    /// A gdnsd that answers [`HEALTHY`], [`ALSO_HEALTHY`], and the host while that is up.
    pub fn multifo_gdnsd(hosts: &[Ipv4Addr], port: u16, interval: u32) -> Option<Self> {
        Self::gdnsd_with(
            "gdnsd with multifo",
            Plugin::Multifo,
            hosts,
            port,
            interval,
            THREE_IN_A_ROW,
        )
    }

    fn gdnsd_with(
        name: &'static str,
        plugin: Plugin,
        hosts: &[Ipv4Addr],
        port: u16,
        interval: u32,
        thresholds: &str,
    ) -> Option<Self> {
        if !available("gdnsd", "gdnsd") {
            return None;
        }
        let (dir, own_port) = (tempfile::tempdir().expect("a directory"), free_port());
        let (plugin, third) = match plugin {
            Plugin::Simplefo => ("simplefo", String::new()),
            Plugin::Multifo => ("multifo", format!(", third => {ALSO_HEALTHY}")),
        };
        let at = dir.path().display();
        let mut config = format!(
            "options => {{ listen => 127.0.0.1:{own_port}, run_dir => {at}/run, state_dir => {at}/state }}\n\
             service_types => {{ web => {{ plugin => http_status, port => {port}, url_path => {PATH}, \
             {thresholds}, interval => {interval}, timeout => 1 }} }}\n\
             plugins => {{ {plugin} => {{ service_types => web\n"
        );
        let mut zone =
            "@ SOA ns1 admin 1 7200 1800 259200 900\n@ NS ns1\nns1 A 127.0.0.1\n".to_owned();
        for (i, host) in hosts.iter().enumerate() {
            let _ = writeln!(
                config,
                "r{i} => {{ primary => {host}, secondary => {HEALTHY}{third} }}"
            );
            let _ = writeln!(zone, "s{i} 5 DYNA {plugin}!r{i}");
        }
        config.push_str("} }\n");
        fs::create_dir(dir.path().join("zones")).expect("a directory");
        fs::write(dir.path().join("zones").join(ZONE), zone).expect("the zone");
        fs::write(dir.path().join("config"), config).expect("the configuration");
        let mut command = Command::new("gdnsd");
        command.arg("-c").arg(dir.path()).arg("start");
        let mut peer = Self::start(name, own_port, dir, &mut command);
        peer.process.await_answer(|| has_soa(peer.address, ZONE));
        Some(peer)
    }

    /// A load balancer that checks these servers.
    pub fn haproxy(hosts: &[Ipv4Addr], port: u16, interval: u32) -> Option<Self> {
        Self::haproxy_with(
            "HAProxy",
            hosts,
            &format!("{port} check inter {interval}s fall 3"),
        )
    }

    /// The same, but three failures take one second, as with Quorate's `confirm = "1s"`.
    pub fn quick_haproxy(hosts: &[Ipv4Addr], port: u16, interval: u32) -> Option<Self> {
        let check = format!("{port} check inter {interval}s fastinter 500ms fall 3");
        Self::haproxy_with("HAProxy with fastinter 500ms", hosts, &check)
    }

    fn haproxy_with(name: &'static str, hosts: &[Ipv4Addr], port_and_check: &str) -> Option<Self> {
        if !available("haproxy", "haproxy") {
            return None;
        }
        let (dir, own_port) = (tempfile::tempdir().expect("a directory"), free_port());
        let mut config = format!(
            "global\n maxconn 100\ndefaults\n mode http\n timeout connect 1s\n timeout check 1s\n timeout client 1s\n timeout server 1s\n\
             frontend f\n bind 127.0.0.1:{own_port}\n monitor-uri /\n monitor fail if {{ nbsrv(b) eq 0 }}\n\
             backend b\n option httpchk GET {PATH}\n"
        );
        for (i, host) in hosts.iter().enumerate() {
            let _ = writeln!(config, " server s{i} {host}:{port_and_check}");
        }
        let file = dir.path().join("haproxy.cfg");
        fs::write(&file, config).expect("the configuration");
        let peer = Self::start(
            name,
            own_port,
            dir,
            Command::new("haproxy").arg("-db").arg("-f").arg(file),
        );
        Some(peer.await_http())
    }

    /// Whether this HAProxy has seen all its servers fail.
    pub fn has_no_server(&self) -> bool {
        endpoints::get(self.address, "/").split(' ').nth(1) == Some("503")
    }

    /// The prober of Prometheus, and a loop that asks it for each probe as Prometheus would.
    pub fn blackbox(port: u16, load: Load) -> Option<(Self, Self)> {
        if !available(
            "prometheus-blackbox-exporter",
            "prometheus-blackbox-exporter",
        ) {
            return None;
        }
        let (dir, own_port) = (tempfile::tempdir().expect("a directory"), free_port());
        let file = dir.path().join("blackbox.yml");
        fs::write(&file, "modules: { web: { prober: http, timeout: 1s } }\n")
            .expect("the configuration");
        let mut command = Command::new("prometheus-blackbox-exporter");
        command
            .arg("--config.file")
            .arg(file)
            .arg(format!("--web.listen-address=127.0.0.1:{own_port}"));
        let peer = Self::start("blackbox_exporter", own_port, dir, &mut command).await_http();
        let path = format!("/probe?module=web&target=http://{HEALTHY}:{port}{PATH}");
        let prometheus = Self::requests("", peer.address, &path, load, 1);
        Some((peer, prometheus))
    }

    /// The least that a program can do: connect, ask, read.
    pub fn minimal_loop(port: u16, load: Load) -> Self {
        Self::requests("a minimal loop", (HEALTHY, port).into(), PATH, load, 1)
    }

    /// The same, but it wakes only every 100 ms, as Quorate does.
    pub fn grouped_loop(port: u16, load: Load) -> Self {
        let group = load.endpoints / load.interval / 10;
        Self::requests(
            "a loop that probes in groups",
            (HEALTHY, port).into(),
            PATH,
            load,
            group,
        )
    }

    fn requests(
        name: &'static str,
        target: SocketAddr,
        path: &str,
        load: Load,
        group: u32,
    ) -> Self {
        let mut command = crate::load::command();
        command.args(["loop", &target.to_string(), path]);
        command.args([load.endpoints, load.interval, group].map(|number| number.to_string()));
        Self::start(
            name,
            0,
            tempfile::tempdir().expect("a directory"),
            &mut command,
        )
    }
}
