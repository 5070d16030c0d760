//! Real DNS servers for tests: Debian's BIND and Knot, unprivileged on a free loopback port, killed on drop.
//!
//! `DnsServer::bind(zone, hosts)` and `DnsServer::knot(zone, hosts)` serve `zone` with `NS ns1`, and let the key
//! [`KEY_NAME`] update exactly the hosts named, their type A, AAAA and CNAME, and the TXT of the fence beside them:
//! the least privilege that the README tells people to grant.
#![allow(dead_code)]

use std::fs;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::daemon::Daemon;
use super::ports::free_port;

/// The key that may update.
pub const KEY_NAME: &str = "quorate-key";
/// Its secret in base64 (hmac-sha256).
pub const SECRET: &str = "bm90IGEgc2VjcmV0OiBhIHRlc3Qga2V5LCAzMiBieXQ=";
/// A second key, hmac-sha512, with the same rights.
pub const KEY_512: &str = "quorate-key-512";
/// A key that the server knows and that may do nothing.
pub const POWERLESS_KEY: &str = "powerless-key";
/// A key that may change the records and not their fences.
pub const FENCELESS_KEY: &str = "fenceless-key";
/// A key that may change anything in the zone.
pub const ZONE_KEY: &str = "zone-key";
/// Where Debian has libfaketime.
const FAKETIME: [&str; 2] = [
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
];
const KEYS: [(&str, &str); 5] = [
    (KEY_NAME, "hmac-sha256"),
    (KEY_512, "hmac-sha512"),
    (POWERLESS_KEY, "hmac-sha256"),
    (FENCELESS_KEY, "hmac-sha256"),
    (ZONE_KEY, "hmac-sha256"),
];

/// Which program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Bind,
    Knot,
}

/// A running server.
#[derive(Debug)]
pub struct DnsServer {
    pub kind: Kind,
    pub port: u16,
    ip: Ipv4Addr,
    daemon: Daemon,
    dir: TempDir,
}

/// Whether the program is there; when it is not, says so and, under `QUORATE_NO_SKIP=1`, fails.
pub fn available(program: &str, package: &str) -> bool {
    let paths = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin";
    let found = paths
        .split(':')
        .any(|dir| Path::new(dir).join(program).is_file());
    if !found {
        let needed = format!("`{program}` is missing: apt-get install {package}");
        crate::common::skip(&needed);
    }
    found
}

impl DnsServer {
    /// Starts BIND; `None` when it is not installed and skipping is allowed.
    pub fn bind(zone: &str, hosts: &[&str]) -> Option<Self> {
        (available("named", "bind9") && available("dig", "bind9-dnsutils"))
            .then(|| Self::start(Kind::Bind, Ipv4Addr::LOCALHOST, zone, hosts))
    }

    /// Starts BIND on an address other than loopback, for clients in namespaces of their own.
    pub fn bind_on(ip: Ipv4Addr, zone: &str, hosts: &[&str]) -> Option<Self> {
        (available("named", "bind9") && available("dig", "bind9-dnsutils"))
            .then(|| Self::start(Kind::Bind, ip, zone, hosts))
    }

    /// Starts Knot; `None` when it is not installed and skipping is allowed.
    pub fn knot(zone: &str, hosts: &[&str]) -> Option<Self> {
        (available("knotd", "knot") && available("dig", "bind9-dnsutils"))
            .then(|| Self::start(Kind::Knot, Ipv4Addr::LOCALHOST, zone, hosts))
    }

    /// Starts a server with these permissions: BIND's `update-policy { … };`, or Knot's `acl:` with a rule `quorate`.
    pub fn granting(kind: Kind, zone: &str, policy: &str) -> Option<Self> {
        let here = match kind {
            Kind::Bind => available("named", "bind9"),
            Kind::Knot => available("knotd", "knot"),
        };
        let grants = Grants {
            policy: Some(policy),
            ..Grants::default()
        };
        (here && available("dig", "bind9-dnsutils"))
            .then(|| Self::start_with(kind, Ipv4Addr::LOCALHOST, zone, grants))
    }

    /// Starts Knot with a clock that is off by so many seconds; `None` where libfaketime is missing and skipping is
    /// allowed. (BIND does not start under libfaketime, whose calls and jemalloc's go round in a circle.)
    pub fn knot_at(zone: &str, hosts: &[&str], offset: i64) -> Option<Self> {
        let here = available("knotd", "knot") && available("dig", "bind9-dnsutils");
        let clock = Some((faketime()?, offset));
        let grants = Grants {
            hosts,
            clock,
            ..Grants::default()
        };
        here.then(|| Self::start_with(Kind::Knot, Ipv4Addr::LOCALHOST, zone, grants))
    }

    fn start(kind: Kind, ip: Ipv4Addr, zone: &str, hosts: &[&str]) -> Self {
        Self::start_with(
            kind,
            ip,
            zone,
            Grants {
                hosts,
                ..Grants::default()
            },
        )
    }

    fn start_with(kind: Kind, ip: Ipv4Addr, zone: &str, grants: Grants<'_>) -> Self {
        let port = free_port();
        let address = SocketAddr::from((ip, port));
        let dir = tempfile::Builder::new()
            .prefix("quorate-dns-")
            .tempdir()
            .expect("a temporary directory");
        let mut daemon = launch(kind, dir.path(), address, zone, grants);
        daemon.await_answer(|| has_soa(address, zone));
        Self {
            kind,
            port,
            ip,
            daemon,
            dir,
        }
    }

    pub fn address(&self) -> SocketAddr {
        (self.ip, self.port).into()
    }

    /// SIGSTOP: it accepts connections and answers nothing. On a busy machine its threads answer on for a moment, so this waits
    /// until the last of them has stopped.
    pub fn stand_still(&self) {
        self.signal(nix::sys::signal::Signal::SIGSTOP);
        let has_stopped = |thread: std::io::Result<fs::DirEntry>| {
            let status = thread
                .and_then(|thread| fs::read_to_string(thread.path().join("status")))
                .unwrap_or_default();
            status.contains("State:\tT")
        };
        let threads = format!("/proc/{}/task", self.daemon.pid());
        while !fs::read_dir(&threads)
            .expect("its threads")
            .all(has_stopped)
        {
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Replaces a text in the server's configuration, and has it read that again.
    pub fn reconfigure(&self, from: &str, to: &str) {
        let file = self.dir.path().join("conf");
        let text = fs::read_to_string(&file).expect("its configuration");
        assert!(text.contains(from), "{text}");
        fs::write(&file, text.replace(from, to)).expect("its configuration");
        self.signal(nix::sys::signal::Signal::SIGHUP);
    }

    /// SIGCONT.
    pub fn go_on(&self) {
        self.signal(nix::sys::signal::Signal::SIGCONT);
    }

    fn signal(&self, signal: nix::sys::signal::Signal) {
        let pid = nix::unistd::Pid::from_raw(self.daemon.pid().try_into().expect("a pid"));
        nix::sys::signal::kill(pid, signal).expect("to signal our own child");
    }

    /// What the server wrote to its log.
    pub fn log(&self) -> String {
        self.daemon.log()
    }

    /// What `dig +short` prints, sorted lines; empty for no answer and for no such name.
    pub fn dig(&self, name: &str, rtype: &str) -> Vec<String> {
        dig(self.address(), name, rtype)
    }
}

/// `dig +short @server name rtype`, sorted lines; empty if there is no such record.
///
/// On a busy machine an answer may take longer than `dig` waits. No answer is not the same as no record, so it asks
/// again.
pub fn dig(server: SocketAddr, name: &str, rtype: &str) -> Vec<String> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        if let Some(lines) = dig_once(server, name, rtype) {
            return lines;
        }
        assert!(
            Instant::now() < deadline,
            "{server} does not answer for {name} {rtype}"
        );
    }
}

/// Sends lines of `nsupdate` as somebody else, who may change the whole zone.
pub fn update_zone(server: SocketAddr, zone: &str, lines: &str) {
    let key = format!("hmac-sha256:{ZONE_KEY}:{SECRET}");
    let mut child = Command::new("nsupdate")
        .args(["-v", "-y", &key])
        .stdin(Stdio::piped())
        .spawn()
        .expect("nsupdate");
    let script = format!(
        "server {} {}\nzone {zone}\n{lines}\nsend\n",
        server.ip(),
        server.port()
    );
    let mut stdin = child.stdin.take().expect("a pipe");
    stdin.write_all(script.as_bytes()).expect("to write");
    drop(stdin);
    assert!(
        child.wait().expect("an end").success(),
        "nsupdate failed:\n{script}"
    );
}

/// Whether the server serves the zone by now.
pub fn has_soa(server: SocketAddr, zone: &str) -> bool {
    dig_once(server, zone, "SOA").is_some_and(|lines| !lines.is_empty())
}

/// `None` if there is no answer within 2 seconds.
fn dig_once(server: SocketAddr, name: &str, rtype: &str) -> Option<Vec<String>> {
    /// The exit code of `dig` for "no reply from server" (dig(1)).
    const NO_REPLY: i32 = 9;
    let output = Command::new("dig")
        .args([
            "+short",
            "+norecurse",
            "+tries=1",
            "+time=2",
            &format!("@{}", server.ip()),
            "-p",
        ])
        .args([&server.port().to_string(), name, rtype])
        .output()
        .expect("dig to run");
    if output.status.code() == Some(NO_REPLY) {
        return None;
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let mut lines: Vec<String> = text
        .lines()
        .filter(|line| !line.starts_with(';') && !line.is_empty())
        .map(str::to_owned)
        .collect();
    lines.sort();
    Some(lines)
}

fn zone_file(zone: &str) -> String {
    format!(
        "$ORIGIN {zone}.\n$TTL 300\n\
         @ SOA ns1 hostmaster 1 3600 900 604800 300\n@ NS ns1\nns1 A 127.0.0.1\n\
         www 60 A 192.0.2.10\n\
         alias CNAME target.example.net.\n\
         occupied TXT \"in use\"\n\
         *.wild A 192.0.2.77\n"
    )
}

/// The server's permissions, and the offset of its clock.
#[derive(Clone, Copy, Default)]
struct Grants<'a> {
    hosts: &'a [&'a str],
    policy: Option<&'a str>,
    clock: Option<(&'a str, i64)>,
}

/// The library that gives a program a wrong clock; `None` where it is missing and skipping is allowed.
pub fn faketime() -> Option<&'static str> {
    let library = FAKETIME.into_iter().find(|path| Path::new(path).exists());
    if library.is_none() {
        let needed = "libfaketimeMT is missing: apt-get install faketime";
        crate::common::skip(needed);
    }
    library
}

/// Starts the program with a clock that is off by so many seconds.
pub fn set_clock(command: &mut Command, library: &str, offset: i64) {
    command
        .env("LD_PRELOAD", library)
        .env("FAKETIME", format!("{offset:+}s"));
    command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
}

fn launch(kind: Kind, dir: &Path, address: SocketAddr, zone: &str, grants: Grants<'_>) -> Daemon {
    let dir_text = dir.display();
    fs::write(dir.join("zone.db"), zone_file(zone)).expect("the zone file");
    let conf = dir.join("conf");
    let text = match kind {
        Kind::Bind => bind_conf(&dir_text.to_string(), address, zone, grants),
        Kind::Knot => knot_conf(&dir_text.to_string(), address, zone, grants),
    };
    fs::write(&conf, text).expect("the configuration");
    let mut command = match kind {
        Kind::Bind => Command::new("named"),
        Kind::Knot => Command::new("knotd"),
    };
    command.env(
        "PATH",
        std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin",
    );
    if let Some((library, offset)) = grants.clock {
        set_clock(&mut command, library, offset);
    }
    match kind {
        Kind::Bind => command.arg("-g").args(["-n", "1"]).arg("-c").arg(&conf),
        Kind::Knot => command.arg("-c").arg(&conf),
    };
    Daemon::spawn(&mut command, &dir.join("log"))
}

fn bind_conf(dir: &str, address: SocketAddr, zone: &str, granted: Grants<'_>) -> String {
    let hosts = granted.hosts;
    let (ip, port) = (address.ip(), address.port());
    let keys: String = KEYS
        .map(|(name, algorithm)| {
            format!("key \"{name}\" {{ algorithm {algorithm}; secret \"{SECRET}\"; }};\n")
        })
        .concat();
    let grants: Vec<String> = hosts
        .iter()
        .flat_map(|host| [KEY_NAME, KEY_512].map(|key| (host, key)))
        .map(|(host, key)| {
            format!("grant {key} name {host}.{zone}. A AAAA CNAME; grant {key} name _quorate.{host}.{zone}. TXT; ")
        })
        .collect();
    let fenceless = hosts
        .iter()
        .map(|host| format!("grant {FENCELESS_KEY} name {host}.{zone}. A AAAA CNAME; "));
    let all = format!("grant {ZONE_KEY} zonesub A AAAA CNAME TXT; ");
    let own: Vec<String> = grants.into_iter().chain(fenceless).chain([all]).collect();
    let policy = granted.policy.map_or_else(
        || format!("update-policy {{ {} }};", own.concat()),
        str::to_owned,
    );
    format!(
        "options {{ directory \"{dir}\"; listen-on port {port} {{ {ip}; }}; listen-on-v6 {{ none; }};\n\
         pid-file \"{dir}/pid\"; session-keyfile \"{dir}/session.key\"; managed-keys-directory \"{dir}\";\n\
         recursion no; dnssec-validation no; notify no; allow-transfer {{ none; }}; }};\n\
         controls {{ }};\n{keys}\
         zone \"{zone}\" {{ type primary; file \"{dir}/zone.db\"; {policy} }};\n"
    )
}

fn knot_conf(dir: &str, address: SocketAddr, zone: &str, granted: Grants<'_>) -> String {
    let hosts = granted.hosts;
    let (ip, port) = (address.ip(), address.port());
    let keys: String = KEYS
        .map(|(name, algorithm)| {
            format!("  - id: {name}\n    algorithm: {algorithm}\n    secret: {SECRET}\n")
        })
        .concat();
    let names: Vec<String> = hosts
        .iter()
        .flat_map(|host| [(*host).to_owned(), format!("_quorate.{host}")])
        .collect();
    let rule = |id: &str, keys: &str, names: &str, types: &str| {
        format!(
            "  - id: {id}\n    key: [{keys}]\n    action: update\n    update-owner: name\n    update-owner-match: equal\n    \
             update-owner-name: [{names}]\n    update-type: [{types}]\n"
        )
    };
    let own = format!(
        "acl:\n{}{}  - id: all\n    key: {ZONE_KEY}\n    action: update\n",
        rule(
            "quorate",
            &format!("{KEY_NAME}, {KEY_512}"),
            &names.join(", "),
            "A, AAAA, CNAME, TXT"
        ),
        rule(
            "fenceless",
            FENCELESS_KEY,
            &hosts.join(", "),
            "A, AAAA, CNAME"
        ),
    );
    let (acl, rules) = granted
        .policy
        .map_or((own.as_str(), "quorate, fenceless, all"), |policy| {
            (policy, "quorate")
        });
    format!(
        "server:\n    rundir: \"{dir}\"\n    listen: {ip}@{port}\n    udp-workers: 1\n    tcp-workers: 2\n    background-workers: 1\n\
         log:\n  - target: stderr\n    any: info\n\
         database:\n    storage: \"{dir}\"\n    journal-db-max-size: 16M\n    kasp-db-max-size: 16M\n    timer-db-max-size: 16M\n    catalog-db-max-size: 16M\n\
         key:\n{keys}\
         {acl}\
         zone:\n  - domain: {zone}\n    storage: \"{dir}\"\n    file: zone.db\n    zonefile-sync: -1\n    zonefile-load: difference-no-serial\n    journal-content: all\n    acl: [{rules}]\n"
    )
}
