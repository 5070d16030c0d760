//! What quoratectl sends its keeper, as lines of JSON: one [`Job`], then a [`Lease`] or `null` for each answer of the nodes.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use serde::{Deserialize, Serialize};

use super::clock::Uptime;
use quorate_rules::WatchdogName;

/// In less time, no process can be stopped reliably.
pub const LEAST_MARGIN: Duration = Duration::from_millis(200);
const LONGEST_DEFAULT_MARGIN: Duration = Duration::from_secs(5);

#[derive(Debug, Args, Serialize, Deserialize)]
pub struct Job {
    /// The service
    pub service: String,
    /// The region of this machine
    pub region: String,
    /// Guards a database: takes the writer's lease, and restarts a command that ends
    #[arg(long)]
    pub watchdog: bool,
    /// Unique among the watchdogs of the region [default: the host's name]
    #[arg(long, value_name = "NAME", requires = "watchdog")]
    pub name: Option<WatchdogName>,
    /// Runs after the command has stopped, and at a start without a lease. It is repeated if it fails
    #[arg(long, value_name = "SHELL_COMMAND")]
    pub on_loss: Option<OsString>,
    /// For cron: exits with 3 without a lease, and with 6 if it stops the command
    #[arg(long, conflicts_with = "watchdog", requires = "command")]
    pub no_wait: bool,
    /// The program and its arguments
    #[arg(last = true, required_unless_present = "on_loss")]
    pub command: Vec<OsString>,
}

impl Job {
    pub fn environment(&self) -> [(&str, &str); 2] {
        [
            ("QUORATE_SERVICE", &self.service),
            ("QUORATE_REGION", &self.region),
        ]
    }
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Lease {
    pub epoch: u64,
    pub ends: Uptime,
    pub margin: Duration,
}

impl Lease {
    /// For a start at which no node answers. That is no refusal.
    pub fn expired() -> Self {
        Self {
            epoch: 0,
            ends: Uptime::now(),
            margin: LEAST_MARGIN,
        }
    }

    /// When the command gets SIGTERM.
    pub fn terminate_at(self) -> Uptime {
        self.ends.before(self.margin)
    }

    /// When a command that gets SIGTERM now gets SIGKILL.
    pub fn kill_at(self, now: Uptime) -> Uptime {
        now.min(self.terminate_at()).after(self.margin / 2)
    }

    /// When a keeper that has not stopped the command counts as hung.
    pub fn hung_at(self) -> Uptime {
        self.ends.before(self.margin / 4)
    }
}

/// The margin for a lease of this length. At least half of the lease remains for renewals.
pub fn fit_margin(wanted: Option<Duration>, length: Duration) -> Duration {
    match wanted {
        Some(wanted) => wanted.min(length / 2),
        None => LONGEST_DEFAULT_MARGIN.min(length / 3),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_deadline_is_before_the_end_of_the_lease() {
        let start = Uptime::now();
        let at = |ms| start.after(Duration::from_millis(ms));
        for (length, wanted, deadlines) in [
            (3, None, [2_000, 2_500, 2_750]),
            (600, None, [595_000, 597_500, 598_750]),
            (600, Some(60), [540_000, 570_000, 585_000]),
            (4, Some(60), [2_000, 3_000, 3_500]),
        ] {
            let length = Duration::from_secs(length);
            let lease = Lease {
                epoch: 1,
                ends: start.after(length),
                margin: fit_margin(wanted.map(Duration::from_secs), length),
            };
            // A keeper that is late gives the command no extra time.
            let found = [
                lease.terminate_at(),
                lease.kill_at(lease.ends),
                lease.hung_at(),
            ];
            assert_eq!(found, deadlines.map(at));
            assert_eq!(lease.kill_at(start), start.after(lease.margin / 2));
        }
    }
}
