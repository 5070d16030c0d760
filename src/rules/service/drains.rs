//! A region that cannot do without its drained servers counts as drained itself.

use std::net::IpAddr;

use crate::decision::target::TargetName;
use crate::model::names::{LogTime, RegionName};
use crate::model::service::Region;
use crate::reports::verdict::Verdict;
use crate::service::state::ServiceState;

impl ServiceState {
    /// A drained server without which its region has too few live ones.
    pub(crate) fn missed_server(&self, name: &RegionName) -> Option<IpAddr> {
        if self.drained_servers().is_empty() {
            return None;
        }
        let region = self.config().region(name)?;
        let is_usable = |address: &&IpAddr| {
            !self.is_server_drained(**address)
                && self
                    .address_verdict(name, **address)
                    .is_none_or(|it| it.down_since().is_none())
        };
        let families = region.servers_by_family().into_iter();
        let lacking = families
            .filter(|servers| servers.iter().filter(is_usable).count() < region.least_servers());
        let drained = lacking.flatten().filter(|it| self.is_server_drained(*it));
        drained.max_by_key(|it| self.serves(&TargetName::server(name, *it)))
    }

    /// Since when a region with a drained server has had enough other live ones.
    pub(crate) fn undrained_up_since(&self, region: &Region) -> Option<LogTime> {
        region.addresses().find(|it| self.is_server_drained(*it))?;
        let families = region.servers_by_family().into_iter();
        let of_families = families.filter_map(|servers| {
            let undrained = servers.iter().filter(|it| !self.is_server_drained(**it));
            let mut times: Vec<_> = undrained
                .filter_map(|it| self.address_verdict(&region.name, *it)?.up_since())
                .collect();
            times.sort_unstable();
            times.into_iter().take(region.least_servers()).next_back()
        });
        of_families.max()
    }

    /// Whether a drained server of the region still has traffic.
    pub fn serves_drained(&self, name: &RegionName) -> bool {
        let mut servers = self
            .config()
            .region(name)
            .into_iter()
            .flat_map(Region::addresses);
        servers.any(|it| self.is_server_drained(it) && self.serves(&TargetName::server(name, it)))
    }

    /// Whether a region is down, and nothing but drained servers could serve there.
    fn has_only_drained_left(&self, name: &RegionName) -> bool {
        let mut servers = self.address_verdicts(name);
        self.verdict(name) == Verdict::Down
            && self.missed_server(name).is_some()
            && !self.serves_drained(name)
            && servers
                .all(|(address, it)| self.is_server_drained(address) || it.verdict == Verdict::Down)
    }

    /// Whether the few live servers of `to` are better than the drained ones of `from`.
    pub(crate) fn spares_drained(&self, from: &RegionName, to: &RegionName) -> bool {
        self.has_only_drained_left(from) && self.is_partly_up(to) && !self.counts_as_drained(to)
    }

    /// Whether drains alone leave the region too few servers, whatever the health of the others is.
    pub fn is_out_of_service(&self, name: &RegionName) -> bool {
        let lacks_servers = |region: &Region| {
            region.servers_by_family().iter().any(|servers| {
                let undrained = servers
                    .iter()
                    .filter(|address| !self.is_server_drained(**address));
                undrained.count() < servers.len().min(region.least_servers())
            })
        };
        self.is_drained(name)
            || !self.drained_servers().is_empty()
                && self.config().region(name).is_some_and(lacks_servers)
    }

    /// Whether traffic there goes against a drain, of the region or of its servers.
    pub fn counts_as_drained(&self, region: &RegionName) -> bool {
        self.is_drained(region) || self.missed_server(region).is_some()
    }
}
