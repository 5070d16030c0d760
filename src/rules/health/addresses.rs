//! Counts the opinions on the single servers of a region.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::health::counting::ServiceHealth;
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::reports::opinion::{LoggedRun, Opinion};
use crate::reports::region::Parts;
use crate::reports::verdict::{AddressVerdicts, CurrentVerdict, Tally};

impl ServiceHealth<'_> {
    pub fn address_tally(&self, region: &Region, address: IpAddr) -> Tally {
        self.address_tally_by(region, address, |run| run.opinion)
    }

    pub(crate) fn address_tally_by(
        &self,
        region: &Region,
        address: IpAddr,
        opinion: impl Fn(&LoggedRun) -> Opinion,
    ) -> Tally {
        self.tally_parts(region, opinion, |parts| {
            parts.addresses.get(&address).copied().unwrap_or_default()
        })
    }

    fn tally_parts(
        &self,
        region: &Region,
        opinion: impl Fn(&LoggedRun) -> Opinion,
        judge: impl Fn(Parts) -> Opinion,
    ) -> Tally {
        self.electorate
            .tally_nodes(self.service.config().policy.quorum, |node| {
                judge(Parts::of(
                    region,
                    self.probe_opinions(node, &region.name, &opinion),
                ))
            })
    }

    /// Counts the opinions on a region as if the records left out `dropped`.
    pub(crate) fn tally_without(
        &self,
        region: &Region,
        dropped: &BTreeSet<IpAddr>,
        opinion: impl Fn(&LoggedRun) -> Opinion + Copy,
    ) -> Tally {
        self.electorate
            .tally_nodes(self.service.config().policy.quorum, |node| {
                region.opinion(self.probe_opinions(node, &region.name, opinion), dropped)
            })
    }

    /// Counts every address of a service again.
    pub(crate) fn count_addresses(&self) -> BTreeMap<RegionName, AddressVerdicts> {
        let after = |before, tally: Tally| {
            CurrentVerdict::after(before, tally.verdict(), self.electorate.now)
        };
        let mut verdicts = BTreeMap::new();
        for region in &self.service.config().regions {
            let before = self.service.health.servers().get(&region.name);
            let mut each = BTreeMap::new();
            for address in region.tested_addresses() {
                let tally = self.address_tally(region, address);
                each.insert(
                    address,
                    after(before.and_then(|it| it.each.get(&address)), tally),
                );
            }
            if !each.is_empty() {
                let any = after(
                    before.map(|it| &it.any),
                    self.tally_parts(region, |run| run.opinion, Parts::any),
                );
                verdicts.insert(region.name.clone(), AddressVerdicts { any, each });
            }
        }
        verdicts
    }
}
