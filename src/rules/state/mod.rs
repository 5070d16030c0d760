//! The replicated state of the rules. It owns the parts, and lends each what it needs.
//!
//! [`State::apply`] is the only way to change a running one: no other crate can write a field.
//!
//! | file | contents |
//! |---|---|
//! | `apply` | one committed command after the other |
//! | `health`, `outages`, `samples` | reports, and what follows from them |
//! | `switches`, `steps`, `maintenance`, `deploys` | decisions, their steps, drains and freezes |
//! | `services`, `effect` | service files: applied, changed, removed, and what that changes in DNS |
//! | `queries`, `shortcuts` | questions about all services; what spares an entry the look at each |
//! | `stored`, `machine` | the forms in which it is stored and hashed; what consensus needs |
//! | `restore`, `version` | how a cluster restarts from a backup; when newer rules begin |
//! | `copies` | copies for previews, drills, replays and conversions |

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::checks::switch::Checks;
use crate::checks::tables::Gates;
use crate::health::counting::ServiceHealth;
use crate::health::electorate::Electorate;
use crate::health::observed::{EndpointState, Health};
use crate::health::outages::book::Outages;
use crate::log::audit::Audit;
use crate::log::command::Position;
use crate::log::holds::{ClusterHolds, Drain, Freeze};
use crate::log::refusal::Refusal;
use crate::log::revocation::Revocation;
use crate::log::sign_in::SignIns;
use crate::model::names::{
    EndpointId, Epoch, Incarnation, LogTime, NodeId, RegionName, ServiceName, Site,
};
use crate::model::seal::Hash;
use crate::model::shared::Shared;
use crate::model::shared_map::SharedMap;
use crate::model::version::ClusterVersion;
use crate::placement::facts::Placer;
use crate::plan::due::Planner;
use crate::plan::handover::Handover;
use crate::plan::moves::Moves;
use crate::plan::rollout::Rollouts;
use crate::plan::steps::next::Sequencer;
use crate::reports::opinion::NodeObservations;
use crate::service::map::Services;
use crate::service::state::ServiceState;
use crate::state::shortcuts::{FileIndex, Shortcuts};

pub(crate) mod apply;
pub(crate) mod copies;
pub(crate) mod deploys;
pub(crate) mod effect;
pub(crate) mod health;
pub(crate) mod machine;
pub(crate) mod maintenance;
pub(crate) mod outages;
pub(crate) mod queries;
#[cfg(any(test, feature = "fixtures"))]
mod reduction;
pub(crate) mod restore;
pub(crate) mod samples;
pub(crate) mod services;
pub(crate) mod shortcuts;
pub(crate) mod steps;
pub(crate) mod stored;
pub(crate) mod switches;
pub(crate) mod version;

/// Everything that decides where traffic and writes go. A clone is cheap: it shares all large parts until one side changes them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    /// Which rules apply.
    version: ClusterVersion,
    /// Distinguishes a restored cluster from the cluster before the restore.
    incarnation: Incarnation,
    /// The cluster's clock.
    log_time: LogTime,
    /// The last applied entry.
    position: Position,
    /// The wall time of the last command. It is 0 unless a service has a window for maintenance or practice.
    wall: u64,
    holds: ClusterHolds,
    health: Health,
    outages: Shared<Outages>,
    services: Services,
    /// What remains of removed services.
    removed: Shared<BTreeMap<ServiceName, RemovedService>>,
    /// The administrative actions.
    audit: Shared<Audit>,
    /// Whose certificates are refused, the oldest revocation first.
    revocations: Shared<Vec<Revocation>>,
    sign_ins: Shared<SignIns>,
    /// Whether this only shows the state of a cluster that still has an earlier format. Its rules are not those of `apply`.
    is_provisional: bool,
    shortcuts: Shortcuts,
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

impl State {
    fn known_service(&self, name: &ServiceName) -> Result<&ServiceState, Refusal> {
        self.services
            .get(name)
            .ok_or_else(|| Refusal::NoService(name.clone()))
    }

    fn service_mut(&mut self, name: &ServiceName) -> Result<&mut ServiceState, Refusal> {
        self.services
            .get_mut(name)
            .ok_or_else(|| Refusal::NoService(name.clone()))
    }

    /// The services that are not concerned stay shared with the copies of the state, and readers need not look at them.
    fn update_each(
        &mut self,
        is_concerned: impl Fn(&ServiceState) -> bool,
        change: impl Fn(&mut ServiceState),
    ) {
        let concerned = self
            .services
            .iter()
            .filter(|(_, service)| is_concerned(service));
        let names: Vec<_> = concerned.map(|(name, _)| name.clone()).collect();
        for name in &names {
            if let Some(service) = self.services.get_mut(name) {
                change(service);
            }
        }
    }

    fn file_index(&self) -> Cow<'_, FileIndex> {
        self.shortcuts
            .files(self.services.values().map(ServiceState::config))
    }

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
        &self.health.voters
    }

    pub fn freeze(&self) -> Option<&Freeze> {
        self.holds.freeze.as_ref()
    }

    pub fn drains(&self) -> &BTreeMap<RegionName, Drain> {
        &self.holds.drains
    }

    pub fn server_drains(&self) -> &BTreeMap<IpAddr, Drain> {
        &self.holds.server_drains
    }

    pub fn services(&self) -> &Services {
        &self.services
    }

    pub fn observations(&self) -> &BTreeMap<NodeId, NodeObservations> {
        &self.health.observations
    }

    pub fn catalogue_at(&self) -> u64 {
        self.health.catalogue_at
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

    pub fn sign_ins(&self) -> &SignIns {
        &self.sign_ins
    }

    pub fn endpoints(&self) -> &SharedMap<EndpointId, EndpointState> {
        &self.health.endpoints
    }

    pub fn outages(&self) -> &Outages {
        &self.outages
    }

    pub fn is_provisional(&self) -> bool {
        self.is_provisional
    }
}

/// The parts of the rules. Each sees only what it needs.
impl State {
    pub fn electorate(&self) -> Electorate<'_> {
        self.health.electorate(self.log_time, self.position.term)
    }

    pub fn health<'a>(&'a self, service: &'a ServiceState) -> ServiceHealth<'a> {
        self.electorate().health_of(service)
    }

    pub fn placer<'a>(&'a self, service: &'a ServiceState) -> Placer<'a> {
        Placer {
            service,
            health: self.health(service),
            holds: &self.holds,
            version: self.version.number,
            now: self.log_time,
        }
    }

    pub fn gates<'a>(&self, service: &'a ServiceState) -> Gates<'a> {
        Gates {
            service,
            version: self.version.number,
            now: self.log_time,
            term: self.position.term,
            default_table_lag: self.default_table_lag(service),
        }
    }

    pub fn checks<'a>(&'a self, service: &'a ServiceState) -> Checks<'a> {
        let placer = self.placer(service);
        Checks {
            service,
            health: placer.health,
            placer,
            gates: self.gates(service),
            holds: &self.holds,
            version: self.version.number,
            now: self.log_time,
            wall: self.wall,
        }
    }

    pub fn moves<'a>(&'a self, service: &'a ServiceState) -> Moves<'a> {
        Moves::new(self.checks(service))
    }

    pub fn sequencer<'a>(&'a self, service: &'a ServiceState) -> Sequencer<'a> {
        Sequencer::new(self.checks(service))
    }

    pub fn rollouts<'a>(&'a self, service: &'a ServiceState) -> Rollouts<'a> {
        Rollouts::new(self.checks(service))
    }

    pub fn planner<'a>(&'a self, service: &'a ServiceState) -> Planner<'a> {
        Planner::new(self.checks(service))
    }

    pub fn handover(&self) -> Handover<'_> {
        Handover {
            electorate: self.electorate(),
            services: &self.services,
            audit: &self.audit,
            is_provisional: self.is_provisional,
        }
    }
}
