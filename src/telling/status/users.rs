//! What users get: the targets that nameservers answer, joined with their health.
//!
//! It knows no causes. A freeze, a provider that is away and a slow nameserver all end here, and the harm of every finding about a
//! region or a server comes from here. With it come the headline, the severity and exit code 10.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_rules::{
    Opinion, Placement, Region, RegionName, Sabotage, ServiceState, Site, State, Switch, Tally,
    TargetName, Verdict,
};

use crate::incident::exposure::{are_answers_known, has_target, sends_users_to};
use crate::incident::late_nameservers::switches_since_publication;
use crate::state::ClusterState;

/// What fails for the users of one region.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Harm {
    /// The region is down.
    pub is_down: bool,
    pub dead_servers: Vec<IpAddr>,
    /// They get a dead value that the service file no longer has.
    pub has_former_value: bool,
    /// The region or one of its servers fails more often than `fall` allows.
    pub is_degraded: bool,
}

impl Harm {
    pub fn has_dead_part(&self) -> bool {
        !self.dead_servers.is_empty() || self.has_former_value
    }
}

impl ClusterState {
    pub(crate) fn harm_in(&self, service: &ServiceState, region: &Region) -> Harm {
        let name = &region.name;
        if !are_answers_known(service) || !self.is_answered(service, &TargetName::region(name)) {
            return Harm::default();
        }
        let has_visitors = |target: &TargetName| self.has_visitors(service, target);
        let dead = self.placer(service).dead_servers(region).into_iter();
        let dead_servers: Vec<_> = dead
            .filter(|address| has_visitors(&TargetName::server(name, *address)))
            .collect();

        // While traffic leaves a region that is only short of servers, DNS may have just the live ones.
        let has_only_live_servers =
            !service.has_traffic(name) && service.is_partly_up(name) && dead_servers.is_empty();
        let caches = self.incidents.caches.get(&service.config().name);
        Harm {
            is_down: !service.is_live(name)
                && !has_only_live_servers
                && has_visitors(&TargetName::region(name)),
            dead_servers,
            has_former_value: caches.is_some_and(|caches| caches.dead_values.is_answered_in(name)),
            is_degraded: excesses(self, service, name)
                .any(|(target, excess)| excess.verdict() == Verdict::Down && has_visitors(&target)),
        }
    }

    /// The sites that report a region down.
    pub(crate) fn witnesses<'a>(
        &'a self,
        service: &'a ServiceState,
        region: &RegionName,
    ) -> impl Iterator<Item = &'a Site> + use<'a> {
        let opinions = self.health(service).site_opinions(region).into_iter();
        opinions.filter_map(|(site, opinion)| (opinion == Opinion::Down).then_some(site))
    }

    /// The servers that have only ever failed, and that their region does without. They count as any other dead server.
    pub(crate) fn spare_strangers(
        &self,
        service: &ServiceState,
        region: &Region,
    ) -> BTreeSet<IpAddr> {
        let mut spare = self.health(service).unproven_servers(region);
        if spare.is_empty() || service.verdict(&region.name) != Verdict::Up {
            return BTreeSet::new();
        }
        let dead = self.placer(service).dead_servers(region);
        spare.retain(|address| {
            dead.contains(address) && !service.serves(&TargetName::server(&region.name, *address))
        });
        spare
    }

    /// Whether DNS sends users to the target, and it is not seen to forward them.
    pub(crate) fn has_visitors(&self, service: &ServiceState, target: &TargetName) -> bool {
        self.is_answered(service, target) && !self.is_forwarded(service, target)
    }

    /// Whether a nameserver may answer the target now. What resolvers have cached does not count: nobody can change that.
    pub(crate) fn is_answered(&self, service: &ServiceState, target: &TargetName) -> bool {
        if Sabotage::DecidedIsDone.active() {
            return service.serves(target);
        }
        let version = self.version().number;
        match self.incidents.caches.get(&service.config().name) {
            Some(caches) if caches.is_answered(target) => true,
            Some(caches) if !version.hashes_telling() && caches.has_left(service, target) => false,
            // Cluster version 0 follows only regions.
            _ => {
                sends_users_to(service, &target.region, version, self.log_time())
                    && (target.server.is_none()
                        || has_target(service, target, service.serves(target)))
            }
        }
    }

    /// The oldest placement that a nameserver may still answer in place of the decision in effect.
    pub fn earlier_placement(&self, service: &ServiceState) -> Option<Placement> {
        service.open()?;
        let is_late =
            |target: &TargetName| !service.serves(target) && self.is_answered(service, target);
        let late: Vec<_> = service.targets().filter(is_late).collect();
        let earlier = switches_since_publication(service).map(Switch::placement);
        earlier
            .filter(|placement| late.iter().any(|target| target.is_in(placement)))
            .last()
    }
}

/// How many sites see a region, and each of its servers, exceed the policy's tolerance. Empty without one.
pub(crate) fn excesses<'a>(
    rules: &'a State,
    service: &'a ServiceState,
    region: &'a RegionName,
) -> impl Iterator<Item = (TargetName, Tally)> + 'a {
    let has_tolerance = service.config().policy.tolerance().is_some();
    let targets = has_tolerance
        .then(|| service.targets())
        .into_iter()
        .flatten();
    targets
        .filter(move |target| target.region == *region)
        .filter_map(move |target| {
            let excess = rules.health(service).excess_of(&target)?;
            Some((target, excess))
        })
}
