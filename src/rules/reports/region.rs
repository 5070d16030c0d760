//! A node's opinion on a region whose probes test single addresses. One dead server is not a dead region.
//!
//! The verdict on a region is about what users get there. So a dead address that the records leave out does not count, and neither does one
//! that `min_up` lets them leave out.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::model::record::RecordValue;
use crate::model::service::Region;
use crate::reports::opinion::Opinion;

/// A node's opinions on the probes of a region, by what those test.
pub(crate) struct Parts {
    pub addresses: BTreeMap<IpAddr, Opinion>,
    /// The probes that are about the region as a whole, together. Up if there are none.
    rest: Opinion,
}

impl Parts {
    pub(crate) fn of(region: &Region, probes: impl Iterator<Item = Opinion>) -> Self {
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

    /// Whether the region could serve from some other address than these.
    pub(crate) fn any_except(mut self, unfit: &BTreeSet<IpAddr>) -> Opinion {
        self.addresses.retain(|address, _| !unfit.contains(address));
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
    pub fn least_servers(&self) -> usize {
        self.min_up.or(self.need).unwrap_or(1)
    }

    /// Those of `addresses` that it has. None of them, if it could not be probed or reached without them.
    pub fn spared(&self, addresses: &BTreeSet<IpAddr>) -> BTreeSet<IpAddr> {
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
