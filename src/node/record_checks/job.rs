//! One check to make: of which record, why, and at what pace its provider may be asked.

use std::time::Duration;

use tokio::time::Instant;

use quorate_providers::budget::CheckPrice;
use quorate_rules::{Epoch, Record, RegionName, RrSet, ServiceName, ServiceState};

#[derive(Debug, Clone)]
pub(super) struct Job {
    pub target: Target,
    pub reason: Reason,
    pub planned_at: Instant,
}

/// Why a check is due, the most pressing first. All but `Read` are full checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// Its service has stalled.
    Stall,
    /// The record is new or has changed, or a person's check had another result.
    Change,
    /// The credentials, or the result of another record of the zone, have changed.
    Suspicion,
    Retry,
    Turn,
    Read,
}

/// A record to check.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub service: ServiceName,
    pub record: Record,
    /// The values that a failover would write.
    pub standbys: Vec<(RegionName, RrSet)>,
    pub situation: Situation,
}

/// What matters of a service for the checks of its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Situation {
    pub revision: u64,
    pub epoch: Epoch,
    pub is_stalled: bool,
    pub is_leaving_outage: bool,
    /// The index of its open switch in the log.
    pub open_switch: Option<u64>,
    is_adopted: bool,
}

/// How often a zone's provider is asked.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    pub check_every: Duration,
    pub price: CheckPrice,
    /// The longest wait between two checks; zero if calls are not limited.
    pub longest_pause: Duration,
    pub calls: Calls,
    /// How often the credentials were read again.
    pub reloads: u64,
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

impl Target {
    pub(super) fn new(service: &ServiceState, record: &Record) -> Self {
        let config = service.config();
        let standbys = config
            .regions
            .iter()
            .filter(|region| service.primary() != Some(&region.name));
        Self {
            service: config.name.clone(),
            record: record.clone(),
            standbys: standbys
                .filter_map(|region| Some((region.name.clone(), config.rrset(record, region)?)))
                .collect(),
            situation: Situation::of(service),
        }
    }

    /// The highest one speaks for its zone: the latest open switch, or else an adopted service.
    pub(super) fn rank(&self) -> (Option<u64>, bool) {
        (self.situation.open_switch, self.situation.is_adopted)
    }
}

impl Situation {
    pub(super) fn of(service: &ServiceState) -> Self {
        Self {
            revision: service.revision(),
            epoch: service.epoch(),
            is_stalled: service.error().is_some(),
            is_leaving_outage: service.is_leaving_outage(),
            open_switch: service.open().map(|open| open.authorised.index),
            is_adopted: service.primary().is_some(),
        }
    }
}

impl Pace {
    pub(super) fn is_limited(self) -> bool {
        !self.longest_pause.is_zero()
    }

    pub(super) fn allows(self, reason: Reason) -> bool {
        self.calls == Calls::All || self.calls == Calls::OnlyUrgent && reason == Reason::Stall
    }
}
