//! The results of a node's checks of records: which are due, and what they say of each service. Pure, but for tokio's clock.
//!
//! Rights can differ between the records of a zone, so each record is checked. Where calls are limited, a round over many records takes
//! long. There the zones take turns, and a zone's last check also speaks for those of its records that have had none. If two names in a row
//! lose their rights, the whole zone counts as failed until a record passes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::{CHECK_INTERVAL, RECHECK_INTERVAL};
use crate::node::handover::WriteErrors;
use quorate_core::{
    DomainName, Epoch, NAMED_SERVICES_LIMIT, ProviderName, Record, RecordChecks, RegionName, RrSet,
    ServiceName, ServiceState, State, ZONES_LIMIT,
};
use quorate_inspect::write_check::WriteFailure;

/// A check that has not been repeated for so many of its periods counts as failed.
const PERIODS: u32 = 3;
/// How many records without a result are checked at one look.
const FIRST_CHECKS: usize = 20;

/// A record to check.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub service: ServiceName,
    pub record: Record,
    /// The values that a failover would write.
    pub standbys: Vec<(RegionName, RrSet)>,
    /// The epoch at which its service is stalled.
    pub stalled: Option<Epoch>,
    /// The highest one speaks for its zone: the latest open switch, or else an adopted service.
    pub rank: (Option<u64>, bool),
    revision: u64,
    epoch: Epoch,
    zone: String,
}

/// How often a provider may be asked.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    /// The longest wait between two checks; zero if calls are not limited.
    pub longest_pause: Duration,
    pub grants_whole_zones: bool,
    pub calls: Calls,
}

/// Which checks the provider's budget allows now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Calls {
    All,
    OnlyUrgent,
    None,
    /// The provider has asked for a pause so long that a failover would be late.
    Paused,
}

impl Pace {
    fn is_limited(self) -> bool {
        !self.longest_pause.is_zero()
    }
}

#[derive(Debug)]
struct Check {
    error: Option<String>,
    at: Instant,
    /// Whether a person's check has failed since.
    is_doubted: bool,
    /// Those of the target then.
    revision: u64,
    stalled: Option<Epoch>,
}

impl Check {
    fn due_at(&self) -> Instant {
        self.at
            + if self.error.is_some() {
                RECHECK_INTERVAL
            } else {
                CHECK_INTERVAL
            }
    }
}

/// Why a check is due, the most pressing first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// Its service has stalled since the last one.
    Stalled,
    First,
    Regular,
    AfterFailure,
}

#[derive(Debug, Default)]
pub(super) struct Book {
    targets: BTreeMap<Record, Target>,
    paces: BTreeMap<ProviderName, Pace>,
    /// The latest revision of any service.
    revision: u64,
    records: BTreeMap<Record, Check>,
    /// The last check in each zone whose calls are limited, with its error if that is the zone's.
    limited_zones: BTreeMap<String, Check>,
    /// The names in each such zone that have lost their rights since a record passed.
    losses: BTreeMap<String, BTreeSet<DomainName>>,
}

impl Book {
    /// Takes over the records of the services that Quorate writes.
    pub(super) fn follow(&mut self, state: &State, pace: impl Fn(&ProviderName) -> Pace) {
        let mut before = std::mem::take(&mut self.targets);
        self.paces.clear();
        for service in state.services().values() {
            self.revision = self.revision.max(service.revision());
            if service.is_only_observed() {
                continue;
            }
            for record in &service.config().records {
                let is_current =
                    |it: &Target| it.revision == service.revision() && it.epoch == service.epoch();
                let mut target = before
                    .remove(record)
                    .filter(is_current)
                    .unwrap_or_else(|| Target::new(service, record));
                target.stalled = service.error().map(|_| service.epoch());
                target.rank = (
                    service.open().map(|open| open.authorised.index),
                    service.target().is_some(),
                );
                self.targets.insert(record.clone(), target);
                self.paces
                    .entry(record.provider.clone())
                    .or_insert_with(|| pace(&record.provider));
            }
        }

        if !before.is_empty() {
            self.records
                .retain(|record, _| self.targets.contains_key(record));
            self.limited_zones
                .retain(|zone, _| self.targets.values().any(|it| it.zone == *zone));
            self.losses
                .retain(|zone, _| self.limited_zones.contains_key(zone));
        }
    }

    /// Makes the checks of these services due, as a new file does.
    pub(super) fn doubt(&mut self, services: &BTreeSet<ServiceName>) {
        for target in self
            .targets
            .values()
            .filter(|it| services.contains(&it.service))
        {
            if let Some(check) = self.records.get_mut(&target.record) {
                check.is_doubted = true;
            }
        }
    }

    /// The records to check now, by provider and in order.
    pub(super) fn due(&self) -> Vec<(ProviderName, Vec<Target>)> {
        let mut all = vec![];
        for (provider, pace) in &self.paces {
            let targets = || {
                self.targets
                    .values()
                    .filter(|it| it.record.provider == *provider)
            };
            let mut due: Vec<_> = targets()
                .filter_map(|it| Some((self.need(it, *pace)?, it)))
                .collect();
            due.retain(|(need, _)| {
                pace.calls == Calls::All
                    || pace.calls == Calls::OnlyUrgent && *need == Need::Stalled
            });
            due.sort_by_key(|(need, target)| {
                let zone_checked = self.limited_zones.get(&target.zone).map(|it| it.at);
                let checked = self.records.get(&target.record).map(|it| it.at);
                // A round at a limited provider may take long, and a failure must not wait for its end.
                let need_within_zone = if pace.is_limited() && *need == Need::AfterFailure {
                    Need::Regular
                } else {
                    *need
                };
                (
                    *need != Need::Stalled,
                    zone_checked,
                    // A record that has passed shows soonest whether the failures are those of the whole zone.
                    !(self.losses.contains_key(&target.zone)
                        && self
                            .records
                            .get(&target.record)
                            .is_some_and(|it| it.error.is_none())),
                    need_within_zone,
                    std::cmp::Reverse(target.stalled.map(|_| target.rank)),
                    checked,
                )
            });

            let count = if pace.is_limited() {
                1
            } else {
                let pressing = due.iter().filter(|(need, _)| *need <= Need::First).count();
                // One look a second, and one round a minute.
                pressing.min(FIRST_CHECKS).max(1 + targets().count() / 60)
            };
            let due: Vec<_> = due
                .into_iter()
                .take(count)
                .map(|(_, it)| it.clone())
                .collect();
            if !due.is_empty() {
                all.push((provider.clone(), due));
            }
        }
        all
    }

    fn need(&self, target: &Target, pace: Pace) -> Option<Need> {
        let own = self.records.get(&target.record);
        if target.stalled.is_some() && own.is_none_or(|it| it.stalled != target.stalled) {
            return Some(Need::Stalled);
        }

        let now = Instant::now();
        let zone = self.limited_zones.get(&target.zone);
        if let Some(zone) = zone {
            if zone.error.is_some() && zone.due_at() <= now {
                return Some(Need::AfterFailure);
            }
            let has_failed = own.is_some_and(|it| it.error.is_some());
            if self.losses.contains_key(&target.zone) && !has_failed {
                return Some(Need::Regular);
            }
            if pace.grants_whole_zones && !has_failed && zone.due_at() > now {
                return None;
            }
        }
        match own {
            Some(own) if own.is_doubted || own.revision != target.revision => Some(Need::First),
            Some(own) if own.due_at() > now => None,
            Some(own) if own.error.is_some() => Some(Need::AfterFailure),
            Some(_) => Some(Need::Regular),
            None => Some(Need::First),
        }
    }

    pub(super) fn note(&mut self, target: &Target, result: Result<(), WriteFailure>) {
        let check = |error| Check {
            error,
            at: Instant::now(),
            is_doubted: false,
            revision: target.revision,
            stalled: target.stalled,
        };
        let is_of_zone = result.as_ref().is_err_and(|failure| failure.is_of_zone);
        let mut error = result.err().map(|failure| failure.text);
        if self.is_limited(target) {
            let of_zone = if is_of_zone {
                error.take()
            } else if error.is_none() {
                self.losses.remove(&target.zone);
                None
            } else if self.note_loss(target) > 1 {
                error.clone()
            } else {
                None
            };
            self.limited_zones
                .insert(target.zone.clone(), check(of_zone));
            // Such a check says nothing about the record itself.
            if is_of_zone {
                error = self.records.remove(&target.record).and_then(|it| it.error);
            }
        }
        self.records.insert(target.record.clone(), check(error));
    }

    /// Notes that a record has failed, and returns how many names of its zone have lost their rights in a row.
    fn note_loss(&mut self, target: &Target) -> usize {
        // A record that has failed before is no news about the others.
        let is_loss = self
            .records
            .get(&target.record)
            .is_none_or(|check| check.error.is_none());
        if is_loss {
            self.losses
                .entry(target.zone.clone())
                .or_default()
                .insert(target.record.name.clone());
        }
        self.losses.get(&target.zone).map_or(0, BTreeSet::len)
    }

    fn is_limited(&self, target: &Target) -> bool {
        self.paces
            .get(&target.record.provider)
            .is_some_and(|pace| pace.is_limited())
    }

    pub(super) fn has_failed(&self, record: &Record) -> bool {
        let result = self
            .targets
            .get(record)
            .and_then(|target| self.result(target));
        result.is_some_and(|result| result.is_err())
    }

    /// `None` while nothing is known.
    fn result(&self, target: &Target) -> Option<Result<(), String>> {
        let own = self.records.get(&target.record);
        let (last, period) = match self.paces.get(&target.record.provider) {
            Some(pace) if pace.calls == Calls::Paused => {
                return Some(Err(format!(
                    "{}: the provider has asked for a pause",
                    target.record
                )));
            }
            Some(pace) if pace.is_limited() => {
                let zones = u32::try_from(self.limited_zones.len()).unwrap_or(u32::MAX);
                (
                    self.limited_zones.get(&target.zone)?,
                    CHECK_INTERVAL.max(pace.longest_pause.saturating_mul(zones)),
                )
            }
            _ => (own?, CHECK_INTERVAL),
        };
        if let Some(error) = last.error.as_ref().or_else(|| own?.error.as_ref()) {
            return Some(Err(error.clone()));
        }
        if last.at.elapsed() > period.saturating_mul(PERIODS) {
            return Some(Err(format!("{}: its checks are overdue", target.record)));
        }
        Some(Ok(()))
    }

    /// What the node reports of each service.
    pub(super) fn summary(&self) -> RecordChecks {
        let mut by_revision: BTreeMap<(u64, &ServiceName), Option<String>> = BTreeMap::new();
        for target in self.targets.values() {
            let error = match self.result(target) {
                Some(Ok(())) => continue,
                Some(Err(error)) => Some(error),
                None => None,
            };
            let known = by_revision
                .entry((target.revision, &target.service))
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
        let mut speakers: BTreeMap<&String, (&Target, Result<(), String>)> = BTreeMap::new();
        for target in self.targets.values() {
            let outranks = speakers
                .get(&target.zone)
                .is_none_or(|(it, _)| target.rank > it.rank);
            if outranks && let Some(result) = self.result(target) {
                speakers.insert(&target.zone, (target, result));
            }
        }
        let zones = speakers.into_iter().take(ZONES_LIMIT);
        zones
            .map(|(zone, (_, result))| (zone.clone(), result.err()))
            .collect()
    }
}

impl Target {
    fn new(service: &ServiceState, record: &Record) -> Self {
        let config = service.config();
        let standbys = config
            .regions
            .iter()
            .filter(|region| service.target() != Some(&region.name));
        Self {
            service: config.name.clone(),
            record: record.clone(),
            standbys: standbys
                .filter_map(|region| Some((region.name.clone(), config.rrset(record, region)?)))
                .collect(),
            stalled: None,
            rank: (None, false),
            revision: service.revision(),
            epoch: service.epoch(),
            zone: record.zone_place(),
        }
    }
}
