//! The state of one service: its file, its verdicts, its decision, and the delivery of that.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::cause::Cause;
use crate::decision::lease::{JobLease, LongerLeases};
use crate::decision::placement::{Placement, Share};
use crate::decision::seal::Hash;
use crate::decision::steady::RecentSwitches;
use crate::decision::switch::{Intent, Switch};
use crate::delivery::records::Delivery;
use crate::delivery::values::EarlierValues;
use crate::health::gate::GateReading;
use crate::health::replication::LoggedSample;
use crate::health::verdict::{AddressVerdicts, CurrentVerdict, Verdict};
use crate::model::names::{ActionName, EndpointId, Epoch, LogTime, RegionName};
use crate::model::service::{Probe, Service};
use crate::placement::falls::Falls;
use crate::rollout::plan::{Excursion, Rollout};
use crate::state::command::Freeze;
use crate::state::refusal::Refusal;
use crate::steps::pending::Pending;
use crate::writer::roster::Roster;

/// A service and its switches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceState {
    /// The service as it was applied.
    #[serde(rename = "service")]
    pub(crate) config: Service,
    /// The text of its file.
    pub(crate) source: String,
    /// The index at which it was applied.
    pub(crate) revision: u64,
    /// The endpoints by region and probe.
    pub(crate) endpoints: Vec<Vec<EndpointId>>,

    /// The epoch of the newest decision that is not pending.
    pub(crate) epoch: Epoch,
    /// Where traffic should be, by the decision in effect; `None` until the records are adopted.
    pub(crate) placement: Option<Placement>,
    /// Where it is.
    pub(crate) delivery: Delivery,
    /// Where jobs may run.
    pub(crate) lease: Option<JobLease>,
    /// Where the database may write. `None`: the same, because no step has moved the writer yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) writer_lease: Option<JobLease>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) longer_leases: Option<LongerLeases>,
    /// When each region's watchdog was last logged.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) watchdogs: BTreeMap<RegionName, LogTime>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) roster: Roster,
    /// By gate and standby.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) gate_readings: BTreeMap<ActionName, BTreeMap<RegionName, GateReading>>,
    /// The newest switch, until it is observed or superseded.
    pub(crate) open: Option<Switch>,
    /// A still newer one, until its steps let it take effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pending: Option<Box<Pending>>,
    /// Those between the two, which never took effect. The oldest is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) replaced: Vec<Switch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rollout: Option<Rollout>,
    /// The last practice, until another decision follows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) excursion: Option<Excursion>,
    /// The cluster was restored, and nobody has confirmed since that it may write DNS. The lost cluster may be alive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unconfirmed: bool,
    /// The end of the window in which practice took place last, or was not wanted because the file was new.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) practised: u64,
    /// Why automatic switches of this service are stopped.
    pub(crate) frozen: Option<Freeze>,
    /// When it switched lately.
    pub(crate) recent: RecentSwitches,

    /// The verdict on each region.
    pub(crate) verdicts: BTreeMap<RegionName, CurrentVerdict>,
    /// Those within the regions whose addresses can fail alone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) addresses: BTreeMap<RegionName, AddressVerdicts>,
    /// Its regions among the cluster's drains.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) drained: BTreeSet<RegionName>,
    pub(crate) values: EarlierValues,

    /// Ended switches, the oldest first.
    pub(crate) history: VecDeque<Switch>,
    /// The hash of the last switch that was dropped from `history`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) anchor: Option<Hash>,
    /// The service files behind the switches, by SHA-256.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) files: BTreeMap<Hash, String>,
    /// The last measurement of each region's table.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) replication_samples: BTreeMap<RegionName, LoggedSample>,
    /// Its servers among the cluster's drains.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) drained_servers: BTreeSet<IpAddr>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) falls: Falls,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The fields, for readers.
impl ServiceState {
    pub fn config(&self) -> &Service {
        &self.config
    }

    pub fn source(&self) -> &str {
        &self.source
    }

    pub fn revision(&self) -> u64 {
        self.revision
    }

    pub fn endpoints(&self) -> &[Vec<EndpointId>] {
        &self.endpoints
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn placement(&self) -> Option<&Placement> {
        self.placement.as_ref()
    }

    pub fn delivery(&self) -> &Delivery {
        &self.delivery
    }

    pub fn lease(&self) -> Option<&JobLease> {
        self.lease.as_ref()
    }

    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    pub fn open(&self) -> Option<&Switch> {
        self.open.as_ref()
    }

    pub fn rollout(&self) -> Option<&Rollout> {
        self.rollout.as_ref()
    }

    pub fn is_unconfirmed(&self) -> bool {
        self.unconfirmed
    }

    pub fn frozen(&self) -> Option<&Freeze> {
        self.frozen.as_ref()
    }

    pub fn recent(&self) -> &RecentSwitches {
        &self.recent
    }

    pub fn verdicts(&self) -> &BTreeMap<RegionName, CurrentVerdict> {
        &self.verdicts
    }

    pub fn history(&self) -> &VecDeque<Switch> {
        &self.history
    }

    pub fn anchor(&self) -> Option<&Hash> {
        self.anchor.as_ref()
    }

    pub fn files(&self) -> &BTreeMap<Hash, String> {
        &self.files
    }

    pub fn replication_samples(&self) -> &BTreeMap<RegionName, LoggedSample> {
        &self.replication_samples
    }
}

impl ServiceState {
    /// A service without a decision. It continues the epochs and hashes of an earlier one of its name.
    pub(crate) fn new(
        config: &Service,
        source: &str,
        revision: u64,
        epoch: Epoch,
        anchor: Option<Hash>,
    ) -> Self {
        Self {
            config: config.clone(),
            source: source.to_owned(),
            revision,
            endpoints: vec![],
            epoch,
            placement: None,
            delivery: Delivery::default(),
            lease: None,
            writer_lease: None,
            longer_leases: None,
            watchdogs: BTreeMap::new(),
            roster: Roster::default(),
            gate_readings: BTreeMap::new(),
            open: None,
            pending: None,
            replaced: vec![],
            rollout: None,
            excursion: None,
            unconfirmed: false,
            practised: 0,
            frozen: None,
            recent: RecentSwitches::default(),
            verdicts: BTreeMap::new(),
            addresses: BTreeMap::new(),
            drained: BTreeSet::new(),
            values: EarlierValues::default(),
            history: VecDeque::new(),
            anchor,
            files: BTreeMap::new(),
            replication_samples: BTreeMap::new(),
            drained_servers: BTreeSet::new(),
            falls: Falls::default(),
        }
    }

    /// Whether nothing may be written for this service now.
    pub fn is_only_observed(&self) -> bool {
        self.config.observe_only || self.unconfirmed
    }

    /// Lets the leader read the records, and follow what they answer, before anything else. It does so with a new service too.
    ///
    /// The lease stays where it is until then: the records will most likely answer the same region.
    pub(crate) fn adopt_again(&mut self) {
        self.placement = None;
        self.delivery = Delivery::default();
        self.excursion = None;
        self.end_rollout(self.epoch);
        self.recent = RecentSwitches::default();
        self.falls = Falls::default();
    }

    /// The active region: the primary of the decision in effect.
    pub fn target(&self) -> Option<&RegionName> {
        self.placement.as_ref().map(|placement| &placement.primary)
    }

    /// The primary, then the regions that are active beside it.
    pub fn active_regions(&self) -> impl Iterator<Item = &RegionName> {
        self.placement.iter().flat_map(Placement::active)
    }

    pub fn is_active(&self, region: &RegionName) -> bool {
        self.active_regions().any(|active| active == region)
    }

    /// The first active region whose last verdict was "down".
    pub fn dead_active_region(&self) -> Option<&RegionName> {
        self.active_regions().find(|active| !self.is_live(active))
    }

    pub fn is_drained(&self, region: &RegionName) -> bool {
        self.drained.contains(region)
    }

    pub fn drained_servers(&self) -> &BTreeSet<IpAddr> {
        &self.drained_servers
    }

    pub fn is_server_drained(&self, address: IpAddr) -> bool {
        self.drained_servers().contains(&address)
    }

    /// Where a service begins whose traffic is nowhere yet: the first region that is not drained.
    pub(crate) fn first_region(&self) -> Option<&RegionName> {
        let names = self.config.regions.iter().map(|region| &region.name);
        names.min_by_key(|name| self.is_drained(name))
    }

    /// The part of the traffic that the decision in effect gives to another region.
    pub fn share(&self) -> Option<&Share> {
        self.placement.as_ref()?.share.as_ref()
    }

    /// The active region, once its switch is over.
    pub fn serving(&self) -> Option<&RegionName> {
        if self.open.is_some() || self.pending.is_some() {
            None
        } else {
            self.target()
        }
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

    /// Whether the service has the region, and its last verdict was not "down". An election changes nothing here.
    pub fn is_live(&self, region: &RegionName) -> bool {
        self.config.region(region).is_some() && self.down_since(region).is_none()
    }

    /// Since when the region is up, if a quorum reported it so last.
    pub fn up_since(&self, region: &RegionName) -> Option<LogTime> {
        self.verdicts.get(region)?.up_since()
    }

    /// Since when the region is down, if a quorum reported it so last.
    pub fn down_since(&self, region: &RegionName) -> Option<LogTime> {
        self.verdicts.get(region)?.down_since()
    }

    /// All known switches, the newest first. Not each of them [took effect](Switch::took_effect).
    pub fn switches(&self) -> impl Iterator<Item = &Switch> {
        let without_effect = self.pending().into_iter().chain(self.replaced.iter().rev());
        without_effect
            .chain(&self.open)
            .chain(self.history.iter().rev())
    }

    /// Whether `region` comes before the target in the order of preference.
    pub fn prefers(&self, region: &RegionName) -> bool {
        let place = |name: &RegionName| {
            self.config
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
        let preferred = &self.config.regions.first()?.name;
        if self.placement.is_none()
            || self.is_active(preferred)
            || self.is_drained(preferred)
            || self.is_only_observed()
        {
            return None;
        }
        let since = self.up_since(preferred)?;
        Some(since.max(self.recent.last))
    }

    /// For how long (in log time) an observation of this probe counts.
    pub fn ttl(&self, probe: &Probe) -> Duration {
        self.config.policy.ttl_of_opinions(probe)
    }

    /// The probes of a region with their endpoints.
    pub(crate) fn probes(
        &self,
        region: &RegionName,
    ) -> impl Iterator<Item = (&Probe, &EndpointId)> {
        let regions = self.config.regions.iter().zip(&self.endpoints);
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
        self.config
            .regions
            .iter()
            .map(|region| &region.name)
            .filter(move |region| Some(*region) != target)
    }

    /// The intent to switch to `to` under the next epoch.
    pub(crate) fn next_intent(&self, to: &RegionName, cause: Cause) -> Intent {
        Intent {
            service: self.config.name.clone(),
            epoch: self.newest_epoch().next(),
            to: to.clone(),
            cause,
            found: None,
        }
    }
}
