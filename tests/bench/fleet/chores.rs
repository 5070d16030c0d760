//! Calls that read all services, and must not delay a failover.

use std::time::{Duration, Instant};

use crate::common::cluster::{Cluster, Node};
use crate::table::note;

#[derive(Clone, Copy)]
pub enum Chore {
    Scrape,
    Backup,
    Export,
    Status,
    Preview,
    /// Of this region.
    Drain(&'static str),
}

impl Chore {
    pub fn name(self) -> &'static str {
        match self {
            Self::Scrape => "/metrics",
            Self::Backup => "backup",
            Self::Export => "history export",
            Self::Status => "status",
            Self::Preview => "region drain --dry-run",
            Self::Drain(_) => "region drain",
        }
    }

    /// How long the call to this node took, if it succeeded.
    pub fn run(self, cluster: &Cluster, node: &Node) -> Option<Duration> {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("saved");
        let file = file.to_str().expect("UTF-8");
        let arguments: &[&str] = match self {
            Self::Scrape => {
                let began = Instant::now();
                let is_ok = node.metrics().split(' ').nth(1) == Some("200");
                return is_ok.then(|| began.elapsed());
            }
            Self::Backup => &["backup", file],
            Self::Export => &["history", "export", "--out", file],
            Self::Status => &["status"],
            Self::Drain(region) => &["region", "drain", region, "--reason", "benchmark"],
            Self::Preview => &[
                "region",
                "drain",
                "west",
                "--reason",
                "benchmark",
                "--dry-run",
            ],
        };
        // Not through `Cluster::at`: parsing a large answer here would take processor time from the nodes.
        let began = Instant::now();
        let output = std::process::Command::new(crate::common::programs::quoratectl())
            .env_clear()
            .args(["--config", "/dev/null"])
            .args(cluster.admin.connection(&node.grpc.to_string()))
            .args(arguments)
            .output()
            .expect("quoratectl to run");
        if !output.status.success() {
            note(&format!(
                "{}: {}: {}",
                self.name(),
                output.status,
                String::from_utf8_lossy(&output.stderr)
            ));
        }
        output.status.success().then(|| began.elapsed())
    }
}
