//! Many HTTP endpoints in a process of their own, cheap enough that they do not disturb a measurement.
//!
//! One port on all loopback addresses serves them: `/<region>/health` answers 200 with `{"status":"UP","region":"<region>"}`, until
//! [`Endpoints::fail`] makes all addresses but [`HEALTHY`], [`ALSO_HEALTHY`] and 127.2.0.0/16 fail.

use std::io::{BufRead, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command, Stdio};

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
    child: Child,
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
        // Real endpoints have machines of their own. Busy nodes must not starve this one thread, or healthy regions would time out.
        let renice = Command::new("renice")
            .args(["-n", "-10", "-p", &child.id().to_string()])
            .output();
        if !renice.is_ok_and(|output| output.status.success()) {
            note("the endpoints have no priority: that takes root");
        }
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("a pipe"))
            .read_line(&mut line)
            .expect("a line");
        Self {
            port: line.trim().parse().expect("a port"),
            child,
        }
    }

    /// Lets the endpoints fail from now on.
    pub fn fail(&self, failure: Failure) {
        get((HEALTHY, self.port).into(), &format!("/{failure:?}"));
    }

    pub fn recover(&self) {
        get((HEALTHY, self.port).into(), "/recover");
    }

    /// How many requests were answered so far.
    pub fn requests(&self) -> u32 {
        let answer = get((HEALTHY, self.port).into(), "/requests");
        answer.parse().expect("a number")
    }
}

impl Drop for Endpoints {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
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
