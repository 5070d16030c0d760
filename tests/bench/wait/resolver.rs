//! gdnsd for the peer's zone, and the Unbound that all visitors ask.

use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use super::{GDNSD_ZONE, addresses};
use crate::common::cluster::ZONE;
use crate::common::daemon::Daemon;
use crate::common::dns_server::has_soa;
use crate::common::ports::free_port;
use crate::process;

pub const RESOLVER: Ipv4Addr = Ipv4Addr::new(127, 71, 255, 53);

/// Each label fails over between the addresses of its case, with a TTL of 5 s.
pub fn gdnsd(dir: &Path, labels: &[(String, u8)]) -> (Daemon, SocketAddr) {
    let (at, address) = (
        dir.display(),
        SocketAddr::from((Ipv4Addr::LOCALHOST, free_port())),
    );
    let mut config = format!(
        "options => {{ listen => {address}, run_dir => {at}/run, state_dir => {at}/state }}\n\
         service_types => {{ web => {{ plugin => http_status, url_path => /health, \
         up_thresh => 1, ok_thresh => 1, down_thresh => 3, interval => 2, timeout => 1 }} }}\n\
         plugins => {{ simplefo => {{ service_types => web\n"
    );
    let mut zone = "@ SOA ns1 admin 1 7200 1800 259200 900\n@ NS ns1\nns1 A 127.0.0.1\n".to_owned();
    for (label, case) in labels {
        let [eu, us] = addresses(*case);
        let _ = writeln!(
            config,
            "{label} => {{ primary => {eu}, secondary => {us} }}"
        );
        let _ = writeln!(zone, "{label} 5 DYNA simplefo!{label}");
    }
    fs::create_dir(dir.join("zones")).expect("a directory");
    fs::write(dir.join("zones").join(GDNSD_ZONE), zone).expect("the zone");
    fs::write(dir.join("config"), config + "} }\n").expect("the configuration");
    let mut daemon = process::start(
        Command::new("gdnsd").arg("-c").arg(dir).arg("start"),
        &dir.join("gdnsd.log"),
    );
    daemon.await_answer(|| has_soa(address, GDNSD_ZONE));
    (daemon, address)
}

/// It knows these zones, and refuses all other names.
pub fn unbound(dir: &Path, zones: &[(&str, SocketAddr)]) -> Daemon {
    let mut config = format!(
        "server:\n interface: {RESOLVER}\n username: \"\"\n chroot: \"\"\n pidfile: \"\"\n use-syslog: no\n module-config: iterator\n \
         do-not-query-localhost: no\n local-zone: . refuse\n local-zone: test. transparent\n"
    );
    for (zone, server) in zones {
        let _ = writeln!(
            config,
            "forward-zone:\n name: {zone}\n forward-addr: {}@{}",
            server.ip(),
            server.port()
        );
    }
    let file = dir.join("unbound.conf");
    fs::write(&file, config).expect("the configuration");
    let mut daemon = process::start(
        Command::new("unbound").arg("-dc").arg(file),
        &dir.join("unbound.log"),
    );
    let answers = || {
        let asked = Command::new("dig")
            .args([&format!("@{RESOLVER}"), "+short", "+time=1", "SOA", ZONE])
            .output();
        asked.is_ok_and(|asked| asked.status.success() && !asked.stdout.is_empty())
    };
    daemon.await_answer(answers);
    daemon
}
