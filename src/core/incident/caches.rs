//! What resolvers may have cached of one service. They keep an answer for the TTL that it had, whatever the record says later.

use serde::{Deserialize, Serialize};

use crate::incident::clock::Clock;
use crate::incident::spans::{ENDLESS, Spans};
use crate::model::names::LogTime;
use crate::model::record::Record;
use crate::placement::target::TargetName;
use crate::sabotage::Sabotage;
use crate::state::ServiceState;

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Caches {
    /// The TTLs at the providers, where the file does not tell them.
    found: Vec<(Record, u32)>,
    /// The highest TTL that a nameserver may answer now, in seconds.
    ttl: u32,
    /// When the last answer with an earlier, higher TTL expires.
    expires: u64,
    targets: Vec<CachedTarget>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct CachedTarget {
    name: TargetName,
    /// When users may get it. The last span is endless while a nameserver may answer it.
    times: Spans,
    /// When the last of its earlier answers expires.
    expires: u64,
}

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

    pub fn found_ttl(&self, record: &Record) -> Option<u32> {
        let (_, ttl) = self.found.iter().find(|(own, _)| own.is_same(record))?;
        Some(*ttl)
    }

    pub fn set_found_ttl(&mut self, record: &Record, ttl: Option<u32>) {
        self.found.retain(|(own, _)| !own.is_same(record));
        self.found.extend(ttl.map(|ttl| (record.clone(), ttl)));
    }

    /// In how many seconds all answers have expired that nameservers gave until now.
    pub fn seconds_left(&self, now: u64) -> u32 {
        let left = self.expires.saturating_sub(now).div_ceil(1_000);
        self.ttl.max(left.try_into().unwrap_or(u32::MAX))
    }

    /// When users may get a target.
    pub fn times_of(&self, name: &TargetName) -> Spans {
        let target = self.targets.iter().find(|target| target.name == *name);
        target
            .map(|target| target.times.clone())
            .unwrap_or_default()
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

    /// The service was removed. One of the same name may follow while resolvers still have its answers.
    pub fn run_out(&mut self, now: u64) {
        self.set_answered(&[], now);
        self.found.clear();
        if self.ttl > 0 {
            self.lower_ttl(0, now);
        }
    }

    pub fn forget_before(&mut self, oldest: u64) {
        self.targets.retain_mut(|target| {
            target.times.forget_before(oldest);
            !target.times.is_empty()
        });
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
        let ttl = records
            .iter()
            .filter_map(of_record)
            .max()
            .unwrap_or_default();
        if ttl >= self.ttl {
            self.ttl = ttl;
        } else if is_adopted && is_published {
            self.lower_ttl(ttl, now);
        }
    }

    fn lower_ttl(&mut self, ttl: u32, now: u64) {
        let expiry = self.expiry(now);
        self.expires = self.expires.max(expiry);
        for target in &mut self.targets {
            if target.times.open_since().is_some() {
                target.expires = target.expires.max(expiry);
            }
        }
        self.ttl = ttl;
    }

    fn set_answered(&mut self, answered: &[TargetName], now: u64) {
        for name in answered {
            if self.targets.iter().all(|target| target.name != *name) {
                self.targets.push(CachedTarget {
                    name: name.clone(),
                    times: Spans::default(),
                    expires: 0,
                });
            }
        }

        let expiry = self.expiry(now);
        for target in &mut self.targets {
            if answered.contains(&target.name) {
                target.times.insert(now..ENDLESS);
            } else if target.times.open_since().is_some() {
                target.expires = target.expires.max(expiry);
                target.times.end_at(target.expires);
            }
        }
    }

    /// When an answer expires that a nameserver gives now.
    fn expiry(&self, now: u64) -> u64 {
        if Sabotage::IgnoreCaches.active() {
            return now;
        }
        now.saturating_add(u64::from(self.ttl) * 1_000)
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
