//! What a button of the status page asks for.

use std::collections::BTreeSet;

use quorate_rules::{DrainTarget, RegionName, ServiceName};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum Deed {
    Approve(ServiceName),
    Retry(ServiceName),
    Abort(ServiceName),
    Switch(ServiceName, RegionName),
    Home(BTreeSet<ServiceName>),
    /// `None` stands for the whole cluster.
    Freeze(Option<ServiceName>),
    Unfreeze(Option<ServiceName>),
    Drain(RegionName),
    Undrain(DrainTarget),
}

impl Deed {
    /// Whether the person must say why.
    pub fn needs_reason(&self) -> bool {
        matches!(self, Self::Freeze(_) | Self::Drain(_))
    }
}
