//! The replicated state: what every node computes from the same log, and the questions that it answers.
//!
//! [`State::apply`] is the only way to change it. The files of this folder build on the types here:
//!
//! | file | what it adds |
//! |---|---|
//! | `apply` | one committed command after the other, and the steps of a switch |
//! | `endpoints` | which probes there are, and which of them have proved themselves |
//! | `services`, `effect` | service files: applied, changed, removed, and what that changes in DNS |
//! | `verdicts` | opinions of sites, and the verdicts that follow |
//! | `rules`, `gates` | whether a switch is allowed |
//! | `protection` | why traffic would not move in an outage |
//! | `due`, `outside` | what the leader should propose, also after a change outside Quorate |
//! | `rollouts` | the steps of a rollout, and the way back |
//! | `practice` | a real failover and the way back, every week |
//! | `handover` | which node should lead if the leader cannot write |
//! | `history` | ended switches and their chain of hashes |
//! | `restore` | how a cluster restarts from a backup or from a surviving node |
//! | `evidence`, `forecast`, `explain` | why a switch came, or does not come |
//! | `excerpt` | a copy with one service, for previews and drills |
//! | `news` | what people should know |

mod apply;
pub(crate) mod audit;
pub(crate) mod command;
mod effect;
mod excerpt;
mod handover;
pub(crate) mod refusal;
mod restore;
pub(crate) mod revocation;
mod services;
pub(crate) mod version;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::state::audit::{Audit};
use crate::state::command::{Freeze, Position, Refusal};
use crate::model::names::{EndpointId, Epoch, Incarnation, LogTime, NodeId, RegionName, ServiceName, Site};
use crate::status::notice::{Notices};
use crate::health::opinion::{NodeObservations};
use crate::model::record::{Record, RecordValue, RrSet};
use crate::health::replication::{LoggedSample};
use crate::state::revocation::{Revocation};
use crate::rollout::plan::{Rollout, Share};
use crate::decision::seal::{Hash};
use crate::decision::sentence::{Sentence};
use crate::model::service::{Probe, Region, Service};
use crate::decision::steady::{RecentSwitches};
use crate::decision::switch::{Cause, Intent, Switch};
use crate::health::verdict::{CurrentVerdict, Decided, Verdict};
use crate::state::version::{ClusterVersion};

/// How many ended switches of a service are kept with their evidence.
pub const HISTORY: usize = 32;

/// Everything that the cluster agreed on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Which rules apply.
    #[serde(default, skip_serializing_if = "is_default")]
    pub version: ClusterVersion,
    /// Distinguishes a restored cluster from the cluster before the restore.
    #[serde(default, skip_serializing_if = "is_default")]
    pub incarnation: Incarnation,
    /// The cluster's clock.
    pub log_time: LogTime,
    /// The last applied entry.
    pub position: Position,
    /// The voting members and their sites: the electorate.
    pub voters: BTreeMap<NodeId, Site>,
    /// Why automatic switches of all services are stopped.
    pub freeze: Option<Freeze>,
    pub services: BTreeMap<ServiceName, ServiceState>,
    /// What each voter reported.
    pub observations: BTreeMap<NodeId, NodeObservations>,
    /// The index at which the catalogue of endpoints changed last.
    pub catalogue_at: u64,
    /// Everything that the nodes probe.
    pub(crate) endpoints: BTreeMap<EndpointId, EndpointState>,
    pub(crate) next_endpoint: u32,
    /// What remains of removed services.
    pub(crate) removed: BTreeMap<ServiceName, RemovedService>,
    /// The wall time of the last command. It is 0 unless a service has a window for maintenance or practice.
    #[serde(default, skip_serializing_if = "is_default")]
    pub wall: u64,
    /// The administrative actions.
    #[serde(default, skip_serializing_if = "Audit::is_empty")]
    pub audit: Audit,
    /// Whose certificates are refused, the oldest revocation first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revocations: Vec<Revocation>,
    /// What the cluster tells people, and which channels have taken it.
    #[serde(default, skip_serializing_if = "Notices::is_empty")]
    pub notices: Notices,
    /// Whether this only shows the state of a cluster that still has an earlier format. Its rules are not those of `apply`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_provisional: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A probe, and from where it has passed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndpointState {
    pub(crate) service: ServiceName,
    pub(crate) region: RegionName,
    pub(crate) probe: Probe,
    /// The sites whose failures do not count yet.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) unproven: BTreeSet<Site>,
    /// The endpoint that decides until this one is proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replaces: Option<EndpointId>,
}

/// What a removed service leaves behind, so that a new one of the same name continues its epochs (invariant 1) and its hashes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RemovedService {
    epoch: Epoch,
    head: Option<Hash>,
}

/// A service and its switches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceState {
    /// The service as it was applied.
    pub service: Service,
    /// The text of its file.
    pub source: String,
    /// The index at which it was applied.
    pub revision: u64,
    /// The endpoints by region and probe.
    pub endpoints: Vec<Vec<EndpointId>>,
    /// The epoch of the last authorised switch.
    pub epoch: Epoch,
    /// The region that the record answers, as last observed; `None` until adopted.
    pub active: Option<RegionName>,
    /// The region that gets a part of the traffic beside the active one, as last observed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
    /// The switch that is neither observed nor superseded.
    pub open: Option<Switch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// The cluster was restored, and nobody has confirmed since that it may write DNS. The lost cluster may be alive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unconfirmed: bool,
    /// The end of the window in which practice took place last, or was not wanted because the file was new.
    #[serde(default, skip_serializing_if = "is_default")]
    pub practised: u64,
    /// Why automatic switches of this service are stopped.
    pub frozen: Option<Freeze>,
    /// When it switched lately.
    pub recent: RecentSwitches,
    /// The verdict on each region.
    pub verdicts: BTreeMap<RegionName, CurrentVerdict>,
    /// The values that the cluster wrote last, or may have written since.
    pub written: Vec<(Record, RrSet)>,
    /// Why the open switch or the adoption does not finish.
    pub stalled: Option<Sentence>,
    /// What the provider answers after a change outside Quorate.
    pub drift: Option<String>,
    /// Whether a record has values of no region. Only a person may overwrite them.
    #[serde(default)]
    pub has_foreign_values: bool,
    /// Ended switches, the oldest first.
    pub history: VecDeque<Switch>,
    /// The hash of the last switch that was dropped from `history`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor: Option<Hash>,
    /// The service files behind the switches, by SHA-256.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<Hash, String>,
    /// The last measurement of each region's table.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replication_samples: BTreeMap<RegionName, LoggedSample>,
}

impl ServiceState {
    /// Whether nothing may be written for this service now.
    pub fn is_only_observed(&self) -> bool {
        self.service.observe_only || self.unconfirmed
    }

    /// Lets the leader read the records, and follow what they answer, before anything else. It does so with a new service too.
    pub(crate) fn adopt_again(&mut self) {
        (self.active, self.share) = (None, None);
        self.end_rollout();
        self.recent = RecentSwitches::default();
    }

    /// The region that the record answers, or will answer once the open switch is through.
    pub fn target(&self) -> Option<&RegionName> {
        self.open
            .as_ref()
            .map(|open| &open.to)
            .or(self.active.as_ref())
    }

    /// The region that an abort of the rollout or of the open switch leads back to.
    ///
    /// # Errors
    /// [`Refusal::NothingToAbort`], and [`Refusal::NothingToGoBackTo`] for an adoption, a revision and an abort.
    pub fn abort_target(&self) -> Result<&RegionName, Refusal> {
        if let Some(rollout) = self.running_rollout() {
            return Ok(&rollout.from);
        }
        let open = self
            .open
            .as_ref()
            .ok_or(Refusal::NothingToAbort(self.epoch))?;
        self.active
            .as_ref()
            .filter(|active| **active != open.to)
            .ok_or(Refusal::NothingToGoBackTo(open.epoch))
    }

    /// Why the service cannot switch to its own target.
    pub fn refuse_target(&self, target: &RegionName) -> Refusal {
        match &self.open {
            Some(open) => Refusal::UnderWay {
                epoch: open.epoch,
                to: target.clone(),
            },
            None => Refusal::AlreadyActive(target.clone()),
        }
    }

    /// The verdict on a region.
    pub fn verdict(&self, region: &RegionName) -> Verdict {
        self.verdicts
            .get(region)
            .map(|current| current.verdict)
            .unwrap_or_default()
    }

    /// Since when the region is up, if a quorum reported it so last.
    pub fn up_since(&self, region: &RegionName) -> Option<LogTime> {
        self.decided(region)
            .filter(|decided| decided.is_up)
            .map(|decided| decided.since)
    }

    /// Since when the region is down, if a quorum reported it so last.
    pub fn down_since(&self, region: &RegionName) -> Option<LogTime> {
        self.verdicts.get(region)?.down_since()
    }

    fn decided(&self, region: &RegionName) -> Option<Decided> {
        self.verdicts.get(region)?.decided
    }

    /// What each record answers while `region` is active.
    pub fn answers(&self, region: &RegionName) -> Vec<(Record, RrSet)> {
        let Some(region) = self.service.region(region) else {
            return vec![];
        };
        let answer = |record: &Record| Some((record.clone(), self.service.rrset(record, region)?));
        self.service.records.iter().filter_map(answer).collect()
    }

    /// As [`Self::answers`], when another region has a share of the traffic.
    pub fn divided_answers(
        &self,
        region: &RegionName,
        share: Option<&Share>,
    ) -> Vec<(Record, RrSet)> {
        let Some(share) = share else {
            return self.answers(region);
        };
        let others = self
            .answers(&share.region)
            .into_iter()
            .map(|(_, rrset)| rrset.values);
        let both = self.answers(region).into_iter().zip(others);
        both.map(|((record, rrset), others)| (record, rrset.divided(share.percent, others)))
            .collect()
    }

    /// The region beside the target that gets a part of the traffic, or will get it once the open switch is through.
    pub fn share(&self) -> Option<&Share> {
        self.open
            .as_ref()
            .map_or(self.share.as_ref(), |open| open.share.as_ref())
    }

    /// Whether the record has the values of one region, or those that the cluster wrote last, or divides its traffic between regions.
    /// Quorate may replace such values.
    pub fn is_ours(&self, record: &Record, current: &RrSet) -> bool {
        let is_divided = current.parts().iter().any(|part| part.percent < 100);
        self.known_values(record)
            .any(|values| *values == current.values)
            || is_divided && self.is_partial_switch(record, current)
    }

    /// The epoch that the records carried last, as far as the providers answered.
    pub fn written_epoch(&self) -> Option<Epoch> {
        self.switches()
            .find(|switch| switch.written.is_some())
            .map(|switch| switch.epoch)
    }

    /// The region whose values these are.
    pub fn answering_region(&self, record: &Record, current: &RrSet) -> Option<&RegionName> {
        let has_values =
            |region: &&Region| region.values.get(&record.rtype) == Some(&current.values);
        self.service
            .regions
            .iter()
            .find(has_values)
            .map(|region| &region.name)
    }

    /// Whether the record has only known values, perhaps of several regions as after an interrupted switch. A single share below 100% fails.
    pub fn is_partial_switch(&self, record: &Record, current: &RrSet) -> bool {
        let (parts, known) = (
            current.parts(),
            self.known_values(record).flatten().collect::<BTreeSet<_>>(),
        );
        let is_all_traffic = parts.len() > 1 || parts.iter().all(|part| part.percent == 100);
        is_all_traffic
            && parts
                .iter()
                .flat_map(|part| &part.values)
                .all(|value| known.contains(value))
    }

    fn known_values(&self, record: &Record) -> impl Iterator<Item = &BTreeSet<RecordValue>> {
        let written = self
            .written
            .iter()
            .filter(|(written, _)| written.is_same(record))
            .map(|(_, rrset)| &rrset.values);
        written.chain(
            self.service
                .regions
                .iter()
                .filter_map(|region| region.values.get(&record.rtype)),
        )
    }

    /// The open switch and the ended ones, the newest first.
    pub fn switches(&self) -> impl Iterator<Item = &Switch> {
        self.open.iter().chain(self.history.iter().rev())
    }

    /// Whether `region` comes before the target in the order of preference.
    pub fn prefers(&self, region: &RegionName) -> bool {
        let place = |name: &RegionName| {
            self.service
                .regions
                .iter()
                .position(|region| region.name == *name)
        };
        match (place(region), self.target().and_then(place)) {
            (Some(region), Some(target)) => region < target,
            _ => false,
        }
    }

    /// Since when traffic could be back in the preferred region, which is up. `None` if it is there, or if Quorate does not move it.
    pub fn away_since(&self) -> Option<LogTime> {
        let preferred = &self.service.regions.first()?.name;
        let is_away = self
            .active
            .as_ref()
            .is_some_and(|active| active != preferred);
        let since = self
            .up_since(preferred)
            .filter(|_| is_away && !self.is_only_observed())?;
        Some(since.max(self.recent.last))
    }

    /// For how long (in log time) an observation of this probe counts.
    pub fn ttl(&self, probe: &Probe) -> Duration {
        self.service.policy.opinion_ttl.unwrap_or(
            probe
                .interval
                .saturating_mul(3)
                .saturating_add(probe.timeout),
        )
    }

    /// The probes of a region with their endpoints.
    pub(crate) fn probes(&self, region: &RegionName) -> impl Iterator<Item = (&Probe, &EndpointId)> {
        let regions = self.service.regions.iter().zip(&self.endpoints);
        let region = regions
            .into_iter()
            .find(|(candidate, _)| candidate.name == *region);
        region
            .into_iter()
            .flat_map(|(region, endpoints)| region.probes.iter().zip(endpoints))
    }

    /// The regions other than the target, by preference.
    pub(crate) fn others(&self) -> impl Iterator<Item = &RegionName> {
        let target = self.target();
        self.service
            .regions
            .iter()
            .map(|region| &region.name)
            .filter(move |region| Some(*region) != target)
    }

    /// The intent to switch to `to` under the next epoch.
    pub(crate) fn next_intent(&self, to: &RegionName, cause: Cause) -> Intent {
        Intent {
            service: self.service.name.clone(),
            epoch: self.epoch.next(),
            to: to.clone(),
            cause,
        }
    }
}
