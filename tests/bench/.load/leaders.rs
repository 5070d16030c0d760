//! The client behind `../leaders.rs`.

use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::grpc::{Call, Connection};

/// How often the client asks a member for a change. It does not wait for earlier answers: etcd loses some changes silently.
const CHANGE_INTERVAL: Duration = Duration::from_millis(5);
/// After so many accepted changes, the cluster counts as working again.
const CHANGES: usize = 100;
const READS: u32 = 500;

pub struct Client {
    /// The leader is the first.
    members: Vec<Connection>,
    read: Call,
    change: Call,
}

impl Client {
    /// Opens all connections, and uses each once.
    pub async fn connect(dir: &Path, addresses: &str) -> Self {
        let [read, change] = ["read", "change"].map(|file| Call::read(&dir.join(file)));
        let mut members = vec![];
        for address in addresses.split(',') {
            let member = Connection::open(address, read.host(), dir).await;
            member.clone().ask(read.clone()).await.expect("a read");
            members.push(member);
        }
        Self {
            members,
            read,
            change,
        }
    }

    /// The mean time of a read at the leader.
    pub async fn time_reads(&self) -> Duration {
        let began = Instant::now();
        for _ in 0..READS {
            self.members[0]
                .clone()
                .ask(self.read.clone())
                .await
                .expect("a read");
        }
        began.elapsed() / READS
    }

    /// Signals the leader, and returns the longest time in which no member accepted a change.
    pub async fn lose_leader(&self, pid: i32, signal: Signal) -> Duration {
        let mut calls = tokio::task::JoinSet::new();
        let mut ticks = tokio::time::interval(CHANGE_INTERVAL);
        let mut times = vec![Instant::now()];
        kill(Pid::from_raw(pid), signal).expect("to signal the leader");
        while times.len() <= CHANGES {
            assert!(
                times[0].elapsed() < Duration::from_secs(60),
                "no successor accepts changes"
            );
            ticks.tick().await;
            for member in &self.members {
                let answer = member.clone().ask(self.change.clone());
                calls.spawn(async { answer.await.map(|()| Instant::now()) });
            }
            while let Some(accepted) = calls.try_join_next() {
                times.extend(accepted.expect("no panic"));
            }
        }
        times.sort();
        times
            .windows(2)
            .map(|pair| pair[1] - pair[0])
            .max()
            .expect("some changes")
    }
}
