//! The state of one service: its file, its verdicts, its decision, and the delivery of that.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::pending::Writer;
use crate::decision::placement::{Placement, Share};
use crate::decision::procedure::Procedure;
use crate::decision::rollout::Rollout;
use crate::decision::switch::{Intent, Switch};
use crate::decision::target::TargetName;
use crate::delivery::records::Delivery;
use crate::delivery::values::PreviousValues;
use crate::log::holds::Freeze;
use crate::log::refusal::Refusal;
use crate::model::names::{EndpointId, Epoch, LogTime, RegionName};
use crate::model::seal::Hash;
use crate::model::service::{Probe, Service};
use crate::model::shared::Shared;
use crate::model::shared_map::SharedMap;
use crate::reports::replication::LoggedSample;
use crate::reports::verdict::{CurrentVerdict, Verdict};
use crate::service::parts::decisions::Decisions;
use crate::service::parts::ended::EndedSwitches;
use crate::service::parts::falls::Falls;
use crate::service::parts::file::AppliedFile;
use crate::service::parts::history::History;
use crate::service::parts::holds::Holds;
use crate::service::parts::leases::Leases;
use crate::service::parts::plans::Plans;
use crate::service::parts::readings::Readings;
use crate::service::parts::steady::RecentSwitches;
use crate::service::parts::verdicts::Verdicts;
use crate::writer::lease::JobLease;
use crate::writer::roster::Roster;

/// A service and its switches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceState {
    pub(crate) file: AppliedFile,
    pub(crate) holds: Holds,
    pub(crate) plans: Plans,

    pub(crate) health: Verdicts,
    pub(crate) falls: Falls,
    pub(crate) readings: Readings,

    /// Where traffic should be.
    pub(crate) decisions: Decisions,
    pub(crate) recent: RecentSwitches,
    pub(crate) past: Shared<History>,

    /// Where it is.
    pub(crate) delivery: Delivery,
    pub(crate) values: Shared<PreviousValues>,

    pub(crate) leases: Leases,
    pub(crate) roster: Roster,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The fields, for readers.
impl ServiceState {
    pub fn config(&self) -> &Service {
        self.file.config()
    }

    /// The same pointer until another file is applied, or a snapshot is installed.
    pub fn shared_config(&self) -> Arc<Service> {
        self.file.shared_config()
    }

    pub fn source(&self) -> &str {
        self.file.source()
    }

    pub fn revision(&self) -> u64 {
        self.file.revision()
    }

    pub fn endpoints(&self) -> &[Vec<EndpointId>] {
        self.file.endpoints()
    }

    pub fn epoch(&self) -> Epoch {
        self.decisions.epoch()
    }

    pub fn placement(&self) -> Option<&Placement> {
        self.decisions.placement()
    }

    pub fn delivery(&self) -> &Delivery {
        &self.delivery
    }

    pub fn lease(&self) -> Option<&JobLease> {
        self.leases.jobs()
    }

    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    pub fn open(&self) -> Option<&Switch> {
        self.decisions.open()
    }

    pub fn rollout(&self) -> Option<&Rollout> {
        self.plans.rollout()
    }

    pub fn is_unconfirmed(&self) -> bool {
        self.holds.is_unconfirmed()
    }

    /// The freeze of a person or of Quorate, or else that of the deploy which may last longest.
    pub fn frozen(&self) -> Option<&Freeze> {
        self.lone_freeze()
            .or_else(|| Some(&self.longest_deploy()?.freeze))
    }

    /// The freeze that belongs to no deploy.
    pub fn lone_freeze(&self) -> Option<&Freeze> {
        self.holds.frozen()
    }

    pub fn recent(&self) -> &RecentSwitches {
        &self.recent
    }

    pub fn verdicts(&self) -> &BTreeMap<RegionName, CurrentVerdict> {
        self.health.regions()
    }

    pub fn history(&self) -> &EndedSwitches {
        self.past.switches()
    }

    pub fn anchor(&self) -> Option<&Hash> {
        self.past.anchor()
    }

    pub fn files(&self) -> &SharedMap<Hash, Arc<str>> {
        self.past.files()
    }

    pub fn replication_samples(&self) -> &BTreeMap<RegionName, LoggedSample> {
        self.readings.tables()
    }

    /// A service without a decision. It continues the epochs and hashes of an earlier one of its name.
    pub(crate) fn new(
        config: &Service,
        source: &str,
        revision: u64,
        epoch: Epoch,
        anchor: Option<Hash>,
    ) -> Self {
        Self {
            file: AppliedFile::new(config, source, revision),
            holds: Holds::default(),
            plans: Plans::default(),
            health: Verdicts::default(),
            falls: Falls::default(),
            readings: Readings::default(),
            decisions: Decisions::after(epoch),
            recent: RecentSwitches::default(),
            past: History::after(anchor).into(),
            delivery: Delivery::default(),
            values: Shared::default(),
            leases: Leases::default(),
            roster: Roster::default(),
        }
    }

    /// Whether nothing may be written for this service now.
    pub fn is_only_observed(&self) -> bool {
        self.config().observe_only || self.is_unconfirmed()
    }

    /// Lets the leader read the records, and follow what they answer, before anything else. It does so with a new service too.
    ///
    /// The lease stays where it is until then: the records will most likely answer the same region.
    pub(crate) fn adopt_again(&mut self) {
        self.decisions.forget_placement();
        self.delivery = Delivery::default();
        self.plans.end_practice();
        self.plans.end_rollout(self.epoch());
        self.recent = RecentSwitches::default();
        self.falls = Falls::default();
    }

    /// The primary of the decision in effect.
    pub fn primary(&self) -> Option<&RegionName> {
        self.placement().map(|placement| &placement.primary)
    }

    /// The primary, then the regions that are active beside it.
    pub fn active_regions(&self) -> impl Iterator<Item = &RegionName> {
        self.placement().into_iter().flat_map(Placement::active)
    }

    /// The primary, unless other regions may be active beside it.
    pub fn only_active(&self) -> Option<&RegionName> {
        self.primary().filter(|_| !self.config().is_active_active())
    }

    pub fn is_active(&self, region: &RegionName) -> bool {
        self.active_regions().any(|active| active == region)
    }

    /// The first active region whose last verdict was "down".
    pub fn dead_active_region(&self) -> Option<&RegionName> {
        self.active_regions().find(|active| !self.is_live(active))
    }

    pub fn is_drained(&self, region: &RegionName) -> bool {
        self.holds.drained_regions().contains(region)
    }

    pub fn drained_servers(&self) -> &BTreeSet<IpAddr> {
        self.holds.drained_servers()
    }

    pub fn is_server_drained(&self, address: IpAddr) -> bool {
        self.drained_servers().contains(&address)
    }

    /// Where a service begins whose traffic is nowhere yet: the first region that is not drained.
    pub(crate) fn first_region(&self) -> Option<&RegionName> {
        let names = self.config().regions.iter().map(|region| &region.name);
        names.min_by_key(|name| self.is_drained(name))
    }

    /// The part of the traffic that the decision in effect gives to another region.
    pub fn share(&self) -> Option<&Share> {
        self.placement()?.share.as_ref()
    }

    /// The active region, once its switch is over.
    pub fn serving(&self) -> Option<&RegionName> {
        if self.open().is_some() || self.pending().is_some() {
            None
        } else {
            self.primary()
        }
    }

    /// Why the service cannot switch to its own target.
    pub fn refuse_target(&self, target: &RegionName) -> Refusal {
        match self.open() {
            Some(open) => Refusal::UnderWay {
                epoch: open.epoch,
                to: target.clone(),
            },
            None => Refusal::AlreadyActive(target.clone()),
        }
    }

    /// The verdict on a region.
    pub fn verdict(&self, region: &RegionName) -> Verdict {
        self.verdicts()
            .get(region)
            .map(|current| current.verdict)
            .unwrap_or_default()
    }

    /// Whether the service has the region, and its last verdict was not "down". An election changes nothing here.
    pub fn is_live(&self, region: &RegionName) -> bool {
        self.config().region(region).is_some() && self.down_since(region).is_none()
    }

    /// Since when the region is up, if a quorum reported it so last.
    pub fn up_since(&self, region: &RegionName) -> Option<LogTime> {
        self.verdicts().get(region)?.up_since()
    }

    /// Since when the region is down, if a quorum reported it so last.
    pub fn down_since(&self, region: &RegionName) -> Option<LogTime> {
        self.verdicts().get(region)?.down_since()
    }

    /// All known switches, the newest first. Not each of them [took effect](Switch::took_effect).
    pub fn switches(&self) -> impl Iterator<Item = &Switch> {
        let without_effect = self
            .pending()
            .into_iter()
            .chain(self.decisions.replaced().iter().rev());
        without_effect
            .chain(self.open())
            .chain(self.history().iter().rev())
    }

    /// Whether `region` comes before the target in the order of preference.
    pub fn prefers(&self, region: &RegionName) -> bool {
        let place = |name: &RegionName| {
            self.config()
                .regions
                .iter()
                .position(|region| region.name == *name)
        };
        match (place(region), self.primary().and_then(place)) {
            (Some(region), Some(target)) => region < target,
            _ => false,
        }
    }

    /// Since when traffic could be back in the preferred region, which is up. `None` if it is there, or if Quorate does not move it.
    pub fn away_since(&self) -> Option<LogTime> {
        let preferred = &self.config().regions.first()?.name;
        if self.placement().is_none()
            || self.is_active(preferred)
            || self.is_drained(preferred)
            || self.is_only_observed()
        {
            return None;
        }
        let since = self.up_since(preferred)?;
        Some(since.max(self.recent.last()))
    }

    /// For how long (in log time) an observation of this probe counts.
    pub fn ttl(&self, probe: &Probe) -> Duration {
        self.config().policy.ttl_of_opinions(probe)
    }

    /// The probes of a region with their endpoints.
    pub fn probes(&self, region: &RegionName) -> impl Iterator<Item = (&Probe, &EndpointId)> {
        let regions = self.config().regions.iter().zip(self.endpoints());
        let region = regions
            .into_iter()
            .find(|(candidate, _)| candidate.name == *region);
        region
            .into_iter()
            .flat_map(|(region, endpoints)| region.probes.iter().zip(endpoints))
    }

    /// The regions other than the target, by preference.
    pub fn others(&self) -> impl Iterator<Item = &RegionName> {
        let target = self.primary();
        self.config()
            .regions
            .iter()
            .map(|region| &region.name)
            .filter(move |region| Some(*region) != target)
    }

    /// The intent to switch to `to` under the next epoch.
    pub fn next_intent(&self, to: &RegionName, cause: Cause) -> Intent {
        Intent {
            service: self.config().name.clone(),
            epoch: self.newest_epoch().next(),
            to: to.clone(),
            cause,
            found: None,
        }
    }

    /// Whether the decision in effect gives it traffic.
    pub fn serves(&self, target: &TargetName) -> bool {
        self.placement().is_some_and(|it| target.is_in(it))
    }

    pub fn has_traffic(&self, region: &RegionName) -> bool {
        self.placement().is_some_and(|it| it.has(region))
    }

    /// The rollout that has not ended.
    pub fn running_rollout(&self) -> Option<&Rollout> {
        self.rollout().filter(|rollout| rollout.is_running())
    }

    /// The region that its file prefers.
    pub fn home(&self) -> Option<&RegionName> {
        self.config().regions.first().map(|region| &region.name)
    }

    /// The newest decision, until its steps let it take effect.
    pub fn pending(&self) -> Option<&Switch> {
        self.decisions.pending().map(|pending| &pending.switch)
    }

    /// The epoch of the newest decision, in effect or not.
    pub fn newest_epoch(&self) -> Epoch {
        self.pending().map_or(self.epoch(), |pending| pending.epoch)
    }

    /// The steps of the newest switch, while that is under way.
    pub fn procedure(&self) -> Option<&Procedure> {
        self.pending().or(self.open())?.procedure.as_deref()
    }

    /// The region with the newest data: the primary, or the one whose promotion has begun since.
    pub fn writer(&self) -> Option<&RegionName> {
        self.promoted().or(self.primary())
    }

    /// Whether the region must pass the gates.
    pub fn is_standby(&self, region: &RegionName) -> bool {
        self.promoted()
            .map_or_else(|| !self.is_active(region), |promoted| promoted != region)
    }

    /// Whether steps have ended the primary's lease.
    pub fn is_fenced(&self) -> bool {
        self.decisions
            .pending()
            .is_some_and(|pending| pending.writer != Writer::Untouched)
    }

    pub(super) fn promoted(&self) -> Option<&RegionName> {
        match &self.decisions.pending()?.writer {
            Writer::Promoted(region) => Some(region),
            Writer::Untouched | Writer::Fenced => None,
        }
    }
}
