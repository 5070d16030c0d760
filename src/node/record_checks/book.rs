//! The checks of all zones: which are due at each provider, and what they say of each service. Pure, but for tokio's clock.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::CHECK_INTERVAL;
use super::entry::Entry;
use super::job::{Job, Pace, Reason, Target};
use super::zone::Zone;
use crate::node::handover::{Unwritable, WriteErrors};
use quorate_inspect::write_check::WriteFailure;
use quorate_rules::{
    DomainName, NAMED_SERVICES_LIMIT, ProviderName, Record, RecordChecks, ServiceName,
    ServiceState, Services, ZONES_LIMIT,
};
use quorate_telling::ClusterState;

/// A zone that has had no check for so many of its periods counts as failed.
const PERIODS: u32 = 3;
/// How many checks a provider gets at one look, if its calls are not limited.
const CHECKS_AT_ONCE: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Book {
    zones: BTreeMap<(ProviderName, DomainName), Zone>,
    /// The latest revision of any service.
    revision: u64,
    /// The services whose records it has.
    seen: Services,
}

fn zone_of(record: &Record) -> (ProviderName, DomainName) {
    (record.provider.clone(), record.zone.clone())
}

fn written_records(service: &ServiceState) -> &[Record] {
    if service.is_only_observed() {
        &[]
    } else {
        &service.config().records
    }
}

impl Book {
    /// Takes over the records of the services that Quorate writes.
    pub(super) fn follow(&mut self, state: &ClusterState, pace: impl Fn(&Record) -> Pace) {
        let before = std::mem::replace(&mut self.seen, state.services().clone());
        let changed = state.services().changed_since(&before);
        let mut current = BTreeSet::new();
        for service in changed.iter().filter_map(|name| state.services().get(name)) {
            self.revision = self.revision.max(service.revision());
            for record in written_records(service) {
                current.insert(record);
                let zone = self.zones.entry(zone_of(record));
                let zone = zone.or_insert_with(|| Zone::new(pace(record)));
                zone.entries
                    .entry(record.clone())
                    .or_insert_with(|| Entry::new(Target::new(service, record)))
                    .follow(service, zone.failure.is_some());
            }
        }

        // A record has one writer. So one that has moved is among those of the changed services.
        let earlier = changed.iter().filter_map(|name| before.get(name));
        for record in earlier.flat_map(written_records) {
            if !current.contains(record)
                && let Some(zone) = self.zones.get_mut(&zone_of(record))
            {
                zone.entries.remove(record);
            }
        }

        self.zones.retain(|_, zone| {
            if let Some(record) = zone.entries.keys().next() {
                zone.set_pace(pace(record));
            }
            !zone.entries.is_empty()
        });
    }

    /// Repeats the checks that an inspection contradicts or has left out. `inspected` has records in words, and whether each has failed.
    pub(super) fn compare(&mut self, inspected: &BTreeMap<String, Option<bool>>) {
        if inspected.is_empty() {
            return;
        }
        for zone in self.zones.values_mut() {
            for (record, entry) in &mut zone.entries {
                let passes = zone.failure.is_none() && entry.failure.is_none();
                match inspected.get(&record.to_string()) {
                    Some(Some(has_failed)) if *has_failed == passes => {
                        entry.request(Reason::Change)
                    }
                    Some(None) => entry.request(Reason::Suspicion),
                    _ => {}
                }
            }
        }
    }

    /// The checks to make now, by provider and in order. The zones of a provider take turns.
    pub(super) fn due(&self) -> BTreeMap<ProviderName, Vec<Job>> {
        let mut due = vec![];
        for zone in self.zones.values() {
            let allowed = zone
                .due()
                .into_iter()
                .filter(|(reason, _)| zone.pace.allows(*reason));
            due.extend(allowed.enumerate().map(|(place, it)| (place, zone, it)));
        }
        due.sort_by_key(|(place, zone, (reason, _))| {
            (*reason != Reason::Stall, *place, zone.asked_at)
        });

        let planned_at = Instant::now();
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (_, zone, (reason, entry)) in due {
            let jobs = all.entry(entry.target.record.provider.clone()).or_default();
            if jobs.is_empty() || !zone.pace.is_limited() && jobs.len() < CHECKS_AT_ONCE {
                jobs.push(Job {
                    target: entry.target.clone(),
                    reason,
                    planned_at,
                });
            }
        }
        all
    }

    pub(super) fn note(&mut self, job: &Job, result: Result<(), WriteFailure>) {
        if let Some(zone) = self.zones.get_mut(&zone_of(&job.target.record)) {
            zone.note(job, result);
        }
    }

    pub(super) fn has_failed(&self, record: &Record) -> bool {
        self.zones.get(&zone_of(record)).is_some_and(|zone| {
            let entry = zone.entries.get(record);
            zone.failure.is_some() || entry.is_some_and(|it| it.failure.is_some())
        })
    }

    /// The records that ask for a handover, the most urgent first.
    pub(super) fn unwritable(&self) -> Vec<Unwritable> {
        let mut failed: Vec<_> = self
            .entries()
            .filter_map(|(zone, it)| Some((&it.target, zone.certain_failure(it)?)))
            .collect();
        failed.sort_by_key(|(target, _)| Reverse(target.rank()));
        let unwritable = failed.into_iter().map(|(target, failure)| Unwritable {
            service: target.service.clone(),
            record: target.record.clone(),
            error: format!("{}: {}", target.record, failure.why),
        });
        unwritable.collect()
    }

    fn entries(&self) -> impl Iterator<Item = (&Zone, &Entry)> {
        let zones = self.zones.values();
        zones.flat_map(|zone| zone.entries.values().map(move |it| (zone, it)))
    }

    /// Each zone, with whether its checks are overdue.
    fn with_lateness(&self) -> impl Iterator<Item = (&Zone, bool)> {
        let limited = self.zones.values().filter(|it| it.pace.is_limited());
        let limited = u32::try_from(limited.count()).unwrap_or(u32::MAX);
        self.zones.values().map(move |zone| {
            let period = CHECK_INTERVAL.max(zone.pace.longest_pause.saturating_mul(limited));
            (zone, zone.is_unasked_for(period.saturating_mul(PERIODS)))
        })
    }

    /// What the node reports of each service.
    pub(super) fn summary(&self) -> RecordChecks {
        let mut by_revision: BTreeMap<(u64, &ServiceName), Option<String>> = BTreeMap::new();
        let results = self
            .with_lateness()
            .flat_map(|(zone, is_overdue)| zone.results(is_overdue));
        for (target, result) in results {
            let error = match result {
                Some(Ok(())) => continue,
                Some(Err(error)) => Some(error),
                None => None,
            };
            let known = by_revision
                .entry((target.situation.revision, &target.service))
                .or_default();
            *known = known.take().or(error);
        }

        // What does not fit counts as unchecked.
        let first_omitted = by_revision.keys().nth(NAMED_SERVICES_LIMIT);
        let revision =
            first_omitted.map_or(self.revision, |(revision, _)| revision.saturating_sub(1));
        let named = by_revision.into_iter().take(NAMED_SERVICES_LIMIT);
        RecordChecks {
            revision,
            services: named
                .map(|((_, service), error)| (service.clone(), error))
                .collect(),
        }
    }

    /// The result of the record that speaks for each zone. So the broken record of a forgotten service does not decide it.
    pub(super) fn zones(&self) -> WriteErrors {
        let mut speakers = BTreeMap::new();
        for (zone, is_overdue) in self.with_lateness() {
            let known = zone
                .results(is_overdue)
                .filter_map(|(target, result)| Some((target, result?)));
            if let Some((target, result)) = known.min_by_key(|(target, _)| Reverse(target.rank())) {
                speakers.insert(
                    (&target.record.zone, &target.record.provider),
                    (target, result),
                );
            }
        }
        let zones = speakers.into_values().take(ZONES_LIMIT);
        zones
            .map(|(target, result)| (target.record.zone_place(), result.err()))
            .collect()
    }
}
