//! The replicated state: what every node computes from the same log, and the questions that it answers.
//!
//! [`State::apply`] is the only way to change a running one: no other crate can write a field.
//!
//! | file | contents |
//! |---|---|
//! | `service`, `parts` | the state of one service, and what can happen to each part of it |
//! | `service_map`, `forms` | all of them together, and the forms in which the state is stored and hashed |
//! | `command`, `refusal`, `version` | what the log carries, what the state answers, and when newer rules begin |
//! | `apply` | one committed command after the other |
//! | `services`, `effect` | service files: applied, changed, removed, and what that changes in DNS |
//! | `shortcuts` | what spares an entry the look at every service |
//! | `audit`, `revocation` | what people did, and whose certificates are refused |
//! | `drain`, `maintenance` | drains, and freezes that end by themselves |
//! | `handover` | which nodes can write, and which should lead if the leader cannot |
//! | `restore` | how a cluster restarts from a backup or from a surviving node |
//! | `excerpt`, `copies` | copies for previews, drills, replays and conversions |

mod apply;
pub(crate) mod audit;
pub(crate) mod command;
mod copies;
pub(crate) mod drain;
mod effect;
mod excerpt;
mod forms;
pub(crate) mod handover;
mod maintenance;
pub(crate) mod parts;
#[cfg(feature = "testing")]
#[path = "../tests/reduction.rs"]
mod reduction;
pub(crate) mod refusal;
mod restore;
pub(crate) mod revocation;
mod service;
mod service_map;
mod services;
mod shortcuts;
pub(crate) mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::parts::ended::EndedSwitches;
pub use self::parts::history::HISTORY;
pub use self::service::ServiceState;
use self::service::is_default;
pub use self::service_map::Services;
use crate::decision::seal::Hash;
use crate::health::opinion::NodeObservations;
use crate::incident::book::Incidents;
use crate::model::names::{
    EndpointId, Epoch, Incarnation, LogTime, NodeId, RegionName, ServiceName, Site,
};
use crate::model::service::Probe;
use crate::model::shared::Shared;
use crate::model::shared_map::SharedMap;
use crate::model::version::ClusterVersion;
use crate::state::audit::Audit;
use crate::state::command::{Freeze, Position};
use crate::state::drain::Drain;
use crate::state::revocation::Revocation;
use crate::state::shortcuts::Shortcuts;
use crate::status::notice::Notices;

/// Everything that the cluster agreed on. A clone is cheap: it shares all large parts until one side changes them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Which rules apply.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) version: ClusterVersion,
    /// Distinguishes a restored cluster from the cluster before the restore.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) incarnation: Incarnation,
    /// The cluster's clock.
    pub(crate) log_time: LogTime,
    /// The last applied entry.
    pub(crate) position: Position,
    /// The voting members and their sites: the electorate.
    pub(crate) voters: BTreeMap<NodeId, Site>,
    /// Why automatic switches of all services are stopped.
    pub(crate) freeze: Option<Freeze>,
    /// The regions that should have no traffic.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) drains: BTreeMap<RegionName, Drain>,
    /// The servers that should have none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) server_drains: BTreeMap<IpAddr, Drain>,
    pub(crate) services: Services,
    /// What each voter reported.
    pub(crate) observations: Shared<BTreeMap<NodeId, NodeObservations>>,
    /// The index at which the catalogue of endpoints changed last.
    pub(crate) catalogue_at: u64,
    /// Everything that the nodes probe.
    pub(crate) endpoints: SharedMap<EndpointId, EndpointState>,
    pub(crate) next_endpoint: u32,
    /// What remains of removed services.
    pub(crate) removed: Shared<BTreeMap<ServiceName, RemovedService>>,
    /// The wall time of the last command. It is 0 unless a service has a window for maintenance or practice.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) wall: u64,
    /// The administrative actions.
    #[serde(default, skip_serializing_if = "Audit::is_empty")]
    pub(crate) audit: Shared<Audit>,
    /// Whose certificates are refused, the oldest revocation first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) revocations: Shared<Vec<Revocation>>,
    /// What the cluster tells people, and which channels have taken it.
    #[serde(default, skip_serializing_if = "Notices::is_empty")]
    pub(crate) notices: Shared<Notices>,
    /// The outages, and what they meant for users.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) incidents: Shared<Incidents>,
    /// Whether this only shows the state of a cluster that still has an earlier format. Its rules are not those of `apply`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_provisional: bool,
    #[serde(skip)]
    pub(crate) shortcuts: Shortcuts,
}

/// A probe, and from where it has passed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndpointState {
    pub(crate) service: ServiceName,
    pub(crate) region: RegionName,
    pub(crate) probe: Probe,
    /// The sites from which it has never passed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) unproven: BTreeSet<Site>,
    /// Whether it has passed from a majority of the sites. Kept only while `unproven` names a site.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_quorum: bool,
    /// Those of `unproven` at which it has failed while a majority saw it pass.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) shut_out: BTreeSet<Site>,
    /// The endpoint that decides until this one is proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replaces: Option<EndpointId>,
}

/// What a removed service leaves behind, so that a new one of the same name continues its epochs (invariant 1) and its hashes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RemovedService {
    epoch: Epoch,
    head: Option<Hash>,
    /// The longest lease that was outstanding, unless it had the usual length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lease: Option<Duration>,
}

/// The fields, for readers.
impl State {
    pub fn version(&self) -> &ClusterVersion {
        &self.version
    }

    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    pub fn log_time(&self) -> LogTime {
        self.log_time
    }

    pub fn position(&self) -> Position {
        self.position
    }

    pub fn voters(&self) -> &BTreeMap<NodeId, Site> {
        &self.voters
    }

    pub fn freeze(&self) -> Option<&Freeze> {
        self.freeze.as_ref()
    }

    pub fn drains(&self) -> &BTreeMap<RegionName, Drain> {
        &self.drains
    }

    pub fn server_drains(&self) -> &BTreeMap<IpAddr, Drain> {
        &self.server_drains
    }

    pub fn services(&self) -> &Services {
        &self.services
    }

    pub fn observations(&self) -> &BTreeMap<NodeId, NodeObservations> {
        &self.observations
    }

    pub fn catalogue_at(&self) -> u64 {
        self.catalogue_at
    }

    pub fn wall(&self) -> u64 {
        self.wall
    }

    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    /// Those of certificates.
    pub fn revocations(&self) -> impl Iterator<Item = &Revocation> {
        self.revocations
            .iter()
            .filter(|revocation| !revocation.holder.is_next_version())
    }

    pub fn notices(&self) -> &Notices {
        &self.notices
    }

    pub fn is_provisional(&self) -> bool {
        self.is_provisional
    }
}
