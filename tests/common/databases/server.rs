//! A database server in a network namespace. A script beside this file knows the commands of each kind.

use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use super::{Family, Fence, HERE, await_that};
use crate::common::daemon::{await_answer, spawn_logged};
use crate::common::dns_server::available;
use crate::common::netns::Net;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    PostgreSql,
    MariaDb,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::PostgreSql => "postgresql",
            Self::MariaDb => "mariadb",
        }
    }

    /// The program that Quorate ships for it.
    pub fn program(self) -> String {
        format!(
            "{}/deploy/actions/{}",
            env!("CARGO_MANIFEST_DIR"),
            self.name()
        )
    }

    /// A query that takes so many seconds.
    pub fn sleep(self, seconds: u32) -> String {
        match self {
            Self::PostgreSql => format!("SELECT pg_sleep({seconds})"),
            Self::MariaDb => format!("SELECT SLEEP({seconds})"),
        }
    }

    pub fn is_installed(self) -> bool {
        match self {
            Self::PostgreSql => available("pg_createcluster", "postgresql"),
            Self::MariaDb => {
                available("mariadbd", "mariadb-server-core")
                    && available("mariadb-dump", "mariadb-client")
            }
        }
    }
}

/// Where a client runs. The port fence exempts neither.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    SameMachine,
    Network,
}

pub struct Server {
    pub kind: Kind,
    pub address: SocketAddr,
    namespace: String,
    process: Option<Child>,
    pooler: Option<Family>,
    home: TempDir,
}

pub struct Suspension(Pid);

impl Drop for Suspension {
    fn drop(&mut self) {
        let _ = kill(self.0, Signal::SIGCONT);
    }
}

impl Server {
    /// A new primary at site 1, and its replica at site 2.
    pub fn pair(kind: Kind, fence: Fence, net: &Net) -> [Self; 2] {
        let [mut primary, mut replica] = [1, 2].map(|site| Self {
            kind,
            address: (net.site(site), 5000).into(),
            namespace: net.space(site),
            process: None,
            pooler: None,
            home: tempfile::tempdir().unwrap(),
        });
        if fence == Fence::Port {
            primary.write("port-fence", "");
            replica.write("port-fence", "");
        }
        primary.run(&["create"]);
        primary.start();
        if kind == Kind::PostgreSql {
            replica.run(&["copy", &primary.address.to_string()]);
            replica.start();
        } else {
            replica.run(&["create"]);
            replica.start();
            primary.run(&["set-up"]);
            replica.run(&["set-up"]);
            replica.rejoin(primary.address);
        }
        [primary, replica]
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", self.namespace))
            .arg(format!("{HERE}/{}.sh", self.kind.name()))
            .arg(self.home.path())
            .arg(self.address.to_string())
            .args(words)
            .stdin(Stdio::null());
        command
    }

    #[track_caller]
    pub fn run(&self, words: &[&str]) -> String {
        let output = self.command(words).output().unwrap();
        assert!(output.status.success(), "{words:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn spawn(&self, log: &str, words: &[&str]) -> Child {
        spawn_logged(&mut self.command(words), &self.file(log))
    }

    /// Starts a program on the server's machine, with its output in the file `log`.
    pub fn spawn_beside(&self, log: &str, words: &[&str]) -> Child {
        self.spawn(
            log,
            &[&["beside", "setpriv", "--pdeathsig", "KILL"], words].concat(),
        )
    }

    /// Runs a line of the shell on the server's machine, in its directory.
    #[track_caller]
    pub fn shell(&self, line: &str) -> String {
        let home = self.home.path().to_str().unwrap();
        self.run(&["beside", "env", "--chdir", home, "bash", "-ec", line])
    }

    /// Runs a statement as the administrator, through the Unix socket.
    #[track_caller]
    pub fn sql(&self, statement: &str) -> String {
        self.run(&["admin", statement]).trim().to_owned()
    }

    pub fn client(&self, program: &str) -> Command {
        self.client_at(Origin::Network, program)
    }

    pub fn client_at(&self, origin: Origin, program: &str) -> Command {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        if origin == Origin::SameMachine {
            command.args(["nsenter", &format!("--net=/run/netns/{}", self.namespace)]);
        }
        command
            .arg(program)
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        command
    }

    /// One of the database's own clients, as the application and through the network.
    pub fn tool(&self, program: &str) -> Command {
        let mut command = self.client(program);
        match self.kind {
            Kind::PostgreSql => command.arg(format!(
                "--dbname=postgresql://app:app@{}/postgres",
                self.address
            )),
            Kind::MariaDb => command
                .args(["--no-defaults", "--user=app", "--password=app", "app"])
                .arg(format!("--host={}", self.address.ip()))
                .arg(format!("--port={}", self.address.port())),
        };
        command
    }

    /// Returns while the server works on it.
    #[track_caller]
    pub fn begin_statement(&self, statement: &str) -> Family {
        let (program, options, running) = match self.kind {
            Kind::PostgreSql => (
                "psql",
                ["--no-psqlrc", "--command"],
                "SELECT query FROM pg_stat_activity",
            ),
            Kind::MariaDb => (
                "mariadb",
                ["--skip-reconnect", "--execute"],
                "SHOW FULL PROCESSLIST",
            ),
        };
        let client = Family(
            self.tool(program)
                .args(options)
                .arg(statement)
                .spawn()
                .unwrap(),
        );
        await_that("the statement runs", || {
            self.sql(running).contains(statement)
        });
        client
    }

    /// For PHP.
    pub fn data_source(&self) -> String {
        let driver = match self.kind {
            Kind::PostgreSql => "pgsql:dbname=postgres",
            Kind::MariaDb => "mysql:dbname=app",
        };
        format!(
            "{driver};host={};port={}",
            self.address.ip(),
            self.pooler.as_ref().map_or(self.address.port(), |_| 6432)
        )
    }

    pub fn is_port_open(&self) -> bool {
        TcpStream::connect_timeout(&self.address, Duration::from_millis(100)).is_ok()
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.file(name), text).unwrap();
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap_or_default()
    }

    pub fn start(&mut self) {
        let log = self.file("server.log");
        let mut query = self.command(&["admin", "SELECT 1"]);
        let process = self.spawn("server.log", &["run"]);
        await_answer(self.process.insert(process), &log, || {
            query.output().unwrap().status.success()
        });
    }

    /// Ends it without a checkpoint.
    pub fn crash(&mut self) {
        let signal = match self.kind {
            // SIGKILL would leave its shared memory behind.
            Kind::PostgreSql => Signal::SIGQUIT,
            Kind::MariaDb => Signal::SIGKILL,
        };
        // The id of a child that was collected may be another's.
        if let Some(mut process) = self.process.take()
            && matches!(process.try_wait(), Ok(None))
        {
            let _ = kill(Pid::from_raw(process.id().try_into().unwrap()), signal);
            let _ = process.wait();
        }
        if self.kind == Kind::PostgreSql {
            let _ = self.command(&["end", "immediate"]).output();
        }
    }

    pub fn rejoin(&self, primary: SocketAddr) {
        await_that("the server rejoins", || {
            let mut rejoin = self.command(&["rejoin", &primary.to_string(), "--discard"]);
            let output = rejoin.output().unwrap();
            eprint!("{}", String::from_utf8_lossy(&output.stderr));
            output.status.success()
        });
    }

    /// The agent's program for a watchdog with `--follow`. Its `rejoin` runs as the server's user does.
    pub fn program_that_rejoins(&self) -> String {
        let script = format!("{HERE}/{}.sh", self.kind.name());
        let home = self.home.path().display();
        self.write(
            "program",
            &format!(
                "#!/bin/bash\n[[ $1 != rejoin ]] || exec '{script}' '{home}' {} \"$@\"\nexec '{}' \"$@\"\n",
                self.address,
                self.kind.program()
            ),
        );
        self.shell("chmod +x program");
        format!("{home}/program")
    }

    /// Starts `PgBouncer` with its defaults. Clients that start later use it.
    pub fn start_pooler(&mut self) {
        let (ip, port) = (self.address.ip(), self.address.port());
        self.write("users", "\"app\" \"app\"\n");
        let settings = format!(
            "[databases]\n* = host={ip} port={port}\n[pgbouncer]\nlisten_addr = {ip}\nunix_socket_dir =\nauth_file = {}\n",
            self.file("users").display()
        );
        self.write("pooler.ini", &settings);
        let settings = self.file("pooler.ini");
        let command = [
            "unshare",
            "--map-user=65534",
            "--map-group=65534",
            "pgbouncer",
            settings.to_str().unwrap(),
        ];
        self.pooler = Some(Family(self.spawn_beside("pooler.log", &command)));
    }

    /// While the result lives, the server begins no session, and serves those that exist.
    pub fn suspend(&self) -> Suspension {
        let process = self.process.as_ref().unwrap().id();
        let process = Pid::from_raw(process.try_into().unwrap());
        kill(process, Signal::SIGSTOP).unwrap();
        Suspension(process)
    }

    /// The rows that it has. A lease that lapses ends the query, so it may take several.
    pub fn numbers(&self) -> BTreeSet<u64> {
        let mut rows = String::new();
        await_that("the rows can be read", || {
            let output = self
                .command(&["admin", "SELECT number FROM numbers"])
                .output()
                .unwrap();
            rows = String::from_utf8(output.stdout).unwrap();
            output.status.success()
        });
        rows.lines().map(|line| line.parse().unwrap()).collect()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.crash();
        if !std::thread::panicking() {
            return;
        }
        for name in ["server.log", "watchdog.log", "pooler.log"] {
            let log = self.read(name);
            let is_of_client = |line: &str| {
                [
                    "INSERT",
                    "READ WRITE",
                    "read-write",
                    "has stopped writes",
                    "unauthenticated",
                ]
                .iter()
                .any(|word| line.contains(word))
            };
            let lines: Vec<_> = log.lines().filter(|line| !is_of_client(line)).collect();
            let end = lines[lines.len().saturating_sub(25)..].join("\n");
            eprintln!("--- {name} of {}:\n{end}", self.address);
        }
    }
}
