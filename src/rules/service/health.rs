//! The verdicts on the regions and servers of a service.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use crate::decision::placement::NO_ADDRESSES;
use crate::decision::target::TargetName;
use crate::model::names::{LogTime, RegionName};
use crate::model::service::Region;
use crate::reports::opinion::Opinion;
use crate::reports::verdict::{CurrentVerdict, Verdict};
use crate::service::state::ServiceState;

/// How long after the probes' own time a verdict may come: reports are late, and leaders change.
const VERDICT_SLACK: Duration = Duration::from_secs(10);

impl ServiceState {
    /// The longest time from the first failure of a region to its verdict.
    pub fn detection_time(&self, region: &RegionName) -> Duration {
        let fall = self.config().policy.fall;
        let slowest = self
            .probes(region)
            .map(|(probe, _)| {
                probe
                    .interval
                    .saturating_mul(fall)
                    .saturating_add(probe.timeout)
            })
            .max();
        slowest.unwrap_or_default().saturating_add(VERDICT_SLACK)
    }

    /// The addresses of a region that the decision in effect leaves out.
    pub fn dropped_in(&self, region: &RegionName) -> &BTreeSet<IpAddr> {
        self.placement()
            .map_or(&NO_ADDRESSES, |it| it.dropped_in(region))
    }

    /// The verdict on each address that can fail alone.
    pub fn address_verdicts(
        &self,
        region: &RegionName,
    ) -> impl Iterator<Item = (IpAddr, &CurrentVerdict)> + use<'_> {
        let each = self
            .health
            .servers()
            .get(region)
            .into_iter()
            .flat_map(|it| &it.each);
        each.map(|(address, current)| (*address, current))
    }

    pub fn address_verdict(&self, region: &RegionName, address: IpAddr) -> Option<&CurrentVerdict> {
        self.health.servers().get(region)?.each.get(&address)
    }

    pub(crate) fn addresses_not_up(&self, region: &RegionName) -> BTreeSet<IpAddr> {
        let lacking = self
            .address_verdicts(region)
            .filter(|(_, it)| it.verdict != Verdict::Up);
        lacking.map(|(address, _)| address).collect()
    }

    /// The drained servers without traffic. People stop them, so they count neither for their region nor against it.
    pub fn absent_servers(&self) -> BTreeSet<IpAddr> {
        let serves = |address: IpAddr, region: &Region| {
            region.has_address(address)
                && self.has_traffic(&region.name)
                && !self.dropped_in(&region.name).contains(&address)
        };
        let drained = self.drained_servers().iter().copied();
        drained
            .filter(|it| {
                !self
                    .config()
                    .regions
                    .iter()
                    .any(|region| serves(*it, region))
            })
            .collect()
    }

    /// A node's opinion on a region as users get it, from one opinion for each probe.
    pub fn opinion_on(&self, region: &Region, probes: impl Iterator<Item = Opinion>) -> Opinion {
        let excused = self
            .placement()
            .map_or(&NO_ADDRESSES, |it| it.excused_in(&region.name));
        region.opinion_apart_from(probes, excused, &self.absent_servers())
    }

    /// Whether the region is not up, although one of its addresses and all its other probes are.
    pub fn is_partly_up(&self, region: &RegionName) -> bool {
        self.health
            .servers()
            .get(region)
            .is_some_and(|it| it.any.verdict == Verdict::Up)
            && self.verdict(region) != Verdict::Up
            && self
                .address_verdicts(region)
                .any(|(_, it)| it.verdict == Verdict::Up)
    }

    /// Since when some address of the region could serve.
    pub(crate) fn partly_up_since(&self, region: &RegionName) -> Option<LogTime> {
        self.health.servers().get(region)?.any.up_since()
    }

    /// Whether the region is down, and none of its addresses could serve.
    pub fn is_wholly_down(&self, region: &RegionName) -> bool {
        self.verdict(region) == Verdict::Down
            && self
                .health
                .servers()
                .get(region)
                .is_none_or(|it| it.any.verdict == Verdict::Down)
    }

    /// Whether single addresses leave and return while the region is active. One that took over in part does so until it is whole.
    pub(crate) fn drops_addresses(&self, region: &Region) -> bool {
        region.min_up.is_some() || !self.dropped_in(&region.name).is_empty()
    }

    /// How many of a region's probes may fail while it is up.
    pub fn spare_probes(&self, region: &RegionName) -> usize {
        self.config().region(region).map_or(0, Region::spare_probes)
    }

    /// Whether the verdict on a region or a server changed at this time.
    pub(crate) fn has_verdict_of(&self, at: LogTime) -> bool {
        let servers = self
            .health
            .servers()
            .values()
            .flat_map(|region| region.each.values());
        self.verdicts()
            .values()
            .chain(servers)
            .any(|current| current.since == at)
    }

    pub fn has_dead_region(&self) -> bool {
        let mut regions = self.config().regions.iter();
        regions.any(|region| !self.is_live(&region.name))
    }

    /// Whether a switch is open while a region is dead, so that users may be waiting.
    pub fn is_leaving_outage(&self) -> bool {
        self.open().is_some() && self.has_dead_region()
    }

    /// The first server of the decision whose last verdict was "down", and that nobody has taken out of the records.
    pub fn dead_server_with_traffic(&self) -> Option<(&RegionName, IpAddr)> {
        self.placement()?.regions().find_map(|region| {
            let mut servers = self.address_verdicts(region);
            let (address, _) = servers.find(|(address, it)| {
                it.down_since().is_some()
                    && !self.dropped_in(region).contains(address)
                    && !self.delivery.lacks(&TargetName::server(region, *address))
            })?;
            Some((region, address))
        })
    }
}
