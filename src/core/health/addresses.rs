//! One dead server is not a dead region: opinions and verdicts where probes test single addresses.
//!
//! The verdict on a region is about what users get there. So a dead address that the records leave out does not count, and neither does one
//! that `min_up` lets them leave out.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::decision::placement::NO_ADDRESSES;
use crate::health::opinion::{LoggedRun, Opinion};
use crate::health::verdict::{AddressVerdicts, CurrentVerdict, Tally, Verdict};
use crate::model::names::{LogTime, RegionName};
use crate::model::record::RecordValue;
use crate::model::service::Region;
use crate::state::{ServiceState, State};

/// A node's opinions on the probes of a region, by what those test.
struct Parts {
    addresses: BTreeMap<IpAddr, Opinion>,
    /// The probes that are about the region as a whole, together. Up if there are none.
    rest: Opinion,
}

impl Parts {
    fn of(region: &Region, probes: impl Iterator<Item = Opinion>) -> Self {
        let mut parts = Self {
            addresses: BTreeMap::new(),
            rest: Opinion::Up,
        };
        for (probe, opinion) in region.probes.iter().zip(probes) {
            let part = match region.address_of(probe) {
                Some(address) => parts.addresses.entry(address).or_insert(Opinion::Up),
                None => &mut parts.rest,
            };
            *part = both(*part, opinion);
        }
        parts
    }

    /// Whether the region could serve from some address.
    fn any(self) -> Opinion {
        both(
            self.rest,
            at_least(1, self.addresses.into_values().collect()),
        )
    }

    /// Whether `least` addresses of each family are up, of those in the records and those that can return.
    fn enough(mut self, least: usize, dropped: &BTreeSet<IpAddr>) -> Opinion {
        self.addresses
            .retain(|address, opinion| *opinion == Opinion::Up || !dropped.contains(address));
        let family = |is_such: fn(&IpAddr) -> bool| {
            let own = self
                .addresses
                .iter()
                .filter(|(address, _)| is_such(address));
            at_least(least, own.map(|(_, opinion)| *opinion).collect())
        };
        both(
            self.rest,
            both(family(IpAddr::is_ipv4), family(IpAddr::is_ipv6)),
        )
    }
}

fn both(first: Opinion, second: Opinion) -> Opinion {
    Opinion::from_probes([first, second], 0)
}

/// Whether `least` are up, or all if there are fewer.
fn at_least(least: usize, opinions: Vec<Opinion>) -> Opinion {
    if opinions.is_empty() {
        return Opinion::Up;
    }
    let spare = opinions.len().saturating_sub(least);
    Opinion::from_probes(opinions, spare)
}

impl Region {
    /// A node's opinion on it, from one opinion for each probe, while the records leave out `dropped`.
    pub fn opinion(
        &self,
        mut probes: impl Iterator<Item = Opinion>,
        dropped: &BTreeSet<IpAddr>,
    ) -> Opinion {
        let listed = self.opinion_of_listed(probes.by_ref().take(self.listed_probes()), dropped);
        match self.database_probe() {
            Some(_) => both(listed, probes.next().unwrap_or_default()),
            None => listed,
        }
    }

    /// The same, as if the region did not have the servers in `absent`.
    pub fn opinion_apart_from(
        &self,
        probes: impl Iterator<Item = Opinion>,
        dropped: &BTreeSet<IpAddr>,
        absent: &BTreeSet<IpAddr>,
    ) -> Opinion {
        if absent.is_empty() {
            return self.opinion(probes, dropped);
        }
        let absent = self.spared(absent);
        let counted = self.probes.iter().zip(probes).map(|(probe, opinion)| {
            if self
                .address_of(probe)
                .is_some_and(|it| absent.contains(&it))
            {
                Opinion::Down
            } else {
                opinion
            }
        });
        self.opinion(counted, &self.spared(&(dropped | &absent)))
    }

    /// Whether its file lets it be up while some of its probes are down.
    pub fn has_spares(&self) -> bool {
        self.spare_probes() > 0 || self.min_up.is_some()
    }

    /// The addresses of its servers.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.values
            .values()
            .flatten()
            .filter_map(RecordValue::address)
    }

    /// Those that a probe tests.
    pub fn probed_addresses(&self) -> BTreeSet<IpAddr> {
        self.probes
            .iter()
            .filter_map(|probe| self.address_of(probe))
            .collect()
    }

    /// The servers that can stand in for each other. Each family has a record of its own, and a server without a probe stands in for
    /// none that has one: nobody would notice its death.
    pub(crate) fn servers_by_family(&self) -> [Vec<IpAddr>; 2] {
        let probed = self.probed_addresses();
        [IpAddr::is_ipv4, IpAddr::is_ipv6].map(|family| {
            let counts = |address: &IpAddr| probed.contains(address) || !probed.iter().any(family);
            self.addresses().filter(family).filter(counts).collect()
        })
    }

    /// How many of each family no drain and no wait may take away.
    pub(crate) fn least_servers(&self) -> usize {
        self.min_up.or(self.need).unwrap_or(1)
    }

    /// Those of `addresses` that it has. None of them, if it could not be probed or reached without them.
    pub(crate) fn spared(&self, addresses: &BTreeSet<IpAddr>) -> BTreeSet<IpAddr> {
        let probed = self.probed_addresses();
        let stays = |address: IpAddr| {
            !addresses.contains(&address) && (probed.is_empty() || probed.contains(&address))
        };
        let can_spare = self.addresses().any(stays);
        self.addresses()
            .filter(|it| can_spare && addresses.contains(it))
            .collect()
    }

    fn opinion_of_listed(
        &self,
        probes: impl Iterator<Item = Opinion>,
        dropped: &BTreeSet<IpAddr>,
    ) -> Opinion {
        if let Some(least) = self.min_up {
            return Parts::of(self, probes).enough(least, dropped);
        }
        if dropped.is_empty() {
            return Opinion::from_probes(probes, self.spare_probes());
        }
        let counted = self.probes.iter().zip(probes).filter(|(probe, opinion)| {
            *opinion == Opinion::Up
                || self
                    .address_of(probe)
                    .is_none_or(|it| !dropped.contains(&it))
        });
        at_least(
            self.need.unwrap_or(usize::MAX),
            counted.map(|(_, opinion)| opinion).collect(),
        )
    }
}

impl State {
    pub(crate) fn address_tally(
        &self,
        service: &ServiceState,
        region: &Region,
        address: IpAddr,
    ) -> Tally {
        self.address_tally_by(service, region, address, |run| run.opinion)
    }

    pub(crate) fn address_tally_by(
        &self,
        service: &ServiceState,
        region: &Region,
        address: IpAddr,
        opinion: impl Fn(&LoggedRun) -> Opinion,
    ) -> Tally {
        self.tally_parts(service, region, opinion, |parts| {
            parts.addresses.get(&address).copied().unwrap_or_default()
        })
    }

    fn tally_parts(
        &self,
        service: &ServiceState,
        region: &Region,
        opinion: impl Fn(&LoggedRun) -> Opinion,
        judge: impl Fn(Parts) -> Opinion,
    ) -> Tally {
        self.tally_nodes(service.config().policy.quorum, |node| {
            judge(Parts::of(
                region,
                self.probe_opinions(node, service, &region.name, &opinion),
            ))
        })
    }

    /// Counts the opinions on a region as if the records left out `dropped`.
    pub(crate) fn tally_without(
        &self,
        service: &ServiceState,
        region: &Region,
        dropped: &BTreeSet<IpAddr>,
        opinion: impl Fn(&LoggedRun) -> Opinion + Copy,
    ) -> Tally {
        self.tally_nodes(service.config().policy.quorum, |node| {
            region.opinion(
                self.probe_opinions(node, service, &region.name, opinion),
                dropped,
            )
        })
    }

    /// Counts every address of a service again.
    pub(crate) fn count_addresses(
        &self,
        service: &ServiceState,
    ) -> BTreeMap<RegionName, AddressVerdicts> {
        let after =
            |before, tally: Tally| CurrentVerdict::after(before, tally.verdict(), self.log_time);
        let mut verdicts = BTreeMap::new();
        for region in &service.config().regions {
            let before = service.health.servers().get(&region.name);
            let mut each = BTreeMap::new();
            for address in region.tested_addresses() {
                let tally = self.address_tally(service, region, address);
                each.insert(
                    address,
                    after(before.and_then(|it| it.each.get(&address)), tally),
                );
            }
            if !each.is_empty() {
                let any = after(
                    before.map(|it| &it.any),
                    self.tally_parts(service, region, |run| run.opinion, Parts::any),
                );
                verdicts.insert(region.name.clone(), AddressVerdicts { any, each });
            }
        }
        verdicts
    }
}

impl ServiceState {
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
    pub(crate) fn absent_servers(&self) -> BTreeSet<IpAddr> {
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
    pub(crate) fn opinion_on(
        &self,
        region: &Region,
        probes: impl Iterator<Item = Opinion>,
    ) -> Opinion {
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
}
