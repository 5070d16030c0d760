//! Follows what the nameservers of a service may answer, and with which TTL.

use quorate_rules::{
    Clock, LogTime, Record, RecordValue, Region, ServiceState, Spans, TargetName, Version,
};

use crate::incident::book::Incidents;
use crate::incident::caches::{CachedTarget, Caches};
use crate::incident::exposure::{
    are_answers_known, cached_until, has_target, is_published, sends_users_to,
};
use crate::incident::follow::Follower;
use crate::incident::late_nameservers::is_contradicted_with;

impl Caches {
    /// For a service that is new, or that had cluster version 0 until now.
    pub fn new(service: &ServiceState, clock: &Clock, now: u64) -> Self {
        let mut caches = Self::default();
        for name in cacheable_targets(service) {
            let expires = cached_until(service, &name.region, clock);
            let times = std::iter::once(now..expires).collect();
            caches.targets.push(CachedTarget {
                name,
                times,
                expires,
                forwarded: Spans::default(),
            });
        }
        caches
    }

    pub fn follow(&mut self, service: &ServiceState, version: Version, at: LogTime, now: u64) {
        let is_published = is_published(service, version, at);
        self.follow_ttl(service, is_published, now);

        // After a restore, the records stay as they were until they are read.
        if !are_answers_known(service) {
            return;
        }
        let is_answered = |name: &TargetName| {
            // Before version 2, the log names only the region of a change.
            let mut changes = service.delivery().changes();
            let by_decisions = service.placement().is_some_and(|placed| name.is_in(placed))
                || !is_published && self.is_answered(name)
                || changes.any(|change| {
                    change.targets.is_empty() && change.region.as_ref() == Some(&name.region)
                });
            let by_records = sends_users_to(service, &name.region, version, at)
                && (name.server.is_none() || has_target(service, name, by_decisions));
            if version.hashes_telling() {
                return by_records;
            }
            by_records && !self.has_left(service, name) || is_contradicted_with(service, name)
        };
        let answered: Vec<_> = cacheable_targets(service).filter(is_answered).collect();
        self.set_answered(&answered, now);

        if !version.hashes_telling() {
            let has_users = |region: &Region, value: &RecordValue| {
                answered.contains(&TargetName {
                    region: region.name.clone(),
                    server: value.address(),
                })
            };
            let expiry = is_published.then(|| self.expiry(now).max(self.expires));
            self.dead_values.follow(service, has_users, now, expiry);
        }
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
        let delivered = service.delivery().records().iter();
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

/// Its regions, and their servers that have addresses.
fn cacheable_targets(service: &ServiceState) -> impl Iterator<Item = TargetName> {
    service.config().regions.iter().flat_map(|region| {
        let servers = region
            .addresses()
            .map(|address| TargetName::server(&region.name, address));
        servers.chain([TargetName::region(&region.name)])
    })
}

impl Follower<'_> {
    pub(super) fn follow_caches(&self, book: &mut Incidents, service: &ServiceState) {
        let now = self
            .rules
            .outages()
            .clock
            .moment(self.rules.log_time())
            .elapsed;
        let (name, version) = (&service.config().name, self.rules.version().number);
        if let Some(caches) = book.caches.get_mut(name) {
            caches.follow(service, version, self.rules.log_time(), now);
            caches.follow_forwarding(service, now);
        } else {
            let mut caches = Caches::new(service, &self.rules.outages().clock, now);
            caches.follow(service, version, self.rules.log_time(), now);
            book.caches.insert(name.clone(), caches);
        }
    }
}
