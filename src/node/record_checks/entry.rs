//! What a node knows of one record, and which changes of its service ask for a check.

use std::time::Duration;

use tokio::time::Instant;

use super::failure::Failure;
use super::job::{Job, Reason, Situation, Target};
use quorate_rules::ServiceState;

#[derive(Debug)]
pub(super) struct Entry {
    pub target: Target,
    pub added_at: Instant,
    /// Its last check of any kind.
    pub tried_at: Option<Instant>,
    /// Its last check that said whether it can be written.
    pub checked_at: Option<Instant>,
    pub failure: Option<Failure>,
    /// A check out of turn.
    pub request: Option<Request>,
    /// Whether its check has made the zone fail. If that recurs although another record has passed, the fault is its own.
    pub has_failed_zone: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Request {
    pub reason: Reason,
    pub at: Instant,
}

impl Entry {
    pub(super) fn new(target: Target) -> Self {
        let reason = if target.situation.is_stalled {
            Reason::Stall
        } else {
            Reason::Change
        };
        let at = Instant::now();
        Self {
            target,
            added_at: at,
            tried_at: None,
            checked_at: None,
            failure: None,
            request: Some(Request { reason, at }),
            has_failed_zone: false,
        }
    }

    pub(super) fn follow(&mut self, service: &ServiceState, zone_fails: bool) {
        let (old, new) = (self.target.situation, Situation::of(service));
        if old == new {
            return;
        }
        self.target = Target::new(service, &self.target.record);

        let is_new_epoch = old.epoch != new.epoch;
        let has_switched = new.open_switch.is_none() && (is_new_epoch || old.open_switch.is_some());
        // The members of a pool that have become standbys were not checked yet.
        let has_new_standbys = has_switched && !self.target.record.rtype.is_in_dns();
        let leader_succeeded = has_switched || old.is_stalled && !new.is_stalled;
        let may_be_repaired = leader_succeeded && (zone_fails || self.failure.is_some());
        if new.is_stalled && (is_new_epoch || !old.is_stalled) {
            self.request(Reason::Stall);
        } else if old.revision != new.revision || has_new_standbys || may_be_repaired {
            self.request(Reason::Change);
        }
    }

    pub(super) fn request(&mut self, reason: Reason) {
        self.request = Some(Request {
            reason: self.request.map_or(reason, |it| it.reason.min(reason)),
            at: Instant::now(),
        });
    }

    /// Notes that a check has ended with a result for this record. A request that came meanwhile stays.
    pub(super) fn note_checked(&mut self, job: &Job) {
        self.checked_at = Some(job.planned_at);
        self.request.take_if(|it| it.at <= job.planned_at);
    }

    /// `None` unless it fails.
    pub(super) fn retry_pause(&self) -> Option<Duration> {
        let users_wait = self.target.situation.is_leaving_outage;
        Some(self.failure.as_ref()?.pause(users_wait))
    }

    /// How many of its pauses have passed since it last failed.
    pub(super) fn pauses_waited(&self) -> Option<u128> {
        let waited = self.failure.as_ref()?.last_at.elapsed();
        Some(waited.as_millis() / self.retry_pause()?.as_millis())
    }
}
