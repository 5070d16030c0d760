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
    home: TempDir,
}

impl Server {
    /// A new primary at site 1, and its replica at site 2.
    pub fn pair(kind: Kind, fence: Fence, net: &Net) -> [Self; 2] {
        let [mut primary, mut replica] = [1, 2].map(|site| Self {
            kind,
            address: (net.site(site), 5000).into(),
            namespace: net.space(site),
            process: None,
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
            self.address.port()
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
    }

    pub fn rejoin(&mut self, primary: SocketAddr) {
        let primary = primary.to_string();
        if self.kind == Kind::PostgreSql {
            self.crash();
            self.run(&["rejoin", &primary]);
            self.start();
        } else {
            self.run(&["rejoin", &primary, "--discard"]);
        }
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
        for name in ["server.log", "watchdog.log"] {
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
