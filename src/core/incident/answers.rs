//! Follows what the nameservers of a service may answer, and with which TTL.

use crate::incident::caches::{CachedTarget, Caches};
use crate::incident::clock::Clock;
use crate::model::names::LogTime;
use crate::model::record::Record;
use crate::placement::target::TargetName;
use crate::state::ServiceState;

impl Caches {
    /// For a service that is new, or that had cluster version 0 until now.
    pub fn new(service: &ServiceState, clock: &Clock, now: u64) -> Self {
        let mut caches = Self::default();
        for name in service.cacheable_targets() {
            let expires = service.cached_until(&name.region, clock);
            let times = std::iter::once(now..expires).collect();
            caches.targets.push(CachedTarget {
                name,
                times,
                expires,
            });
        }
        caches
    }

    pub fn follow(&mut self, service: &ServiceState, at: LogTime, now: u64) {
        let is_published = service.is_published(at);
        self.follow_ttl(service, is_published, now);

        // After a restore, the records stay as they were until they are read.
        let Some(placement) = service.placement() else {
            return;
        };
        let is_answered = |name: &TargetName| {
            let mut records = service.delivery.records().iter();
            let was_answered = || self.times_of(name).open_since().is_some();
            service.sends_users_to(&name.region, at)
                && (name.server.is_none()
                    || name.is_in(placement)
                    || !is_published && was_answered()
                    || records.any(|record| record.is_set_to(&name.region)))
        };
        let answered: Vec<_> = service.cacheable_targets().filter(is_answered).collect();
        self.set_answered(&answered, now);
    }

    fn follow_ttl(&mut self, service: &ServiceState, is_published: bool, now: u64) {
        let records = &service.config().records;
        self.found
            .retain(|(own, _)| records.iter().any(|record| record.is_same(own)));

        let is_adopted = service.placement().is_some();
        let of_record = |record: &Record| match self.found_ttl(record) {
            found if !is_adopted => found,
            Some(found) if service.is_only_observed() => Some(found),
            found => found.max(Some(record.ttl)),
        };
        let delivered = service.delivery.records().iter();
        let raised = delivered.filter_map(|record| Some(record.high_ttl()?.highest()));
        let ttl = records
            .iter()
            .filter_map(of_record)
            .chain(raised)
            .max()
            .unwrap_or_default();
        if ttl >= self.ttl {
            self.ttl = ttl;
        } else if is_adopted && is_published {
            self.lower_ttl(ttl, now);
        }
    }
}

impl ServiceState {
    /// Its regions, and their servers that have addresses.
    fn cacheable_targets(&self) -> impl Iterator<Item = TargetName> {
        self.config().regions.iter().flat_map(|region| {
            let servers = region
                .addresses()
                .map(|address| TargetName::server(&region.name, address));
            servers.chain([TargetName::region(&region.name)])
        })
    }
}
