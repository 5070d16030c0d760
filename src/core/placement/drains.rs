//! A region that cannot do without its drained servers counts as drained itself.

use std::net::IpAddr;

use crate::decision::placement::Placement;
use crate::decision::sentence::Sentence;
use crate::decision::switch::Switch;
use crate::health::verdict::Verdict;
use crate::model::names::{LogTime, RegionName};
use crate::model::service::Region;
use crate::placement::target::TargetName;
use crate::state::drain::Drain;
use crate::state::{ServiceState, State};

impl ServiceState {
    /// A drained server without which its region has too few live ones.
    fn missed_server(&self, name: &RegionName) -> Option<IpAddr> {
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
    pub(crate) fn serves_drained(&self, name: &RegionName) -> bool {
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

    /// Whether traffic there goes against a drain, of the region or of its servers.
    pub(crate) fn counts_as_drained(&self, region: &RegionName) -> bool {
        self.is_drained(region) || self.missed_server(region).is_some()
    }
}

impl State {
    /// The drain for which a region counts as drained, with the words for it.
    pub(crate) fn drain_behind(
        &self,
        service: &ServiceState,
        region: &RegionName,
    ) -> Option<(&Drain, Sentence)> {
        if let Some(drain) = self.drains.get(region) {
            return Some((drain, drain.describe(region)));
        }
        let address = service.missed_server(region)?;
        let drain = self.server_drains.get(&address)?;
        Some((
            drain,
            Sentence::MissesServer(region.clone(), Box::new(drain.describe_server(address))),
        ))
    }

    /// Whether a drain should take all traffic out of a region.
    ///
    /// Who drains a server of the only active region has not asked for a switch, so that drain waits. But a last resort must end.
    pub(super) fn is_drained_away(&self, service: &ServiceState, region: &RegionName) -> bool {
        let has_returned = |address| {
            let server = TargetName::server(region, address);
            let drained_at = self.server_drains.get(&address).map(|it| it.since.index);
            let was_out = |switch: &Switch| {
                let before = switch
                    .evidence
                    .before()
                    .cloned()
                    .or_else(|| switch.from.as_ref().map(Placement::whole));
                before.is_some_and(|it| !server.is_in(&it))
            };
            let mut since = service
                .switches()
                .filter(|it| it.took_effect().map(|at| at.index) > drained_at);
            service.serves(&server) && since.any(was_out)
        };
        service.is_drained(region)
            || service
                .missed_server(region)
                .is_some_and(|it| service.config().is_active_active() || has_returned(it))
    }
}
