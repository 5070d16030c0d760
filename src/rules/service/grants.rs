//! Who gets a lease, and how the leases of a service follow its decisions (invariant 18).
//!
//! A service has two: one for jobs, and one for the watchdog of its database. They differ only after a step has fenced the old
//! database. The new one may then write at once, while jobs of the old region may still run.

use std::time::Duration;

use crate::decision::switch::Switch;
use crate::model::names::{Epoch, LogTime, RegionName, millis};
use crate::model::text::human_duration;
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;
use crate::writer::lease::{JobLease, LongerLeases, with_margin};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseKind {
    Jobs,
    Writer,
}

/// A lease. It counts from before a quorum confirmed the state that gave it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant {
    /// That of the decision in effect.
    pub epoch: Epoch,
    pub length: Duration,
}

/// Why a region gets no lease.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoLease {
    #[error("the cluster was restored, and nobody has confirmed it yet")]
    Unconfirmed,
    #[error("no region is active yet")]
    NotAdopted,
    #[error("no region gets a lease while the steps of epoch {0} move the writer")]
    Suspended(Epoch),
    /// The region that asks is active, but not the primary.
    #[error("{0} holds the lease")]
    HeldBy(RegionName),
    #[error("{0} is active")]
    Standby(RegionName),
    #[error("{0} is active, and gets its first lease in {wait}", wait = human_duration(*.1))]
    Waiting(RegionName, Duration),
}

impl ServiceState {
    /// The revision of a file that still needs an entry from which the end of the longer leases counts.
    pub fn shortened_lease(&self) -> Option<u64> {
        // The cluster before a restore may go on giving them.
        let is_due = !self.is_unconfirmed() && self.leases.longer()?.last_given.is_none();
        is_due.then(|| self.revision())
    }

    /// What a region gets if it asks at `now`.
    pub fn grant_lease(
        &self,
        kind: LeaseKind,
        region: &RegionName,
        now: LogTime,
    ) -> Result<Grant, NoLease> {
        if self.is_unconfirmed() {
            return Err(NoLease::Unconfirmed);
        }
        let lease = self.lease_of(kind).ok_or(NoLease::NotAdopted)?;
        let holder = lease.region().clone();
        if lease.is_suspended() {
            Err(NoLease::Suspended(self.newest_epoch()))
        } else if holder != *region && self.is_active(region) {
            Err(NoLease::HeldBy(holder))
        } else if holder != *region {
            Err(NoLease::Standby(holder))
        } else if !lease.has_waited(now)
            || Sabotage::LeaseWaitsForDns.active() && self.open().is_some()
        {
            Err(NoLease::Waiting(holder, self.lease_wait(kind, now)))
        } else {
            Ok(Grant {
                epoch: self.epoch(),
                length: self.config().policy.lease_length(),
            })
        }
    }

    /// The region that gets a lease for jobs if it asks at `now`.
    pub fn lease_holder(&self, now: LogTime) -> Option<&RegionName> {
        let region = self.lease()?.region();
        self.grant_lease(LeaseKind::Jobs, region, now)
            .is_ok()
            .then_some(region)
    }

    /// For how long an earlier holder may still have a lease.
    pub fn lease_wait(&self, kind: LeaseKind, now: LogTime) -> Duration {
        let end = self.lease_of(kind).and_then(JobLease::end_of_wait);
        end.unwrap_or_else(|| self.end_of_leases(now)).since(now)
    }

    fn lease_of(&self, kind: LeaseKind) -> Option<&JobLease> {
        match kind {
            LeaseKind::Jobs => self.lease(),
            LeaseKind::Writer => self.leases.writer().or(self.lease()),
        }
    }

    /// When all leases have ended, if none is given after `now`.
    pub(crate) fn end_of_leases(&self, now: LogTime) -> LogTime {
        let present = now.after(with_margin(self.config().policy.lease_length()));
        self.leases
            .longer()
            .map_or(present, |longer| present.max(longer.end(now)))
    }

    /// The length of the longest lease that may be outstanding.
    pub(crate) fn longest_lease(&self, now: LogTime) -> Duration {
        let present = self.config().policy.lease_length();
        self.leases.longer().map_or(present, |longer| {
            present.max(longer.length.min(longer.end(now).since(now)))
        })
    }

    /// Leases of this length may have been given until the present entry was committed.
    pub(crate) fn note_given_leases(&mut self, length: Duration) {
        let is_longer =
            length > self.config().policy.lease_length() && !Sabotage::ForgetLongerLeases.active();
        self.leases
            .note_longer(is_longer.then(|| LongerLeases::until_now(length)));
    }

    /// A leader has applied the file of `revision`, and has proposed the entry at `now` after that.
    pub(crate) fn date_longer_leases(&mut self, revision: u64, now: LogTime) {
        if revision == self.revision() {
            self.leases.date_longer(now);
        }
    }

    /// Gives the leases to the primary of a decision that takes effect.
    pub(crate) fn pass_leases(&mut self, switch: &Switch, now: LogTime) {
        // The cluster before the restore may be alive, and give leases of its own.
        if self.is_unconfirmed() {
            return;
        }
        let stopped = self.jobs_stopped_at(now, switch.from.as_ref());
        self.leases.pass_to(&switch.to, stopped, now);
    }

    pub(crate) fn suspend_leases(&mut self, now: LogTime) {
        let stopped = self.jobs_stopped_at(now, self.primary());
        self.leases.suspend(stopped, now);
    }

    /// The earliest moment at which jobs may have stopped in a region that loses the lease now.
    pub(crate) fn jobs_stopped_at(&self, now: LogTime, from: Option<&RegionName>) -> LogTime {
        let Some(from) = from else {
            return now;
        };
        // A gate or a freeze may have held the switch for long, and the verdict took its time too.
        self.down_since(from).map_or(now, |down| {
            LogTime(down.0.saturating_sub(millis(self.detection_time(from))))
        })
    }

    /// A leader has seen that the decision of `epoch` has ended the old lease, and has proposed the entry at `now` after that.
    pub(crate) fn begin_lease_wait(&mut self, epoch: Epoch, now: LogTime) {
        if epoch == self.epoch_of_leases() {
            let end = self.end_of_leases(now);
            self.leases.begin_wait(now, end);
        }
    }

    /// The decision that the leases follow.
    pub(crate) fn epoch_of_leases(&self) -> Epoch {
        if self.is_fenced() {
            self.newest_epoch()
        } else {
            self.epoch()
        }
    }
}
