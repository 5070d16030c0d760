//! The workers of all regions. Each asks for its lease five times a second.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::{REGIONS, Stage};
use crate::common::cluster::until;

/// The holder of the lease while every region is refused.
pub const NOBODY: &str = "nobody";
const PAUSE: Duration = Duration::from_millis(200);
/// The wait of a new primary, and much more for a machine that is busy.
const LEASE_PATIENCE: Duration = Duration::from_secs(75);

/// The workers stop when this is dropped.
pub struct Jobs(Arc<Mutex<Vec<Round>>>);

/// What the node answered when each region asked once.
struct Round {
    began: Instant,
    leases: Vec<Lease>,
}

/// The time in which a worker may run jobs.
#[derive(Debug)]
struct Lease {
    region: &'static str,
    granted: Instant,
    ends: Instant,
}

impl Jobs {
    pub fn start(stage: &Stage) -> Self {
        let rounds = Arc::default();
        let shared = Arc::downgrade(&rounds);
        let node = stage.cluster.nodes[0].http;
        std::thread::spawn(move || work(node, &shared));
        Self(rounds)
    }

    /// Waits until this region gets a lease that it asked for after this call.
    #[track_caller]
    pub fn wait_for(&self, region: &str) {
        let called = Instant::now();
        until(&format!("{region} gets the lease"), LEASE_PATIENCE, || {
            let rounds = self.0.lock().unwrap();
            let last = rounds.last()?;
            let is_holder = last.leases.iter().any(|lease| lease.region == region);
            (last.began > called && is_holder).then_some(())
        });
    }

    /// For how long after `since` the node was still seen to refuse all regions. A worker that is slow does not prolong this.
    pub fn refused_after(&self, since: Instant) -> Duration {
        let rounds = self.0.lock().unwrap();
        let last = rounds.iter().rfind(|round| round.leases.is_empty());
        last.map_or(Duration::ZERO, |round| round.began - since)
    }

    /// Who has got the lease since the first one, in order. Checks that no two regions had one at the same time.
    #[track_caller]
    pub fn holders(&self) -> Vec<&'static str> {
        let rounds = self.0.lock().unwrap();
        let leases: Vec<_> = rounds.iter().flat_map(|round| &round.leases).collect();
        for (index, later) in leases.iter().enumerate() {
            for earlier in &leases[..index] {
                assert!(
                    earlier.region == later.region || earlier.ends <= later.granted,
                    "two regions had the lease at once: {earlier:?} and {later:?}"
                );
            }
        }
        let mut holders: Vec<_> = rounds
            .iter()
            .map(|round| round.leases.first().map_or(NOBODY, |lease| lease.region))
            .skip_while(|holder| *holder == NOBODY)
            .collect();
        holders.dedup();
        holders
    }
}

fn work(node: SocketAddr, rounds: &Weak<Mutex<Vec<Round>>>) {
    while let Some(rounds) = rounds.upgrade() {
        if let Some(round) = ask_all(node) {
            rounds.lock().unwrap().push(round);
        }
        std::thread::sleep(PAUSE);
    }
}

/// `None` if nobody got a lease and the node could not tell for every region. A busy machine can cause that.
fn ask_all(node: SocketAddr) -> Option<Round> {
    let began = Instant::now();
    let mut leases = vec![];
    let mut is_known = true;
    for (region, _) in REGIONS {
        let asked = Instant::now();
        let answer = ask(node, region).unwrap_or_default();
        match answer["expires_in_ms"].as_u64() {
            // A worker counts from its question, because it cannot know when the node answered.
            Some(left) => leases.push(Lease {
                region,
                granted: Instant::now(),
                ends: asked + Duration::from_millis(left),
            }),
            None => is_known &= answer["is_known"] == true,
        }
    }
    (is_known || !leases.is_empty()).then_some(Round { began, leases })
}

fn ask(node: SocketAddr, region: &str) -> Option<Value> {
    let mut stream = TcpStream::connect(node).ok()?;
    let request =
        format!("GET /v1/services/app/regions/{region}/lease HTTP/1.0\r\nHost: {node}\r\n\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (_, body) = answer.split_once("\r\n\r\n")?;
    serde_json::from_str(body).ok()
}
