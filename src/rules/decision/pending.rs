//! A decision that waits for its steps. Delivery and `/active` follow the one before it.

use serde::{Deserialize, Serialize};

use crate::decision::switch::Switch;
use crate::model::names::RegionName;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pending {
    pub switch: Switch,
    /// A decision that replaces this one inherits it, because nothing is undone.
    pub writer: Writer,
}

/// What steps have done to the writer since a decision last took effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Writer {
    Untouched,
    /// The primary has lost its lease, and may be read-only.
    Fenced,
    /// Besides, the promotion of this region has begun.
    Promoted(RegionName),
}
