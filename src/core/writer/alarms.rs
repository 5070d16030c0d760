//! "Takes no writes" (invariant 26), and the warnings that come before it.
//!
//! The alarm knows no causes: it is on unless a recent commit proves the opposite.

use std::time::Duration;

use crate::decision::grants::{LeaseKind, NoLease};
use crate::model::names::{RegionName, millis};
use crate::model::text::join;
use crate::model::window::instant;
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};
use crate::writer::clearance::WriterObstacle;
use crate::writer::roster::RosterMember;

/// For how long a test commit counts. A healthy watchdog gets two or three into the log in this time.
pub(crate) const COMMIT_TTL: Duration = Duration::from_secs(10);
/// A watchdog that has missed a report is the likelier cause than what it said last.
const OVERDUE_AFTER: Duration = Duration::from_secs(7);
const CERTIFICATE_NOTICE: Duration = Duration::from_hours(30 * 24);

/// The likeliest reason why no test commit arrives.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoWrites {
    #[error("the database takes no writes: {0}")]
    NoLease(NoLease),
    #[error("the database takes no writes: {0} waits for its first lease")]
    FirstLease(RegionName),
    #[error("the database takes no writes: {0}")]
    Fault(WriterObstacle),
    #[error("the database may take no writes: no watchdog of {0} reaches the nodes")]
    Silent(RegionName),
    #[error("the database takes no writes: no test commit succeeds in {0}")]
    NoCommit(RegionName),
}

impl ServiceState {
    pub(crate) fn has_database(&self) -> bool {
        self.config().promotes()
            || self
                .primary()
                .is_some_and(|primary| self.roster.covers(primary))
    }
}

impl State {
    /// `None` also if the service has never had a watchdog.
    pub fn no_writes(&self, service: &ServiceState) -> Option<NoWrites> {
        if !service.has_database() || !self.watches_writers() || Sabotage::SilentWriter.active() {
            return None;
        }
        let last_sign = || {
            service
                .readings
                .watchdogs()
                .get(service.primary()?)
                .copied()
        };
        let last_commit = service.roster.last_commit().or_else(last_sign)?;
        (self.log_time.since(last_commit) >= COMMIT_TTL).then(|| self.why_no_commit(service))
    }

    /// Whether the next sign of this region's watchdog starts the time until the alarm.
    pub fn awaits_first_sign(&self, service: &ServiceState, region: &RegionName) -> bool {
        self.watches_writers()
            && service.primary() == Some(region)
            && service.roster.last_commit().is_none()
    }

    pub(crate) fn why_no_commit(&self, service: &ServiceState) -> NoWrites {
        let now = self.log_time;
        let Some(primary) = service.primary() else {
            return NoWrites::NoLease(NoLease::NotAdopted);
        };
        let mut faults = service
            .roster
            .running_in(primary, now)
            .filter_map(RosterMember::fault);
        match service.grant_lease(LeaseKind::Writer, primary, now) {
            Err(NoLease::Waiting(region, _)) => NoWrites::FirstLease(region),
            Err(why) => NoWrites::NoLease(why),
            Ok(_) if !service.saw_watchdog(primary, OVERDUE_AFTER, now) => {
                NoWrites::Silent(primary.clone())
            }
            Ok(_) => faults
                .next()
                .map_or_else(|| NoWrites::NoCommit(primary.clone()), NoWrites::Fault),
        }
    }

    /// What may stop writes later.
    pub fn watchdog_warnings(&self, service: &ServiceState) -> Vec<String> {
        let warnings = self.watchdog_warning(service).into_iter();
        warnings.chain(self.expiring_watchdogs(service)).collect()
    }

    /// What is wrong with single watchdogs, although the database may take writes.
    pub(crate) fn watchdog_warning(&self, service: &ServiceState) -> Option<String> {
        let warning = |member: &RosterMember| {
            let id = member.id();
            if !member.is_running(self.log_time) {
                // The end of its lease closes its port, also at a standby.
                return member.report.guards_port.then(|| format!("{id} is silent"));
            }
            let warning = member
                .report
                .warning
                .as_ref()
                .map(|why| format!("{id} warns: {why}"));
            member.fault().map(|fault| fault.to_string()).or(warning)
        };
        // A region that is down or drained has a notice of its own.
        let mut members = service.roster.members().iter().filter(|member| {
            service.is_live(&member.id().region) && !self.is_set_aside(service, &member.id().region)
        });
        let first = members.find_map(warning)?;
        Some(format!(
            "{first}: see `quoratectl watchdog list {}`",
            service.config().name
        ))
    }

    pub(crate) fn expiring_watchdogs(&self, service: &ServiceState) -> Option<String> {
        let soon = self
            .moment()
            .wall
            .saturating_add(millis(CERTIFICATE_NOTICE));
        let describe = |member: &RosterMember| {
            let expires = member
                .certificate
                .expires
                .filter(|expires| *expires < soon)?;
            Some(format!(
                "the certificate of {} ends at {}",
                member.id(),
                instant(expires)
            ))
        };
        let expiring = join(
            service.roster.members().iter().filter_map(describe),
            ", and ",
        );
        (!expiring.is_empty()).then(|| format!("{expiring}. Writes stop without it: run `quoratectl pki renew DIR`, and copy the files there"))
    }
}
