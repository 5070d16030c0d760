//! Brings the incidents up to date after an entry.
//!
//! An entry costs a look at the services that it names. What changes without such an entry is found by a sweep over all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::decision::switch::Intent;
use crate::health::report::{Outcome, Report};
use crate::incident::book::{FailingRun, Incident, Incidents, SAME_OUTAGE, Track};
use crate::incident::clock::Moment;
use crate::incident::impact::{Impact, Move};
use crate::incident::periods::{Availability, Periods};
use crate::model::names::{LogTime, RegionName, ServiceName, millis};
use crate::model::stamp::Stamp;
use crate::state::command::Action;
use crate::state::{ServiceState, State};

const SWEEP_INTERVAL: Duration = Duration::from_secs(2);
/// The longest span for which availability is known.
const WEEK: Duration = Duration::from_hours(7 * 24);
/// A failover that has not come this long after the verdict is held by a rule.
const HELD_AFTER: Duration = Duration::from_secs(3);

impl State {
    /// The incidents by their numbers, which rise.
    pub fn incidents(&self) -> &BTreeMap<u64, Incident> {
        &self.incidents.by_id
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

    pub(crate) fn follow_incidents(&mut self, stamp: Stamp, action: &Action) {
        let mut book = std::mem::take(&mut self.incidents);
        book.clock.advance(stamp);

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
            | Action::RemoveService { service } => named.extend([service]),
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

        for run in &report.runs {
            let Some(endpoint) = self.endpoints.get(&run.endpoint) else {
                continue;
            };
            named.insert(&endpoint.service);
            let is_failing = run.outcome == Outcome::Fail;
            if let Some(runs) = book.failing.get_mut(&run.endpoint) {
                runs.retain(|known| known.node != node || is_failing && known.number == run.number);
            }
            if is_failing && let Some(service) = self.services.get(&endpoint.service) {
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

        let mut first_failures = BTreeMap::new();
        for (region, verdict) in service.verdicts() {
            if let Some(down) = verdict.down_since()
                && book
                    .current(name, region)
                    .is_none_or(|(_, it)| it.ended.is_some())
            {
                let impact = self.new_impact(book, service, region, down);
                first_failures.insert(region, impact.first_failure);
                book.add(name, region, impact);
            }
        }

        let Some(track) = book.tracks.get_mut(name) else {
            return;
        };
        let mut affected_from = now.elapsed;
        let mut affected_until = 0;
        track.incidents.retain(|(region, id)| {
            let Some(impact) = book
                .by_id
                .get_mut(id)
                .and_then(|it| it.services.get_mut(name))
            else {
                return false;
            };
            self.follow_verdict(impact, service, region, now);
            impact.follow_switches(service, region, &book.clock, self.log_time);
            impact.follow_users(service, region, &book.clock, self.log_time);

            let from = first_failures.get(region).unwrap_or(&now).elapsed;
            impact
                .affected
                .expect(from, impact.exposed_until, now.elapsed);
            if from < impact.exposed_until {
                affected_from = affected_from.min(from);
                affected_until = affected_until.max(impact.exposed_until);
            }

            impact
                .ended
                .is_none_or(|ended| now.since(ended) < SAME_OUTAGE)
                || impact.moves.iter().any(Move::is_open)
                || !impact.is_removed && impact.awaits_way_back(region)
        });
        track
            .affected
            .expect(affected_from, affected_until, now.elapsed);
        track
            .affected
            .forget_before(now.elapsed.saturating_sub(millis(WEEK)));
    }

    fn follow_verdict(
        &self,
        impact: &mut Impact,
        service: &ServiceState,
        region: &RegionName,
        now: Moment,
    ) {
        let Some(down) = service.down_since(region) else {
            if impact.ended.is_none() {
                impact.ended = Some(now);
                impact.is_removed = service.config().region(region).is_none();
                impact.is_worked_around = !service.dropped_in(region).is_empty();
            }
            return;
        };
        let is_held = service.is_active(region)
            && !service.is_only_observed()
            && self.log_time.since(down) >= HELD_AFTER;
        if is_held && impact.held_by.is_none() {
            impact.held_by = self.failover_status(service).blocked_by();
        }
    }

    fn new_impact(
        &self,
        book: &Incidents,
        service: &ServiceState,
        region: &RegionName,
        down: LogTime,
    ) -> Impact {
        let verdict = book.clock.moment(down);

        // One site, or a spare probe, may have failed for days. The outage began with the runs that completed the quorum.
        let runs = service
            .probes(region)
            .filter_map(|(_, id)| book.failing.get(id));
        let beginnings: Vec<_> = runs.flatten().map(|run| run.began).collect();
        let last = beginnings.iter().max().copied().unwrap_or(verdict);
        let spread = service.detection_time(region);
        let together = beginnings
            .into_iter()
            .filter(|it| last.since(*it) <= spread);
        let first_failure = together.fold(verdict, Ord::min);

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
        }
    }
}

/// Ends the outages of a service that was removed.
fn forget_service(book: &mut Incidents, name: &ServiceName, at: LogTime) {
    let now = book.clock.moment(at);
    for (_, id) in book.tracks.remove(name).unwrap_or_default().incidents {
        if let Some(impact) = book
            .by_id
            .get_mut(&id)
            .and_then(|it| it.services.get_mut(name))
            && impact.ended.is_none()
        {
            impact.ended = Some(now);
            impact.is_removed = true;
            impact.affected.expect(now.elapsed, 0, now.elapsed);
        }
    }
}
