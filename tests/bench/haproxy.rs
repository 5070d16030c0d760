//! A HAProxy with the job that Quorate has: for each service, a backend with the server `west` and the backup `east`.
//!
//! Its log tells which servers are down. Asking for its statistics would be work for it, and would need memory.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::Command;

use tempfile::TempDir;

use crate::common::daemon::{Daemon, http_status};
use crate::common::dns_server::available;
use crate::common::servers::vacant;
use crate::nodes::Service;
use crate::process;

pub const HAPROXY: &str = "HAProxy";
/// Quorate's defaults.
pub const THREE_IN_A_ROW: &str = "fall 3 rise 3";

pub struct Haproxy {
    pub process: Daemon,
    log: BufReader<File>,
    unfinished_line: String,
    down: BTreeSet<String>,
    _dir: TempDir,
}

impl Haproxy {
    pub fn start(services: &[Service], port: u16, thresholds: &str) -> Option<Self> {
        if !available("haproxy", "haproxy") {
            return None;
        }
        let dir = tempfile::tempdir().expect("a directory");
        let address = vacant();
        let mut config = format!(
            "global\n maxconn 100\ndefaults\n mode http\n timeout connect 1s\n timeout check 1s\n timeout client 1s\n \
             timeout server 1s\nfrontend f\n bind {address}\n"
        );
        for service in services {
            let name = &service.name;
            let check = format!("{port} check inter {}s {thresholds}", service.interval);
            let _ = writeln!(
                config,
                "backend {name}\n option httpchk GET /any/health?{name}\n http-check expect status 200\n \
                 http-check expect string UP\n server west {}:{check}\n server east {}:{check} backup",
                service.west, service.east
            );
        }
        let [file, log] = ["haproxy.cfg", "log"].map(|name| dir.path().join(name));
        fs::write(&file, config).expect("the configuration");
        let mut process =
            process::start(Command::new("haproxy").args(["-db", "-f"]).arg(file), &log);
        process.await_answer(|| http_status(address, "GET /").is_some());
        Some(Self {
            process,
            log: BufReader::new(File::open(log).expect("its log")),
            unfinished_line: String::new(),
            down: BTreeSet::new(),
            _dir: dir,
        })
    }

    /// The services whose server `west` is down.
    pub fn down(&mut self) -> &BTreeSet<String> {
        loop {
            self.log
                .read_line(&mut self.unfinished_line)
                .expect("its log");
            if !self.unfinished_line.ends_with('\n') {
                return &self.down;
            }
            let line = std::mem::take(&mut self.unfinished_line);
            if let Some((before, state)) = line.split_once("/west is ") {
                let service = before.rsplit(' ').next().expect("a backend");
                if state.starts_with("DOWN") {
                    self.down.insert(service.to_owned());
                } else {
                    self.down.remove(service);
                }
            }
        }
    }
}
