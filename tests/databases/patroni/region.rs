//! Two members with their watchdogs, and a third machine with etcd and the clients.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use super::HERE;
use super::machine::Machine;
use crate::common::databases::{Family, Side, Write, await_that, now};

/// How each client begins its transactions.
const BEGINNINGS: [&str; 2] = ["BEGIN", "START TRANSACTION READ WRITE"];
const NUMBERS_OF_A_CLIENT: usize = 1_000_000;

pub struct Member {
    pub watchdog: Option<Family>,
    pub watchdog_command: Vec<String>,
    patroni: Option<Family>,
    pub machine: Machine,
}

impl Member {
    pub fn passes(&self, path: &str) -> bool {
        self.machine.succeeds(&["api", path])
    }

    #[track_caller]
    pub fn sql(&self, sql: &str) -> String {
        self.machine.run(&["sql", sql])
    }

    /// A client waits for minutes at a closed port, and soon learns what has become of its connection when the port opens.
    pub fn connection_string(&self) -> String {
        format!(
            "host={} dbname=postgres keepalives_idle=1 keepalives_interval=3 keepalives_count=120",
            self.machine.ip
        )
    }

    pub fn start_patroni(&mut self) {
        self.patroni = Some(self.machine.spawn("patroni.log", &["run"]));
    }

    pub fn start_watchdog(&mut self) {
        let mut words = vec!["beside"];
        words.extend(self.watchdog_command.iter().map(String::as_str));
        self.watchdog = Some(self.machine.spawn("watchdog.log", &words));
    }

    pub fn power_off(&mut self) {
        self.watchdog = None;
        self.patroni = None;
    }

    /// Starts all but the watchdog.
    pub fn boot(&mut self) {
        self.reload_firewall();
        self.start_patroni();
    }

    /// As with an `nftables.conf` that includes the watchdog's file.
    pub fn reload_firewall(&self) {
        let file = self.machine.file("nftables.conf");
        let closed_rules = self.machine.file("watchdog/app.nft");
        fs::write(
            &file,
            format!("flush ruleset\ninclude \"{closed_rules}\"\n"),
        )
        .unwrap();
        self.machine.run(&["beside", "nft", "-f", &file]);
    }
}

pub struct Region {
    side: Side,
    clients: Vec<Family>,
    pub members: [Member; 2],
    store: Family,
    pub application: Machine,
}

impl Region {
    pub fn new(side: Side, [first, second, application]: [Machine; 3]) -> Self {
        Self {
            side,
            clients: vec![],
            members: [first, second].map(|machine| Member {
                watchdog: None,
                watchdog_command: vec![],
                patroni: None,
                machine,
            }),
            store: application.spawn("etcd.log", &["store"]),
            application,
        }
    }

    pub fn hosts(&self) -> String {
        self.members
            .each_ref()
            .map(|member| member.machine.ip.to_string())
            .join(",")
    }

    pub fn sites(&self) -> [u8; 3] {
        let [first, second] = &self.members;
        [
            first.machine.site,
            second.machine.site,
            self.application.site,
        ]
    }

    /// With `sources`, as their standby cluster.
    pub fn create_cluster(&mut self, sources: &str) {
        for member in &mut self.members {
            member
                .machine
                .run(&["configure", &self.application.ip.to_string(), sources]);
            member.start_patroni();
        }
        await_that("both members run", || {
            assert!(
                self.store.is_running(),
                "etcd has ended:\n{}",
                self.application.read("etcd.log")
            );
            // A machine shows its logs when the test fails.
            for patroni in self
                .members
                .iter_mut()
                .filter_map(|member| member.patroni.as_mut())
            {
                assert!(patroni.is_running(), "Patroni has ended");
            }
            self.members.iter().all(|member| member.passes("/health"))
        });
    }

    /// The guide's way back with a new copy.
    pub fn replace_cluster(&mut self, sources: &str) {
        for member in &mut self.members {
            member.patroni = None;
        }
        await_that("the store forgets the cluster", || {
            self.members[0].machine.succeeds(&["forget-cluster"])
        });
        for Member { machine, .. } in &self.members {
            fs::rename(machine.file("data"), machine.file("data.old")).unwrap();
        }
        self.create_cluster(sources);
    }

    /// The guide's way back with `pg_rewind`.
    pub fn follow(&self, sources: &str) {
        self.patronictl(&[
            "edit-config",
            "--force",
            "--set",
            &format!("standby_cluster.host={sources}"),
            "--set",
            "standby_cluster.port=5432",
            "--set",
            "standby_cluster.primary_slot_name=other_region",
            "--set",
            "standby_cluster.restore_command=null",
        ]);
    }

    #[track_caller]
    pub fn patronictl(&self, words: &[&str]) {
        self.members[0]
            .machine
            .run(&[&["patronictl"], words].concat());
    }

    /// The index of the member that passes this health check of Patroni.
    #[track_caller]
    pub fn await_member(&self, path: &str) -> usize {
        let mut found = None;
        await_that(&format!("{} has {path}", self.side.name()), || {
            found = self.members.iter().position(|member| member.passes(path));
            found.is_some()
        });
        found.unwrap()
    }

    pub fn primary(&self) -> &Member {
        &self.members[self.await_member("/primary")]
    }

    #[track_caller]
    pub fn switch_over(&self) {
        let successor = &self.members[1 - self.await_member("/leader")];
        await_that("the other member leads", || {
            successor.passes("/leader")
                || (successor
                    .machine
                    .succeeds(&["patronictl", "switchover", "--force"])
                    && successor.passes("/leader"))
        });
    }

    pub fn timeline(&self) -> u32 {
        let wal_file = self
            .primary()
            .sql("SELECT pg_walfile_name(pg_current_wal_lsn())");
        u32::from_str_radix(&wal_file[..8], 16).unwrap()
    }

    pub fn numbers(&self) -> BTreeSet<u64> {
        let rows = self.primary().sql("SELECT number FROM numbers");
        rows.lines().map(|line| line.parse().unwrap()).collect()
    }

    pub fn start_clients(&mut self) {
        let script = format!("{HERE}/../../common/databases/writer.php");
        let notes = self.application.file("writes");
        for member in &self.members {
            let source = format!("pgsql:{}", member.connection_string());
            for (index, begin) in BEGINNINGS.into_iter().enumerate() {
                let client = usize::from(member.machine.site) * BEGINNINGS.len() + index;
                let first = (client * NUMBERS_OF_A_CLIENT).to_string();
                let words = [
                    "beside",
                    "php",
                    "-d",
                    "error_reporting=E_ERROR",
                    &script,
                    &source,
                    &first,
                    begin,
                    &notes,
                ];
                self.clients
                    .push(self.application.spawn("clients.log", &words));
            }
        }
    }

    /// What the members have acknowledged.
    pub fn writes(&self) -> Vec<Write> {
        let parse = |line: &str| {
            let fields: Vec<u64> = line
                .split_whitespace()
                .map(|field| field.parse().expect(line))
                .collect();
            Write {
                side: self.side,
                number: fields[0],
                began: Duration::from_nanos(fields[1]),
                acknowledged: Duration::from_nanos(fields[2]),
            }
        };
        let notes = self.application.read("writes");
        notes
            .split_inclusive('\n')
            .filter(|line| line.ends_with('\n'))
            .map(parse)
            .collect()
    }

    /// Waits for a write that begins after this call.
    #[track_caller]
    pub fn await_write(&self) {
        let since = now();
        await_that(
            &format!("{} acknowledges a write", self.side.name()),
            || self.writes().iter().any(|write| write.began > since),
        );
    }

    /// Whether a new client gets an answer from this member.
    pub fn reaches(&self, member: &Member) -> bool {
        let target = format!(
            "{} user=app password=app connect_timeout=3",
            member.connection_string()
        );
        self.application
            .succeeds(&["beside", "psql", &target, "--command=SELECT 1"])
    }
}
