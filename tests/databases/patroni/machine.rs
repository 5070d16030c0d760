//! A machine in a network namespace. `machine.sh` knows its commands.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::HERE;
use crate::common::databases::{Family, Side};
use crate::common::netns::Net;

pub struct Machine {
    pub site: u8,
    pub ip: Ipv4Addr,
    side: Side,
    namespace: String,
    shared: PathBuf,
    search_path: String,
}

impl Machine {
    pub fn new(net: &Net, site: u8, region: Side, shared: &Path, search_path: &str) -> Self {
        let machine = Self {
            site,
            ip: net.site(site),
            side: region,
            namespace: net.space(site),
            shared: shared.to_owned(),
            search_path: search_path.to_owned(),
        };
        fs::create_dir(machine.file("")).unwrap();
        machine
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", self.namespace))
            .arg(format!("{HERE}/machine.sh"))
            .arg(&self.shared)
            .args([self.side.name(), &self.ip.to_string()])
            .args(words)
            .env_clear()
            .env("PATH", &self.search_path)
            .env("HOME", self.file(""))
            .stdin(Stdio::null());
        command
    }

    pub fn succeeds(&self, words: &[&str]) -> bool {
        self.command(words).output().unwrap().status.success()
    }

    #[track_caller]
    pub fn run(&self, words: &[&str]) -> String {
        let output = self.command(words).output().unwrap();
        assert!(output.status.success(), "{words:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn spawn(&self, log: &str, words: &[&str]) -> Family {
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(self.file(log))
            .unwrap();
        Family(
            self.command(words)
                .stdout(log.try_clone().unwrap())
                .stderr(log)
                .spawn()
                .unwrap(),
        )
    }

    pub fn file(&self, name: &str) -> String {
        format!("{}/{}/{name}", self.shared.display(), self.ip)
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap_or_default()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for name in ["patroni.log", "watchdog.log", "clients.log"] {
            let log = self.read(name);
            let is_routine = |line: &str| {
                [
                    "INSERT",
                    "READ WRITE",
                    "read-write",
                    "no transaction",
                    "no action",
                ]
                .iter()
                .any(|word| line.contains(word))
            };
            let lines: Vec<_> = log.lines().filter(|line| !is_routine(line)).collect();
            let end = lines[lines.len().saturating_sub(15)..].join("\n");
            eprintln!("--- {name} of {}:\n{end}", self.ip);
        }
    }
}
