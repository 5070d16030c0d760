//! Many HTTP endpoints in a process of their own, cheap enough that they do not disturb a measurement.
//!
//! One port on all loopback addresses serves them: `/<region>/health` answers 200 with `{"status":"UP","region":"<region>"}`, until
//! [`Endpoints::fail`] makes all addresses but [`HEALTHY`], [`ALSO_HEALTHY`] and 127.2.0.0/16 fail.

use std::fs;
use std::io::{BufRead, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::common::daemon::Daemon;
use crate::common::nginx::nginx;
use crate::common::servers::vacant;
use crate::load;
use crate::table::note;

/// An address that fails only with [`Failure::Reversed`].
pub const HEALTHY: Ipv4Addr = Ipv4Addr::new(127, 0, 99, 1);
pub const ALSO_HEALTHY: Ipv4Addr = Ipv4Addr::new(127, 0, 99, 2);

#[derive(Debug, Clone, Copy)]
pub enum Failure {
    Answers503,
    /// It accepts connections, and never answers.
    Hangs,
    /// It answers 503 to 30 % of the requests, by chance.
    Grey,
    /// Only the addresses that are otherwise healthy answer 503.
    Reversed,
}

/// The server's process; killed when dropped.
pub struct Endpoints {
    pub port: u16,
    server: Server,
}

enum Server {
    Own(Child),
    /// It fails while its directory has the file `down`.
    Nginx {
        _process: Daemon,
        dir: TempDir,
    },
}

impl Endpoints {
    pub fn spawn() -> Self {
        let mut child = load::command()
            .arg("endpoints")
            .args([HEALTHY, ALSO_HEALTHY].map(|address| address.to_string()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("to start");
        give_priority(child.id());
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("a pipe"))
            .read_line(&mut line)
            .expect("a line");
        Self {
            port: line.trim().parse().expect("a port"),
            server: Server::Own(child),
        }
    }

    /// A real web server. Only 127.1.0.0/16 can fail, and only with [`Failure::Answers503`].
    pub fn nginx() -> Self {
        let (dir, port) = (tempfile::tempdir().expect("a directory"), vacant().port());
        let down = dir.path().join("down");
        let http = format!(
            r#"map $server_addr $down {{ ~^127\.1\. {}; default /nonexistent; }}
            server {{ listen {port} backlog=4096; default_type application/json;
                location = /requests {{ stub_status; }}
                location ~ /health$ {{ if (-f $down) {{ return 503; }} return 200 '{{"status":"UP"}}'; }} }}"#,
            down.display()
        );
        let process = nginx(dir.path(), &http, port).expect("nginx");
        give_priority(process.pid());
        let server = Server::Nginx {
            _process: process,
            dir,
        };
        Self { port, server }
    }

    /// Lets the endpoints fail from now on.
    pub fn fail(&self, failure: Failure) {
        match (&self.server, failure) {
            (Server::Own(_), _) => drop(self.get(&format!("/{failure:?}"))),
            (Server::Nginx { dir, .. }, Failure::Answers503) => {
                fs::write(dir.path().join("down"), "").expect("a file")
            }
            (Server::Nginx { .. }, _) => panic!("nginx cannot play {failure:?}"),
        }
    }

    pub fn recover(&self) {
        match &self.server {
            Server::Own(_) => drop(self.get("/recover")),
            Server::Nginx { dir, .. } => fs::remove_file(dir.path().join("down")).expect("a file"),
        }
    }

    /// How many requests were answered so far.
    pub fn requests(&self) -> u32 {
        let answer = self.get("/requests");
        // nginx has the connections that it accepted and handled before the requests.
        let count = match answer.split_once("requests\n") {
            Some((_, counts)) => counts.split_whitespace().nth(2).expect("three counts"),
            None => &answer,
        };
        count.parse().expect("a number")
    }

    fn get(&self, path: &str) -> String {
        get((HEALTHY, self.port).into(), path)
    }
}

/// Real endpoints have machines of their own. Busy nodes must not starve this one thread, or healthy regions would time out.
fn give_priority(pid: u32) {
    let renice = Command::new("renice")
        .args(["-n", "-10", "-p", &pid.to_string()])
        .output();
    if !renice.is_ok_and(|output| output.status.success()) {
        note("the endpoints have no priority: that takes root");
    }
}

impl Drop for Endpoints {
    fn drop(&mut self) {
        if let Server::Own(child) = &mut self.server {
            // It may have ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// A server's whole answer to an HTTP request.
pub fn get(server: SocketAddr, path: &str) -> String {
    let mut stream = std::net::TcpStream::connect(server).expect("to connect");
    stream
        .write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())
        .expect("to ask");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    answer
}
