//! The checks of one zone at one provider: which are due, and what one record's result says of the others.
//!
//! While all is well, the zone follows its [`Schedule`]. While it fails as a whole, it gets one check at a time. Records that fail
//! by themselves share one series of retries, so a thousand of them cost little more than one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::entry::Entry;
use super::failure::Failure;
use super::job::{Calls, Job, Pace, Reason, Target};
use super::{CHECK_INTERVAL, CHECK_PAUSE, RECHECK_INTERVAL};
use quorate_inspect::write_check::{Cause, WriteFailure};
use quorate_providers::budget::Schedule;
use quorate_rules::{DomainName, Record};

#[derive(Debug)]
pub(super) struct Zone {
    pub pace: Pace,
    pub entries: BTreeMap<Record, Entry>,
    /// What keeps the node from writing any record.
    pub failure: Option<Failure>,
    /// When its last check was planned.
    pub asked_at: Option<Instant>,
    /// The same for the last check that passed.
    passed_at: Option<Instant>,
    /// The same for the last retry.
    retried_at: Option<Instant>,
    /// When the last regular full check was due.
    turn_at: Instant,
    /// The names that have begun to fail since a full check passed, and the last of their errors.
    losses: BTreeSet<DomainName>,
    last_loss: String,
}

type Due<'z> = (Reason, &'z Entry);

impl Zone {
    pub(super) fn new(pace: Pace) -> Self {
        Self {
            pace,
            entries: BTreeMap::new(),
            failure: None,
            asked_at: None,
            passed_at: None,
            retried_at: None,
            turn_at: Instant::now(),
            losses: BTreeSet::new(),
            last_loss: String::new(),
        }
    }

    pub(super) fn set_pace(&mut self, pace: Pace) {
        if pace.reloads != self.pace.reloads {
            for entry in self.entries.values_mut() {
                entry.request(Reason::Suspicion);
            }
        }
        self.pace = pace;
    }

    /// The checks to make now, in order.
    pub(super) fn due(&self) -> Vec<Due<'_>> {
        if let Some(failure) = &self.failure {
            return self.due_while_failing(failure).into_iter().collect();
        }
        let mut due = self.requested();
        due.extend(self.turns());
        if due.is_empty() && has_passed(self.passed_at, Schedule::READ_EVERY) {
            let next = self.passing().min_by_key(|it| it.tried_at);
            due.extend(next.map(|it| (Reason::Read, it)));
        }
        if let Some(entry) = self.retry() {
            // Where calls are scarce, retries get every other check.
            let was_last = self.retried_at == self.asked_at;
            due.insert(if was_last { due.len() } else { 0 }, (Reason::Retry, entry));
        }
        due
    }

    /// Each attempt takes another record, in case the fault is that of one.
    fn due_while_failing(&self, failure: &Failure) -> Option<Due<'_>> {
        let entries = || self.entries.values();
        let requests = entries().filter_map(|it| it.request);
        let news = requests.filter(|it| Some(it.at) > self.asked_at);
        let users_wait = entries().any(|it| it.target.situation.is_leaving_outage);
        let is_time = failure.last_at.elapsed() >= failure.pause(users_wait);
        let reason = news.map(|it| it.reason).min();
        Some((
            reason.or(is_time.then_some(Reason::Retry))?,
            entries().min_by_key(|it| (it.failure.is_some(), it.tried_at))?,
        ))
    }

    fn requested(&self) -> Vec<Due<'_>> {
        let entries = self.entries.values();
        let mut due: Vec<_> = entries
            .filter_map(|it| Some((it.request?.reason, it)))
            .collect();
        // A new service file does not wait for the first round after a start.
        due.sort_by_key(|(reason, it)| {
            let situation = it.target.situation;
            (
                *reason,
                Reverse((situation.open_switch, situation.revision)),
            )
        });
        due
    }

    fn turns(&self) -> impl Iterator<Item = Due<'_>> {
        let turns = self.turn_at.elapsed().as_nanos() / self.turn().as_nanos();
        let period_began = Instant::now().checked_sub(self.pace.check_every);
        let is_old = move |it: &Entry| it.checked_at <= period_began;
        let mut line: Vec<_> = self
            .passing()
            .filter(|it| turns > 0 || is_old(it))
            .collect();
        line.sort_by_key(|it| it.checked_at);
        (0..)
            .zip(line)
            .take_while(move |(place, it)| *place < turns || is_old(it))
            .map(|(_, it)| (Reason::Turn, it))
    }

    fn retry(&self) -> Option<&Entry> {
        let failing = || {
            let entries = self.entries.values();
            entries.filter(|it| it.failure.is_some() && it.request.is_none())
        };
        let pause = failing().filter_map(Entry::retry_pause).min()?;
        let count = u32::try_from(failing().count()).unwrap_or(u32::MAX);
        let next = failing().max_by_key(|it| (it.pauses_waited(), Reverse(it.tried_at)))?;
        let is_time = has_passed(self.retried_at, pause.min(self.pace.check_every / count));
        (is_time && has_passed(next.tried_at, RECHECK_INTERVAL)).then_some(next)
    }

    fn passing(&self) -> impl Iterator<Item = &Entry> {
        let entries = self.entries.values();
        entries.filter(|it| it.failure.is_none() && it.request.is_none())
    }

    fn turn(&self) -> Duration {
        let schedule = Schedule {
            check_every: self.pace.check_every,
            price: self.pace.price,
            records: self.entries.len(),
        };
        schedule.turn()
    }

    pub(super) fn note(&mut self, job: &Job, result: Result<(), WriteFailure>) {
        let at = job.planned_at;
        self.asked_at = Some(at);
        match job.reason {
            Reason::Retry => self.retried_at = Some(at),
            // Turns that were missed are not made up for.
            Reason::Turn => self.turn_at = (self.turn_at + self.turn()).clamp(at - CHECK_PAUSE, at),
            _ => {}
        }
        let Some((record, mut entry)) = self.entries.remove_entry(&job.target.record) else {
            return;
        };
        entry.tried_at = Some(at);
        match result {
            Ok(()) if job.reason == Reason::Read => self.passed_at = Some(at),
            Ok(()) => self.note_pass(job, &mut entry),
            Err(found) => self.note_failure(job, &mut entry, found),
        }
        self.entries.insert(record, entry);
    }

    fn note_pass(&mut self, job: &Job, entry: &mut Entry) {
        self.passed_at = Some(job.planned_at);
        self.losses.clear();
        entry.note_checked(job);
        entry.has_failed_zone = false;
        if self.failure.take().is_some() {
            self.suspect(|it| it.has_failed_zone);
        }
        if entry.failure.take().is_some() && job.reason != Reason::Suspicion {
            self.suspect(|it| it.failure.is_some());
        }
    }

    fn note_failure(&mut self, job: &Job, entry: &mut Entry, found: WriteFailure) {
        if found.cause == Cause::Record {
            entry.has_failed_zone = false;
        } else if self.failure.is_some() || !entry.has_failed_zone {
            entry.has_failed_zone |= self.failure.is_none();
            Failure::note(&mut self.failure, found);
            return;
        }

        if entry.failure.is_none() {
            self.losses.insert(entry.target.record.name.clone());
            self.last_loss.clone_from(&found.why);
            // A name that was never granted is no news about the others.
            if entry.checked_at.is_some() && job.reason != Reason::Suspicion {
                self.suspect(|it| it.failure.is_none());
            }
        } else {
            // A zone that fails tries such a record only when all have failures of their own. Those are newer.
            self.failure = None;
        }
        entry.note_checked(job);
        Failure::note(&mut entry.failure, found);
    }

    fn suspect(&mut self, is_meant: impl Fn(&Entry) -> bool) {
        let entries = self.entries.values_mut();
        for entry in entries.filter(|it| it.request.is_none() && is_meant(it)) {
            entry.request(Reason::Suspicion);
        }
    }

    pub(super) fn is_unasked_for(&self, time: Duration) -> bool {
        has_passed(self.asked_at, time)
    }

    /// Whether the node could write each record; `None` while nothing is known. A pass ends when the zone's checks are overdue.
    pub(super) fn results(
        &self,
        is_overdue: bool,
    ) -> impl Iterator<Item = (&Target, Option<Result<(), String>>)> {
        let entries = self.entries.values();
        entries.map(move |entry| (&entry.target, self.result(entry, is_overdue)))
    }

    fn result(&self, entry: &Entry, is_overdue: bool) -> Option<Result<(), String>> {
        let record = &entry.target.record;
        if self.pace.calls == Calls::Paused {
            return Some(Err(format!("{record}: the provider has asked for a pause")));
        }
        if let Some(failure) = self.failure.as_ref().or(entry.failure.as_ref()) {
            return Some(Err(format!("{record}: {}", failure.why)));
        }
        // A round over many records may take long. Until it reaches a record, the others speak for it.
        if entry.request.is_some() && self.losses.len() > 1 {
            return Some(Err(format!("{record}: {}", self.last_loss)));
        }
        let must_wait = || self.pace.is_limited() || entry.added_at.elapsed() > CHECK_INTERVAL;
        if entry.checked_at.is_none() && !(must_wait() && self.passed_at.is_some()) {
            return None;
        }
        if is_overdue {
            return Some(Err(format!("{record}: its checks are overdue")));
        }
        Some(Ok(()))
    }

    /// A single failure may be a lost packet, unless the leader has noticed it too.
    pub(super) fn certain_failure<'z>(&'z self, entry: &'z Entry) -> Option<&'z Failure> {
        let mut failures = self.failure.iter().chain(&entry.failure);
        failures.find(|it| it.last_at > it.first_at || entry.target.situation.is_stalled)
    }
}

/// Whether so much time has passed since an event, or the event has never happened.
fn has_passed(since: Option<Instant>, time: Duration) -> bool {
    since.is_none_or(|it| it.elapsed() >= time)
}
