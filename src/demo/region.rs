//! A region of the demo and of tests: an HTTP server that reports its health, and that can be killed and revived.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

/// Whether a region answers, and if not, how it fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    Up,
    /// It accepts connections and requests, and never answers them.
    BlackHole,
    /// It resets every connection.
    Closed,
}

/// How many arrival times are kept: one for each site of the largest cluster.
const KEPT_PROBES: usize = 5;

#[derive(Debug)]
struct Status {
    health: Health,
    /// When the first probes arrived after the last change of health.
    probes: Vec<Instant>,
}

/// The server. It stops when it is dropped.
#[derive(Debug)]
pub struct Region {
    name: String,
    address: SocketAddr,
    status: Arc<watch::Sender<Status>>,
    server: JoinHandle<()>,
}

impl Region {
    /// Serves on a free port of this address.
    pub async fn start(name: &str, ip: Ipv4Addr) -> io::Result<Self> {
        let listener = TcpListener::bind((ip, 0)).await?;
        let address = listener.local_addr()?;
        let status = Arc::new(watch::Sender::new(Status {
            health: Health::Up,
            probes: vec![],
        }));
        let server = tokio::spawn(serve(listener, name.to_owned(), status.clone()));
        Ok(Self {
            name: name.to_owned(),
            address,
            status,
            server,
        })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Kills or revives it; returns the instant just before.
    pub fn set(&self, health: Health) -> Instant {
        let now = Instant::now();
        self.status.send_replace(Status {
            health,
            probes: vec![],
        });
        now
    }

    /// When the first probes since the last [`Region::set`] arrived.
    pub fn probes(&self) -> Vec<Instant> {
        self.status.borrow().probes.clone()
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn serve(listener: TcpListener, name: String, status: Arc<watch::Sender<Status>>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Ok((stream, _)) = listener.accept() => {
                if status.borrow().health == Health::Closed {
                    note_probe(&status);
                    // The kernel sends RST instead of FIN when the stream is dropped.
                    let _ = stream.set_zero_linger();
                } else {
                    connections.spawn(serve_connection(stream, name.clone(), status.clone()));
                }
            }
            Some(_) = connections.join_next() => {}
            // The system is out of file descriptors.
            else => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

async fn serve_connection(stream: TcpStream, name: String, status: Arc<watch::Sender<Status>>) {
    let mut health = status.subscribe();
    tokio::select! {
        _ = answer_requests(BufReader::new(stream), &name, &status) => {}
        _ = health.wait_for(|status| status.health == Health::Closed) => {}
    }
}

/// Answers every GET with the region's health, until the client hangs up. A black hole reads on and answers nothing.
async fn answer_requests(
    mut stream: BufReader<TcpStream>,
    name: &str,
    status: &watch::Sender<Status>,
) -> io::Result<()> {
    loop {
        let mut line = String::new();
        while line != "\r\n" {
            line.clear();
            if stream.read_line(&mut line).await? == 0 {
                return Ok(());
            }
        }
        note_probe(status);
        if status.borrow().health != Health::Up {
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
            return Ok(());
        }
        let body =
            serde_json::json!({ "status": "UP", "dependencies": { "dynamodb": "UP" }, "region": name }).to_string();
        let head = format!(
            "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all((head + &body).as_bytes()).await?;
    }
}

fn note_probe(status: &watch::Sender<Status>) {
    status.send_if_modified(|status| {
        let is_kept = status.probes.len() < KEPT_PROBES;
        if is_kept {
            status.probes.push(Instant::now());
        }
        is_kept
    });
}
