//! A node that cannot speak for the cluster. It finds that by itself, and not in the log.

use crate::findings::condition::Condition;
use crate::findings::kind::{FindingKind, Kind};

pub(super) const KINDS: &[FindingKind] = &[FindingKind::RETIRED, FindingKind::NO_LEADER];

impl FindingKind {
    pub const RETIRED: Self = Self(&Kind::new(
        "retired",
        Condition::Failing,
        "The cluster goes on without the node that answers",
    ));

    pub const NO_LEADER: Self = Self(&Kind::new(
        "no-leader",
        Condition::Failing,
        "The node that answers has no quorum. Each node then sends its own alert, after a minute",
    ));
}
