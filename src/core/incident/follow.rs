//! Brings the incidents up to date after an entry.
//!
//! An entry costs a look at the services that it names. What changes without such an entry is found by a sweep over all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::decision::switch::Intent;
use crate::health::report::{Outcome, Report};
use crate::incident::book::{FailingRun, Incident, Incidents, Track};
use crate::incident::clock::Moment;
use crate::incident::impact::{HELD_AFTER, Impact};
use crate::incident::periods::{Availability, Periods};
use crate::model::names::{LogTime, RegionName, ServiceName, millis};
use crate::model::service::Region;
use crate::model::stamp::Stamp;
use crate::state::command::Action;
use crate::state::{ServiceState, State};

const SWEEP_INTERVAL: Duration = Duration::from_secs(2);
/// The longest span for which availability is known.
const WEEK: Duration = Duration::from_hours(7 * 24);

impl State {
    /// The incidents by their numbers, which rise.
    pub fn incidents(&self) -> &BTreeMap<u64, Incident> {
        &self.incidents.by_id
    }

    /// From when to when the log stood still during an incident, so that nothing could be decided.
    pub fn standstills(&self, incident: &Incident) -> impl Iterator<Item = (Moment, Moment)> {
        let began = incident.began();
        let ended = incident.ended();
        let all = self.incidents.standstills.iter().copied();
        all.filter(move |(from, until)| began < *until && ended.is_none_or(|ended| *from < ended))
    }

    /// The moment of the last entry.
    pub fn moment(&self) -> Moment {
        self.incidents.clock.moment(self.log_time)
    }

    /// How a service did in the last `span`, which is a week at most.
    pub fn availability(&self, service: &ServiceState, span: Duration) -> Availability {
        let Some(track) = self.incidents.tracks.get(&service.config().name) else {
            return Availability::default();
        };
        let now = self.moment();
        let from = now.before(span.min(WEEK)).elapsed.max(track.known_since);
        Availability {
            known: Duration::from_millis(now.elapsed.saturating_sub(from)),
            affected: track.affected.sum(from, now.elapsed),
        }
    }

    /// At the entry that is being applied: for how long a region has been failing, and for how long all of it has been dead.
    pub(crate) fn outage_ages(
        &self,
        service: &ServiceState,
        region: &Region,
        stamp: Stamp,
    ) -> [Option<Duration>; 2] {
        let track = self.incidents.tracks.get(&service.config().name);
        let Some(ledger) = track.and_then(|track| track.ledgers.get(&region.name)) else {
            return [None; 2];
        };
        let mut clock = self.incidents.clock;
        clock.advance(stamp);
        let now = clock.moment(stamp.at).elapsed;
        [ledger.down.open_since(), ledger.whole(region).open_since()]
            .map(|since| Some(Duration::from_millis(now.saturating_sub(since?))))
    }

    pub(crate) fn follow_incidents(&mut self, stamp: Stamp, action: &Action) {
        let mut book = std::mem::take(&mut self.incidents);
        let before = book.clock;
        book.clock.advance(stamp);
        if let Some((from, until)) = book.clock.standstill_since(&before)
            && self.dates_outages()
        {
            book.note_standstill(from, until);
        }

        let mut named = BTreeSet::new();
        match action.inner() {
            Action::Reports(reports) => {
                for report in reports {
                    self.note_failing_runs(&mut book, report, &mut named);
                }
            }
            Action::ApplyService { service, .. } => named.extend([&service.name]),
            Action::Authorise(Intent { service, .. })
            | Action::Delivery { service, .. }
            | Action::Step { service, .. }
            | Action::Intervene { service, .. }
            | Action::Written { service, .. }
            | Action::Observed { service, .. }
            | Action::TtlFound { service, .. }
            | Action::RemoveService { service } => named.extend([service]),
            Action::RaiseVersion(_) if self.dates_outages() => named.extend(self.services.keys()),
            _ => {}
        }
        for name in named {
            match self.services.get(name) {
                Some(service) => self.follow_service(&mut book, service),
                None => forget_service(&mut book, name, stamp.at),
            }
        }

        if stamp.at.since(book.swept) >= SWEEP_INTERVAL {
            book.swept = stamp.at;
            self.sweep_witnesses(&mut book);
            let now = book.clock.moment(stamp.at).elapsed;
            book.caches.retain(|name, caches| {
                self.services.contains_key(name) || caches.seconds_left(now) > 0
            });
            book.failing.retain(|id, runs| {
                runs.retain(|run| self.voters.contains_key(&run.node));
                !runs.is_empty() && self.endpoints.contains_key(id)
            });
            for service in self.services.values() {
                self.follow_service(&mut book, service);
            }
        }
        self.incidents = book;
    }

    /// Notes when each run of failures began, and adds the services of the report to `named`.
    fn note_failing_runs<'s>(
        &'s self,
        book: &mut Incidents,
        report: &Report,
        named: &mut BTreeSet<&'s ServiceName>,
    ) {
        let node = report.node;
        let observations = self.observations.get(&node);
        if observations.is_none_or(|accepted| accepted.seq != report.seq) {
            return;
        }
        let received = book
            .clock
            .moment(self.log_time)
            .before(Duration::from_millis(report.waited));
        if self.dates_outages() {
            self.note_timing(book, report, received.elapsed, named);
        }

        for run in &report.runs {
            let Some(endpoint) = self.endpoints.get(&run.endpoint) else {
                continue;
            };
            let service = self.services.get(&endpoint.service);
            // Once nodes date their failures, the figures follow from streaks and verdicts. Most runs bring neither.
            if book.horizon.is_none()
                || service.is_some_and(|service| service.has_verdict_of(self.log_time))
            {
                named.insert(&endpoint.service);
            }

            let is_failing = run.outcome == Outcome::Fail;
            if let Some(runs) = book.failing.get_mut(&run.endpoint) {
                runs.retain(|known| known.node != node || is_failing && known.number == run.number);
            }
            if is_failing && let Some(service) = service {
                let runs = book.failing.entry(run.endpoint).or_default();
                if runs.iter().all(|known| known.node != node) {
                    // The earlier failures of the run had no leader to go to.
                    let interval = service.config().policy.confirm_interval(&endpoint.probe);
                    let began =
                        received.before(interval.saturating_mul(run.count.saturating_sub(1)));
                    runs.push(FailingRun {
                        node,
                        number: run.number,
                        began,
                    });
                }
            }
        }
    }

    fn follow_service(&self, book: &mut Incidents, service: &ServiceState) {
        let name = &service.config().name;
        let now = book.clock.moment(self.log_time);
        if !book.tracks.contains_key(name) {
            let track = Track {
                known_since: now.elapsed,
                ..Track::default()
            };
            book.tracks.insert(name.clone(), track);
        }

        if self.dates_outages() {
            self.follow_caches(book, service);
        }
        if book.horizon.is_some() {
            self.count_service(book, service);
        } else {
            self.follow_verdicts(book, service);
        }
        if let Some(track) = book.tracks.get_mut(name) {
            track
                .affected
                .forget_before(now.elapsed.saturating_sub(millis(WEEK)));
        }
    }

    pub(super) fn note_holding_rule(
        &self,
        impact: &mut Impact,
        service: &ServiceState,
        region: &RegionName,
    ) {
        let Some(down) = service.down_since(region) else {
            return;
        };
        let is_held = service.is_active(region)
            && !service.is_only_observed()
            && self.log_time.since(down) >= HELD_AFTER;
        if is_held && impact.held_by.is_none() {
            impact.held_by = self.failover_status(service).blocked_by();
        }
    }

    pub(super) fn new_impact(
        &self,
        book: &Incidents,
        service: &ServiceState,
        region: &RegionName,
        first_failure: Moment,
        verdict: Moment,
    ) -> Impact {
        // A person may have been faster than the verdict.
        let is_earlier = |at| book.clock.moment(at).elapsed <= first_failure.elapsed;
        // A switch that was still pending belongs to the outage, which its fence may even have caused.
        let mut settled = service.switches().filter(|switch| !switch.is_pending());
        let before = settled.find(|switch| {
            let since = switch
                .took_effect()
                .or(switch.superseded)
                .unwrap_or(switch.authorised);
            switch.from.is_none() || is_earlier(since.at)
        });

        let failing = self.failing_probes(service, region).into_iter();
        let mut reasons = failing.filter_map(|it| Some(&it.run?.reason));
        Impact {
            first_failure,
            reason: reasons
                .find(|it| !it.is_empty())
                .cloned()
                .unwrap_or_default(),
            verdict,
            tally: self.tally(service, region),
            relapses: 0,
            first_relapses: vec![],
            is_worked_around: false,
            ended: None,
            is_removed: false,
            ttl: service.longest_ttl(),
            is_partial: service.is_partly_up(region)
                || service
                    .placement()
                    .is_some_and(|it| it.regions().count() > 1),
            held_by: None,
            moves: vec![],
            omitted_moves: 0,
            exposed_until: service.cached_until(region, &book.clock),
            affected: Periods::default(),
            epoch: before.map_or(service.epoch(), |switch| switch.epoch),
            waves: None,
        }
    }
}

impl ServiceState {
    /// Whether the verdict on a region or a server changed at this time.
    fn has_verdict_of(&self, at: LogTime) -> bool {
        let servers = self
            .health
            .servers()
            .values()
            .flat_map(|region| region.each.values());
        self.verdicts()
            .values()
            .chain(servers)
            .any(|current| current.since == at)
    }
}

/// Ends the outages of a service that was removed.
fn forget_service(book: &mut Incidents, name: &ServiceName, at: LogTime) {
    let now = book.clock.moment(at);
    if let Some(caches) = book.caches.get_mut(name) {
        caches.run_out(now.elapsed);
    }
    for (_, id) in book
        .tracks
        .get(name)
        .into_iter()
        .flat_map(|track| &track.incidents)
    {
        if let Some(impact) = book
            .by_id
            .get_mut(id)
            .and_then(|it| it.services.get_mut(name))
        {
            impact.end_by_removal(now);
        }
    }
    book.tracks.remove(name);
}
