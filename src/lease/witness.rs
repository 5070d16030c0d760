//! What `lease run --watchdog` tells the cluster beside its request: its command's test commits, and that it knows of a pause.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use tempfile::TempDir;

use super::clock::Uptime;
use super::deadline_file::directory_in_memory;
use super::nodes::Answer;
use super::orders::Lease;
use quorate_proto::v1;
use quorate_rules::millis;

pub const VARIABLE: &str = "QUORATE_COMMIT_FILE";

pub struct Witness {
    directory: TempDir,
    /// `None` until a briefing has come.
    obeys: Option<v1::RosterRevision>,
    /// The epoch of the present lease, and since when the region has that.
    held: Option<(u64, Uptime)>,
    /// The last lease and its length, while the fence is paused.
    paused: Option<(Lease, Duration)>,
    /// The end of the last lease that this process has given itself.
    extended_until: Uptime,
}

impl Witness {
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            directory: directory_in_memory("quorate-commit-")?,
            obeys: None,
            held: None,
            paused: None,
            extended_until: Uptime::now(),
        })
    }

    pub fn commit_file(&self) -> PathBuf {
        self.directory.path().join("commit")
    }

    pub fn hear(&mut self, answer: &Answer, lease: Option<Lease>) {
        if self.held.map(|(epoch, _)| epoch) != answer.lease.epoch {
            self.held = answer.lease.epoch.map(|epoch| (epoch, answer.asked));
        }
        self.paused = None;
        let Some(briefing) = &answer.lease.briefing else {
            return;
        };
        if briefing.role() == v1::WatchdogRole::Paused {
            self.paused = lease.map(|lease| (lease, Duration::from_millis(answer.lease.length_ms)));
        }
        // The command may have passed an extension on to its server, where no order shortens it.
        if self.paused.is_some() || self.extended_until <= Uptime::now() {
            self.obeys = briefing.revision;
        }
    }

    pub fn hear_of_removal(&mut self) {
        self.held = None;
        self.paused = None;
    }

    /// A lease that needs no node, if the fence is paused.
    pub fn extend(&mut self) -> Option<Lease> {
        let (lease, length) = self.paused?;
        self.extended_until = Uptime::now().after(length);
        Some(Lease {
            ends: self.extended_until,
            ..lease
        })
    }

    pub fn report(&self) -> Option<v1::WatchdogReport> {
        let mut report = v1::WatchdogReport {
            obeys: Some(self.obeys?),
            ..Default::default()
        };
        let Some((epoch, since)) = self.held else {
            return Some(report);
        };
        // Of a command that makes no test commits, only its lease is known.
        let Ok(line) = quorate_client::files::read_text(&self.commit_file()) else {
            report.commit_epoch = Some(epoch);
            return Some(report);
        };

        let mut words = line.trim().splitn(2, ' ');
        let committed = words
            .next()
            .and_then(|ms| ms.parse().ok())
            .map(Duration::from_millis);
        if let Some(at) = committed
            && at >= since.since_boot()
            && let Some(age) = Uptime::now().since_boot().checked_sub(at)
        {
            report.commit_epoch = Some(epoch);
            report.commit_age_ms = millis(age);
        }
        report.fault = words.next().map(crate::reporting::bounded);
        Some(report)
    }
}
