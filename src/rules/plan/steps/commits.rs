//! Why no test commit of a database arrives.

use crate::model::names::RegionName;
use crate::service::grants::NoLease;
use crate::service::watchdogs::clearance::WriterObstacle;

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
