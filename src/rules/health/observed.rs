//! What the voters have observed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::model::names::{EndpointId, NodeId, RegionName, ServiceName, Site};
use crate::model::service::Probe;
use crate::model::shared::Shared;
use crate::model::shared_map::SharedMap;
use crate::reports::opinion::NodeObservations;

/// A probe, and from where it has passed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointState {
    pub service: ServiceName,
    pub region: RegionName,
    pub probe: Probe,
    /// The sites from which it has never passed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unproven: BTreeSet<Site>,
    /// Whether it has passed from a majority of the sites. Kept only while `unproven` names a site.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_quorum: bool,
    /// Those of `unproven` at which it has failed while a majority saw it pass.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) shut_out: BTreeSet<Site>,
    /// The endpoint that decides until this one is proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<EndpointId>,
}

/// The voters, the probes, and what each voter has reported of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Health {
    /// The voting members and their sites.
    pub voters: BTreeMap<NodeId, Site>,
    pub observations: Shared<BTreeMap<NodeId, NodeObservations>>,
    /// Everything that the nodes probe.
    pub endpoints: SharedMap<EndpointId, EndpointState>,
    pub next_endpoint: u32,
    /// The index at which the endpoints changed last.
    pub catalogue_at: u64,
}

impl Health {
    pub fn sites(&self) -> BTreeSet<Site> {
        self.voters.values().cloned().collect()
    }
}
