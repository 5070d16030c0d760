//! Why no test commit of a database arrives.

use std::time::Duration;

use crate::model::names::RegionName;
use crate::plan::steps::next::Sequencer;
use crate::service::grants::{LeaseKind, NoLease};
use crate::service::watchdogs::clearance::WriterObstacle;
use crate::writer::roster::RosterMember;

/// For how long a test commit counts. A healthy watchdog gets two or three into the log in this time.
pub const COMMIT_TTL: Duration = Duration::from_secs(10);

/// A watchdog that has missed a report is the likelier cause than what it said last.
const OVERDUE_AFTER: Duration = Duration::from_secs(7);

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

impl Sequencer<'_> {
    pub fn why_no_commit(&self) -> NoWrites {
        let service = self.service;
        let now = self.checks.now;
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
}
