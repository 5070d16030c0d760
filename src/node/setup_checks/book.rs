//! Which service's set-up is to be checked next, and what the node has found so far.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use quorate_leader::RefusedServices;
use quorate_rules::{
    LeaderRound, ServiceName, ServiceState, Services, SetupFinding, SetupOutcome, SetupReport,
    Verdict,
};
use quorate_setup_checks::Checked;

/// The time between two checks that pass.
pub(super) const INTERVAL: Duration = Duration::from_hours(1);
/// A new finding counts when a check so much later has it too. That is longer than services share the check of a zone.
pub(super) const CONFIRMATION: Duration = Duration::from_secs(5);
/// The longest pause after a failure, so that a mend shows within a minute.
const AFTER_FAILURE: Duration = Duration::from_secs(30);
/// The same after other findings, and after a check that had to leave a region out.
const AFTER_DOUBT: Duration = Duration::from_mins(5);
/// Up to those, the pause is this part of the time for which the result has been the same.
const AGE_DIVISOR: u32 = 2;

#[derive(Debug, Default)]
pub struct Book {
    services: Services,
    entries: BTreeMap<ServiceName, Entry>,
    /// The entries that no check is under way for. Of those that came together, the oldest file is the first.
    queue: BTreeSet<(Instant, u64, ServiceName)>,
    /// The highest one that it has seen.
    revision: u64,
    /// What the latest leader has found.
    refused: Option<(LeaderRound, RefusedServices)>,
    is_reported: bool,
}

#[derive(Debug)]
struct Entry {
    revision: u64,
    /// `None` before the first result for this revision.
    confirmed: Option<Vec<SetupFinding>>,
    /// The last result, and when its check began.
    last: Option<(Checked, Instant)>,
    /// Since when the results have been the same.
    same_since: Instant,
    /// As [`progress`], at the last look.
    progress: usize,
    /// Its place in the queue.
    due_at: Instant,
}

impl Book {
    pub(super) fn follow(&mut self, services: Services, now: Instant) {
        let before = std::mem::replace(&mut self.services, services.clone());
        for name in services.changed_since(&before) {
            let service = services.get(&name);
            let revision = service.map_or(0, ServiceState::revision);
            // An observed service is never protected. Its drill has the checks.
            let service = service.filter(|it| !it.config().observe_only);
            if self
                .entries
                .get(&name)
                .is_none_or(|it| it.revision != revision)
            {
                self.is_reported &= revision <= self.revision && !self.entries.contains_key(&name);
                self.revision = self.revision.max(revision);
                self.remove(&name);
                if let Some(service) = service {
                    self.entries.insert(name.clone(), Entry::new(service, now));
                    self.schedule(&name, now);
                }
            } else if let (Some(entry), Some(service)) = (self.entries.get_mut(&name), service) {
                let before = std::mem::replace(&mut entry.progress, progress(service));
                let was_partial = entry.last.as_ref().is_some_and(|(it, _)| it.is_partial);
                if was_partial && entry.progress > before {
                    self.schedule(&name, now);
                }
            }
        }
    }

    /// The service whose check is due first. It is not due again before [`Self::note`] has its result.
    pub(super) fn begin_next(&mut self, now: Instant) -> Option<ServiceState> {
        loop {
            self.queue.first().filter(|(due_at, ..)| *due_at <= now)?;
            let (.., name) = self.queue.pop_first()?;
            let service = self.services.get(&name)?;
            // A failover needs the node and the standby, and its records are on their way.
            let has_result = self.entries.get(&name)?.confirmed.is_some();
            let is_busy = service
                .primary()
                .is_some_and(|it| service.verdict(it) == Verdict::Down);
            if !(has_result && is_busy) {
                return Some(service.clone());
            }
            self.schedule(&name, now + AFTER_FAILURE);
        }
    }

    /// `began` is when the check began.
    pub(super) fn note(
        &mut self,
        service: &ServiceState,
        began: Instant,
        checked: &Checked,
        now: Instant,
    ) {
        let name = &service.config().name;
        let entry = self.entries.get_mut(name);
        let Some(entry) = entry.filter(|it| it.revision == service.revision()) else {
            return;
        };
        let before = entry.confirmed.clone();
        let pause = entry.note(began, checked, now);
        if entry.confirmed != before {
            self.is_reported = false;
            log_change(name, before.as_deref(), entry.confirmed.as_deref());
        }
        self.schedule(name, now + pause);
    }

    /// What this node has found as the leader of `term`.
    pub(super) fn note_refused(&mut self, term: u64, services: RefusedServices) {
        let number = match &self.refused {
            Some((round, known)) if round.term == term && *known == services => return,
            Some((round, _)) if round.term == term => round.number + 1,
            _ => 0,
        };
        self.repeat_refused(LeaderRound { term, number }, services);
    }

    /// Takes a leader's findings, unless later ones are known.
    pub(super) fn repeat_refused(&mut self, round: LeaderRound, services: RefusedServices) {
        if self
            .refused
            .as_ref()
            .is_none_or(|(known, _)| *known < round)
        {
            self.refused = Some((round, services));
            self.is_reported = false;
        }
    }

    /// What the node reports, if that has changed.
    pub(super) fn take_news(&mut self) -> Option<SetupReport> {
        if std::mem::replace(&mut self.is_reported, true) {
            return None;
        }
        let unchecked = self.entries.values().filter(|it| it.confirmed.is_none());
        let first_unchecked = unchecked.map(|it| it.revision).min();
        let with_findings = self.entries.iter().filter_map(|(name, entry)| {
            let findings = entry.confirmed.as_ref().filter(|it| !it.is_empty())?;
            Some((name.clone(), findings.clone()))
        });
        let mut services: BTreeMap<_, _> = with_findings.collect();
        for (name, finding) in self.refused.iter().flat_map(|(_, services)| services) {
            let findings = services.entry(name.clone()).or_default();
            findings.push(finding.clone());
        }
        Some(SetupReport {
            revision: first_unchecked.map_or(self.revision, |it| it.saturating_sub(1)),
            services,
            leader_round: self.refused.as_ref().map(|(round, _)| *round),
        })
    }

    fn schedule(&mut self, name: &ServiceName, at: Instant) {
        if let Some(entry) = self.entries.get_mut(name) {
            let earlier = std::mem::replace(&mut entry.due_at, at);
            self.queue.remove(&(earlier, entry.revision, name.clone()));
            self.queue.insert((at, entry.revision, name.clone()));
        }
    }

    fn remove(&mut self, name: &ServiceName) {
        if let Some(entry) = self.entries.remove(name) {
            self.queue
                .remove(&(entry.due_at, entry.revision, name.clone()));
        }
    }
}

impl Entry {
    fn new(service: &ServiceState, now: Instant) -> Self {
        Self {
            revision: service.revision(),
            confirmed: None,
            last: None,
            same_since: now,
            progress: progress(service),
            due_at: now,
        }
    }

    /// A new finding must be seen twice, and its end counts at once. Returns the pause until the next check.
    fn note(&mut self, began: Instant, checked: &Checked, now: Instant) -> Duration {
        let (last, last_began) = self.last.take().unzip();
        if last.as_ref() != Some(checked) {
            self.same_since = now;
        }
        let is_later = last_began.is_some_and(|at| began >= at + CONFIRMATION);
        let seen = last.iter().filter(|_| is_later).flat_map(|it| &it.findings);
        let known = self.confirmed.iter().flatten().chain(seen);
        let is_known = |finding: &SetupFinding| {
            let mut known = known.clone();
            known.any(|it| it.subject() == finding.subject() && it.outcome >= finding.outcome)
        };
        let (mut confirmed, new): (Vec<_>, Vec<_>) =
            checked.findings.iter().cloned().partition(is_known);

        // What has become worse still holds as it was.
        let earlier = self.confirmed.iter().flatten();
        let is_worse = |old: &&SetupFinding| new.iter().any(|it| it.subject() == old.subject());
        confirmed.extend(earlier.filter(is_worse).cloned());
        let may_fail = new.iter().any(|it| it.outcome != SetupOutcome::Unknown);
        if self.confirmed.is_some() || !may_fail {
            self.confirmed = Some(confirmed);
        }
        self.last = Some((checked.clone(), began));

        let worst = checked.findings.iter().map(|it| it.outcome).max();
        let longest = match worst {
            _ if !new.is_empty() => CONFIRMATION,
            Some(SetupOutcome::Failed) => AFTER_FAILURE,
            None if !checked.is_partial => return INTERVAL,
            None | Some(SetupOutcome::Expiring | SetupOutcome::Unknown) => AFTER_DOUBT,
        };
        ((now - self.same_since) / AGE_DIVISOR).clamp(CONFIRMATION, longest)
    }
}

/// It grows when a check could see more than before: a region comes up, or the records are adopted.
fn progress(service: &ServiceState) -> usize {
    let regions = service.config().regions.iter();
    let up = regions.filter(|it| service.verdict(&it.name) == Verdict::Up);
    up.count() + usize::from(service.primary().is_some())
}

fn log_change(
    service: &ServiceName,
    before: Option<&[SetupFinding]>,
    now: Option<&[SetupFinding]>,
) {
    let (before, now) = (before.unwrap_or_default(), now.unwrap_or_default());
    for finding in now.iter().filter(|it| !before.contains(it)) {
        warn!(%service, check = finding.check.word(), "a check of the set-up does not pass: {finding}");
    }
    if now.is_empty() && !before.is_empty() {
        info!(%service, "the checks of the set-up pass again");
    }
}
