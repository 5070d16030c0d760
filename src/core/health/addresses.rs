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
        self.tally_parts(service, region, |parts| {
            parts.addresses.get(&address).copied().unwrap_or_default()
        })
    }

    fn tally_parts(
        &self,
        service: &ServiceState,
        region: &Region,
        judge: impl Fn(Parts) -> Opinion,
    ) -> Tally {
        let opinions = self.by_site(|node| {
            judge(Parts::of(
                region,
                self.probe_opinions(node, service, &region.name, |run| run.opinion),
            ))
        });
        Tally::count(&opinions, service.config.policy.quorum)
    }

    /// Counts the opinions on a region as if the records left out `dropped`.
    pub(crate) fn tally_without(
        &self,
        service: &ServiceState,
        region: &Region,
        dropped: &BTreeSet<IpAddr>,
        opinion: fn(&LoggedRun) -> Opinion,
    ) -> Tally {
        let opinions = self.by_site(|node| {
            region.opinion(
                self.probe_opinions(node, service, &region.name, opinion),
                dropped,
            )
        });
        Tally::count(&opinions, service.config.policy.quorum)
    }

    /// Counts every address of a service again.
    pub(crate) fn count_addresses(
        &self,
        service: &ServiceState,
    ) -> BTreeMap<RegionName, AddressVerdicts> {
        let after =
            |before, tally: Tally| CurrentVerdict::after(before, tally.verdict(), self.log_time);
        let mut verdicts = BTreeMap::new();
        for region in &service.config.regions {
            let before = service.addresses.get(&region.name);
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
                    self.tally_parts(service, region, Parts::any),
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
        self.placement
            .as_ref()
            .map_or(&NO_ADDRESSES, |it| it.dropped_in(region))
    }

    /// The verdict on each address that can fail alone.
    pub fn address_verdicts(
        &self,
        region: &RegionName,
    ) -> impl Iterator<Item = (IpAddr, &CurrentVerdict)> + use<'_> {
        let each = self
            .addresses
            .get(region)
            .into_iter()
            .flat_map(|it| &it.each);
        each.map(|(address, current)| (*address, current))
    }

    /// Whether the region is not up, although one of its addresses and all its other probes are.
    pub fn is_partly_up(&self, region: &RegionName) -> bool {
        self.addresses
            .get(region)
            .is_some_and(|it| it.any.verdict == Verdict::Up)
            && self.verdict(region) != Verdict::Up
            && self
                .address_verdicts(region)
                .any(|(_, it)| it.verdict == Verdict::Up)
    }

    /// Since when some address of the region could serve.
    pub(crate) fn partly_up_since(&self, region: &RegionName) -> Option<LogTime> {
        self.addresses.get(region)?.any.up_since()
    }

    /// Whether the region is down, and none of its addresses could serve.
    pub fn is_wholly_down(&self, region: &RegionName) -> bool {
        self.verdict(region) == Verdict::Down
            && self
                .addresses
                .get(region)
                .is_none_or(|it| it.any.verdict == Verdict::Down)
    }

    /// Whether single addresses leave and return while the region is active. One that took over in part does so until it is whole.
    pub(crate) fn drops_addresses(&self, region: &Region) -> bool {
        region.min_up.is_some() || !self.dropped_in(&region.name).is_empty()
    }
}
