//! The state as it is stored and as it is hashed.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::health::observed::{EndpointState, Health};
use crate::health::outages::book::Outages;
use crate::log::audit::Audit;
use crate::log::command::Position;
use crate::log::holds::{ClusterHolds, Drain, Freeze};
use crate::log::revocation::Revocation;
use crate::log::sign_in::SignIns;
use crate::model::names::{
    EndpointId, Incarnation, LogTime, NodeId, RegionName, ServiceName, Site,
};
use crate::model::shared::Shared;
use crate::model::shared_map::SharedMap;
use crate::model::version::ClusterVersion;
use crate::reports::opinion::NodeObservations;
use crate::service::map::Services;
use crate::service::parts::stored::Form;
use crate::service::state::is_default;
use crate::state::shortcuts::Shortcuts;
use crate::state::{RemovedService, State};

/// Names and order are those of cluster version 0, however the state is cut. A new field comes last, and is left out while it is empty.
///
/// A snapshot also has the notices and the incidents of the telling. The outages then lie among the incidents.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename = "State")]
pub struct StoredState<Notices, Incidents> {
    #[serde(default, skip_serializing_if = "is_default")]
    version: ClusterVersion,
    #[serde(default, skip_serializing_if = "is_default")]
    incarnation: Incarnation,
    log_time: LogTime,
    position: Position,
    voters: BTreeMap<NodeId, Site>,
    freeze: Option<Freeze>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    drains: BTreeMap<RegionName, Drain>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    server_drains: BTreeMap<IpAddr, Drain>,
    services: Services,
    observations: Shared<BTreeMap<NodeId, NodeObservations>>,
    catalogue_at: u64,
    endpoints: SharedMap<EndpointId, EndpointState>,
    next_endpoint: u32,
    removed: Shared<BTreeMap<ServiceName, RemovedService>>,
    #[serde(default, skip_serializing_if = "is_default")]
    wall: u64,
    #[serde(default, skip_serializing_if = "Audit::is_empty")]
    audit: Shared<Audit>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    revocations: Shared<Vec<Revocation>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notices: Option<Notices>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incidents: Option<Incidents>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_provisional: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub outages: Shared<Outages>,
    #[serde(default, skip_serializing_if = "is_default")]
    sign_ins: Shared<SignIns>,
}

impl State {
    /// For recordings; `Deserialize` reads it. Equal states may give different bytes.
    pub fn stored(&self) -> impl Serialize + use<> {
        self.in_form::<(), ()>(Form::Packed)
    }

    /// For hashes; nothing reads it. Equal states give equal bytes.
    pub fn hashed(&self) -> impl Serialize + use<> {
        self.in_form::<(), ()>(Form::Digest)
    }

    /// Without notices and incidents.
    pub fn in_form<Notices, Incidents>(&self, form: Form) -> StoredState<Notices, Incidents> {
        let Self {
            version,
            incarnation,
            log_time,
            position,
            wall,
            holds,
            health,
            outages,
            mut services,
            removed,
            audit,
            revocations,
            sign_ins,
            is_provisional,
            shortcuts: _,
        } = self.clone();
        if version.number.packs_history() {
            services.form = form;
        }
        StoredState {
            version,
            incarnation,
            log_time,
            position,
            voters: health.voters,
            freeze: holds.freeze,
            drains: holds.drains,
            server_drains: holds.server_drains,
            services,
            observations: health.observations,
            catalogue_at: health.catalogue_at,
            endpoints: health.endpoints,
            next_endpoint: health.next_endpoint,
            removed,
            wall,
            audit,
            revocations,
            sign_ins,
            notices: None,
            incidents: None,
            is_provisional,
            outages,
        }
    }
}

impl<Notices, Incidents> From<StoredState<Notices, Incidents>> for State {
    fn from(mut stored: StoredState<Notices, Incidents>) -> Self {
        stored.outages.drop_empty_entries();
        Self {
            version: stored.version,
            incarnation: stored.incarnation,
            log_time: stored.log_time,
            position: stored.position,
            wall: stored.wall,
            holds: ClusterHolds {
                freeze: stored.freeze,
                drains: stored.drains,
                server_drains: stored.server_drains,
            },
            health: Health {
                voters: stored.voters,
                observations: stored.observations,
                endpoints: stored.endpoints,
                next_endpoint: stored.next_endpoint,
                catalogue_at: stored.catalogue_at,
            },
            outages: stored.outages,
            services: stored.services,
            removed: stored.removed,
            audit: stored.audit,
            revocations: stored.revocations,
            sign_ins: stored.sign_ins,
            is_provisional: stored.is_provisional,
            shortcuts: Shortcuts::default(),
        }
    }
}

/// The plain form, which unpacks every ended switch.
impl Serialize for State {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.in_form::<(), ()>(Form::Plain).serialize(serializer)
    }
}

/// It also reads the rules' part of a snapshot.
impl<'de> Deserialize<'de> for State {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut stored = StoredState::<IgnoredAny, Outages>::deserialize(deserializer)?;
        if let Some(outages) = stored.incidents.take() {
            stored.outages = outages.into();
        }
        Ok(stored.into())
    }
}
