//! How long resolvers need to follow a change. Every output that names this time takes it from here.

use std::net::IpAddr;
use std::time::Duration;

use quorate_rules::{
    Action, ENDLESS, Record, RegionName, ServiceName, ServiceState, Switch, TargetName,
};

use crate::state::ClusterState;

impl ClusterState {
    /// For how many seconds resolvers may keep what nameservers have answered until now. That is the TTL, or what is left of an
    /// earlier, higher one.
    pub fn resolver_seconds(&self, service: &ServiceState) -> u32 {
        let caches = self.incidents.caches.get(&service.config().name);
        let left = caches.map(|caches| caches.seconds_left(self.moment().elapsed));
        left.max(service.longest_ttl()).unwrap_or_default()
    }

    /// For how much longer resolvers may have a target that no nameserver answers any more.
    pub(crate) fn time_in_caches(
        &self,
        service: &ServiceName,
        target: &TargetName,
    ) -> Option<Duration> {
        let times = self.incidents.caches.get(service)?.times_of(target);
        let left = times.last()?.end.saturating_sub(self.moment().elapsed);
        (left > 0 && times.open_since().is_none())
            .then(|| Duration::from_secs(left.div_ceil(1_000)))
    }

    /// How long resolvers still need to leave a region, or a server of it. `None` in cluster version 0, which cannot tell.
    pub fn time_to_follow(
        &self,
        service: &ServiceState,
        region: &RegionName,
        server: Option<IpAddr>,
    ) -> Option<Duration> {
        let name = &service.config().name;
        let target = TargetName {
            region: region.clone(),
            server,
        };
        if self
            .incidents
            .caches
            .get(name)?
            .times_of(&target)
            .open_since()
            .is_some()
        {
            return Some(Duration::from_secs(self.resolver_seconds(service).into()));
        }
        Some(self.time_in_caches(name, &target).unwrap_or_default())
    }

    /// For how long after a decision users could get the region that it left. `None` while a nameserver may answer that region, and
    /// once it is forgotten.
    pub fn time_to_leave(&self, service: &ServiceState, switch: &Switch) -> Option<Duration> {
        let target = TargetName {
            region: switch.from.clone()?,
            server: None,
        };
        let decided = self.elapsed_at(switch);
        let caches = self.incidents.caches.get(&service.config().name)?;
        let times = caches.times_of(&target);
        let span = times.iter().find(|span| span.contains(&decided))?;
        (span.end != ENDLESS).then(|| Duration::from_millis(span.end - decided))
    }

    /// What the leader logs after it has read this TTL in a record. `None` if the state knows enough.
    pub fn news_of_ttl(&self, name: &ServiceName, record: &Record, ttl: u32) -> Option<Action> {
        let caches = self.incidents.caches.get(name)?;
        let is_of_others = self.services().get(name)?.config().observe_only && ttl > 0;
        let ttl = (ttl > record.ttl || is_of_others).then_some(ttl);
        (ttl != caches.found_ttl(record)).then(|| Action::TtlFound {
            service: name.clone(),
            record: record.clone(),
            ttl,
        })
    }
}
