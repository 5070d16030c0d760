//! The watchdogs of a service, and the pause of their fence. It stays empty until cluster version 1.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::{Epoch, LogTime, RegionName};
use crate::model::stamp::Stamp;
use crate::writer::messages::{RosterRevision, WatchdogCertificate, WatchdogId, WatchdogReport};

/// For how long a watchdog counts as running after its last entry.
pub(crate) const SIGN_TTL: Duration = Duration::from_secs(15);

/// For how long a test commit counts. A healthy watchdog gets two or three into the log in this time.
pub const COMMIT_TTL: Duration = Duration::from_secs(10);

/// How many watchdogs a region may have.
const MEMBERS_LIMIT: usize = 16;

/// After this silence, a watchdog that no promotion would wait for is forgotten.
const LONGEST_SILENCE: Duration = Duration::from_hours(1);

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// In the order of their ids.
    members: Vec<RosterMember>,
    revision: RosterRevision,
    /// The epoch of the last switch that took the lease from a primary.
    floor: Epoch,
    pause: Option<FencePause>,
    /// A watchdog that obeys an earlier revision may believe in a pause.
    resumed: RosterRevision,
    /// When the primary last took a write. Until its first one, when its watchdog appeared.
    last_commit: Option<LogTime>,
    /// The newest lease under which a primary has taken one.
    committed_epoch: Epoch,
    /// When Quorate last kept each region's database from writing. From version 2 on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    stopped: BTreeMap<RegionName, LogTime>,
    /// When a quorum returned after a lease may have run out, until the primary's watchdog has reported. From version 2 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) quorum_returned: Option<LogTime>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterMember {
    pub report: WatchdogReport,
    pub certificate: WatchdogCertificate,
    pub seen: LogTime,
    /// Since when the roster has it with its present address.
    pub(crate) joined: RosterRevision,
}

/// A person lets the primary write without a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencePause {
    pub by: String,
    pub reason: String,
}

impl RosterMember {
    pub fn id(&self) -> &WatchdogId {
        &self.report.id
    }

    pub fn is_running(&self, now: LogTime) -> bool {
        now.since(self.seen) < SIGN_TTL
    }

    pub(crate) fn vouches(&self) -> bool {
        self.report.address.is_some()
    }
}

impl Roster {
    pub fn members(&self) -> &[RosterMember] {
        &self.members
    }

    pub fn members_of(&self, region: &RegionName) -> impl Iterator<Item = &RosterMember> + Clone {
        self.members
            .iter()
            .filter(move |member| member.id().region == *region)
    }

    pub fn pause(&self) -> Option<&FencePause> {
        self.pause.as_ref()
    }

    pub fn revision(&self) -> RosterRevision {
        self.revision
    }

    pub fn covers(&self, region: &RegionName) -> bool {
        self.members_of(region).next().is_some()
    }

    pub(crate) fn has_committed_since(&self, epoch: Epoch) -> bool {
        self.committed_epoch >= epoch
    }

    pub(crate) fn has_ever_committed(&self) -> bool {
        self.committed_epoch != Epoch::default()
    }

    pub(crate) fn running_in(
        &self,
        region: &RegionName,
        now: LogTime,
    ) -> impl Iterator<Item = &RosterMember> + Clone {
        self.members_of(region)
            .filter(move |member| member.is_running(now))
    }

    pub(crate) fn member(&self, id: &WatchdogId) -> Option<&RosterMember> {
        self.members.iter().find(|member| member.id() == id)
    }

    /// `None` without members, because nobody keeps it then.
    pub(crate) fn floor(&self) -> Option<Epoch> {
        (!self.members.is_empty()).then_some(self.floor)
    }

    pub fn last_commit(&self) -> Option<LogTime> {
        self.last_commit
    }

    pub(crate) fn may_believe_in_pause(&self, member: &RosterMember) -> bool {
        self.pause.is_some() || member.report.obeys < self.resumed
    }

    /// Takes a report. A region that is full gets no new member, and the lease alone then counts for that watchdog.
    pub(crate) fn list(
        &mut self,
        stamp: Stamp,
        floor: Epoch,
        report: &WatchdogReport,
        certificate: &WatchdogCertificate,
    ) {
        self.floor = floor;
        self.forget_silent(LONGEST_SILENCE, stamp.at);
        let known = self.member(&report.id);
        if known.is_none() && self.members_of(&report.id.region).count() >= MEMBERS_LIMIT {
            return;
        }

        // At another address it may be another machine, whose promises the primary does not ask for yet.
        let joined = known
            .filter(|known| known.report.address == report.address)
            .map_or(stamp.into(), |known| known.joined);
        // A process that has just started confirms nothing yet, and takes nothing back.
        let obeys = known.map_or(report.obeys, |known| known.report.obeys.max(report.obeys));
        self.revision = self.revision.max(joined);
        self.members.retain(|member| *member.id() != report.id);
        self.members.push(RosterMember {
            report: WatchdogReport {
                obeys,
                ..report.clone()
            },
            certificate: certificate.clone(),
            seen: stamp.at,
            joined,
        });
        self.members.sort_by(|a, b| a.id().cmp(b.id()));
    }

    pub(crate) fn forget(&mut self, stamp: Stamp, is_gone: impl Fn(&WatchdogId) -> bool) {
        if self.members.iter().any(|member| is_gone(member.id())) {
            self.members.retain(|member| !is_gone(member.id()));
            self.revision = stamp.into();
        }
    }

    /// Machines get new names. One that returns is listed again, and has only the lease until then.
    fn forget_silent(&mut self, silence: Duration, now: LogTime) {
        let mut members = std::mem::take(&mut self.members);
        members.retain(|member| {
            now.since(member.seen) < silence
                || member.vouches()
                || self.may_believe_in_pause(member)
        });
        self.members = members;
    }

    /// Gives each watchdog something to put in force, store and confirm, as a switch will.
    pub(crate) fn ask_for_confirmation(&mut self, stamp: Stamp) {
        if !self.members.is_empty() {
            self.revision = stamp.into();
        }
    }

    /// Whether the region has the port fence, and none of its watchdogs has confirmed since it was asked.
    pub(crate) fn lacks_confirmation(&self, region: &RegionName, asked: Stamp) -> bool {
        self.members_of(region)
            .filter(|member| member.report.guards_port)
            .map(|member| member.report.obeys)
            .max()
            .is_some_and(|newest| newest < RosterRevision::from(asked))
    }

    pub(crate) fn expect_commits(&mut self, now: LogTime) {
        self.last_commit.get_or_insert(now);
    }

    pub(crate) fn note_commit(&mut self, epoch: Epoch, at: LogTime) {
        self.last_commit = self.last_commit.max(Some(at));
        self.committed_epoch = self.committed_epoch.max(epoch);
    }

    pub(crate) fn note_stoppage(&mut self, region: &RegionName, at: LogTime) {
        let last = self.stopped.entry(region.clone()).or_default();
        *last = at.max(*last);
    }

    pub(crate) fn last_stoppage(&self, region: &RegionName) -> Option<LogTime> {
        self.stopped.get(region).copied()
    }

    pub(crate) fn keep_regions(&mut self, stamp: Stamp, stays: impl Fn(&RegionName) -> bool) {
        self.forget(stamp, |id| !stays(&id.region));
        self.stopped.retain(|region, _| stays(region));
    }

    pub(crate) fn begin_pause(&mut self, stamp: Stamp, pause: FencePause) {
        // They could never confirm its end.
        self.forget_silent(SIGN_TTL, stamp.at);
        self.pause = Some(pause);
        self.revision = stamp.into();
    }

    /// Returns whether there was one.
    pub(crate) fn end_pause(&mut self, stamp: Stamp) -> bool {
        let was_paused = self.pause.take().is_some();
        if was_paused {
            self.revision = stamp.into();
            self.resumed = self.revision;
        }
        was_paused
    }

    /// The switch of `epoch` takes the lease from the primary. Neither promises nor a pause pass to the next one.
    pub(crate) fn depose_writer(&mut self, stamp: Stamp, epoch: Epoch) {
        self.end_pause(stamp);
        if !self.members.is_empty() {
            self.floor = epoch;
        }
    }

    /// Those of a backup say nothing of where the writer is now.
    pub(crate) fn forget_commits(&mut self) {
        for member in &mut self.members {
            member.report.commit = None;
        }
    }

    /// Since the backup, the lost cluster may have begun a pause, or named other vouchers. So each watchdog must confirm this roster.
    pub(crate) fn restore(&mut self, stamp: Stamp, epoch: Epoch) {
        // One that was silent at the time of the backup stays too: it may have returned.
        self.depose_writer(stamp, epoch);
        if !self.members.is_empty() {
            self.revision = RosterRevision {
                term: epoch.incarnation().start(),
                index: 0,
            };
            self.resumed = self.revision;
        }
    }
}
