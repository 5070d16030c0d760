//! What resolvers may have cached of one service. They keep an answer for the TTL that it had, whatever the record says later.

use quorate_rules::{ENDLESS, Record, Sabotage, Spans, TargetName};
use serde::{Deserialize, Serialize};

use crate::incident::dead_values::DeadValues;

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Caches {
    /// The TTLs at the providers, where the file does not tell them.
    pub(super) found: Vec<(Record, u32)>,
    /// The highest TTL that a nameserver may answer now, in seconds.
    pub(super) ttl: u32,
    /// When the last answer with an earlier, higher TTL expires.
    pub(super) expires: u64,
    pub(super) targets: Vec<CachedTarget>,
    /// From version 2 on.
    #[serde(default, skip_serializing_if = "DeadValues::is_empty")]
    pub(crate) dead_values: DeadValues,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CachedTarget {
    pub(super) name: TargetName,
    /// When users may get it. The last span is endless while a nameserver may answer it.
    pub(super) times: Spans,
    /// When the last of its earlier answers expires.
    pub(super) expires: u64,
    /// When the leader saw it forward its visitors. From version 3 on.
    #[serde(default, skip_serializing_if = "Spans::is_empty")]
    pub(super) forwarded: Spans,
}

impl Caches {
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

    /// Whether a nameserver may answer a target now.
    pub fn is_answered(&self, name: &TargetName) -> bool {
        self.answered().any(|answered| answered == name)
    }

    /// What nameservers may answer now.
    pub fn answered(&self) -> impl Iterator<Item = &TargetName> {
        let open = self
            .targets
            .iter()
            .filter(|target| target.times.open_since().is_some());
        open.map(|target| &target.name)
    }

    /// When users may get a target.
    pub fn times_of(&self, name: &TargetName) -> Spans {
        let target = self.targets.iter().find(|target| target.name == *name);
        target
            .map(|target| target.times.clone())
            .unwrap_or_default()
    }

    /// The service was removed. One of the same name may follow while resolvers still have its answers.
    pub fn run_out(&mut self, now: u64) {
        self.set_answered(&[], now);
        self.end_forwarding(now);
        self.found.clear();
        self.dead_values = DeadValues::default();
        if self.ttl > 0 {
            self.lower_ttl(0, now);
        }
    }

    pub fn forget_before(&mut self, oldest: u64) {
        self.dead_values.forget_before(oldest);
        self.targets.retain_mut(|target| {
            target.times.forget_before(oldest);
            target.forwarded.forget_before(oldest);
            !target.times.is_empty()
        });
    }

    pub fn lower_ttl(&mut self, ttl: u32, now: u64) {
        let expiry = self.expiry(now);
        self.expires = self.expires.max(expiry);
        for target in &mut self.targets {
            if target.times.open_since().is_some() {
                target.expires = target.expires.max(expiry);
            }
        }
        self.ttl = ttl;
    }

    pub fn set_answered(&mut self, answered: &[TargetName], now: u64) {
        for name in answered {
            if self.targets.iter().all(|target| target.name != *name) {
                self.targets.push(CachedTarget {
                    name: name.clone(),
                    times: Spans::default(),
                    expires: 0,
                    forwarded: Spans::default(),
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
    pub(super) fn expiry(&self, now: u64) -> u64 {
        if Sabotage::IgnoreCaches.active() {
            return now;
        }
        now.saturating_add(u64::from(self.ttl) * 1_000)
    }
}
