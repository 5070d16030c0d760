//! Brings the incidents up to date after an entry.

use quorate_rules::State;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_rules::{
    Action, Moment, Outcome, RegionName, Report, Response, ServiceName, ServiceState, millis,
};

use crate::incident::book::{FailingRun, Incident, Incidents, Track};
use crate::incident::exposure::cached_until;
use crate::incident::impact::{HELD_AFTER, Impact};
use crate::incident::periods::{Availability, Periods};
use crate::state::ClusterState;
use crate::status::forecast::failing_probes;
use crate::status::service::failover_status;

/// For how long a track keeps the times at which users were affected. `downtime` has the earlier ones.
const WEEK: Duration = Duration::from_hours(7 * 24);

impl ClusterState {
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
}

impl Incidents {
    /// `None` if the action is not about incidents.
    pub(crate) fn apply(&mut self, rules: &State, action: &Action) -> Option<Response> {
        let noted = match action {
            Action::TtlFound {
                service,
                record,
                ttl,
            } => {
                let caches = self.caches.get_mut(service);
                caches.map(|caches| caches.set_found_ttl(record, *ttl))
            }
            Action::Forwarded { service, servers } => {
                let caches = self.caches.get_mut(service);
                caches.map(|caches| caches.note_forwarded(servers, rules.moment().elapsed))
            }
            _ => return None,
        };
        Some(Response::done_if(noted.is_some()))
    }

    pub(crate) fn follow_entry(
        &mut self,
        rules: &State,
        action: &Action,
        standstill: Option<(Moment, Moment)>,
    ) {
        if let Some((from, until)) = standstill
            && rules.version().number.dates_outages()
        {
            self.note_standstill(from, until);
            for name in rules.services().keys() {
                if let Some(caches) = self.caches.get_mut(name) {
                    caches.end_forwarding(from.elapsed);
                }
            }
        }
        if let Action::Reports(reports) = action {
            if self.downtime_since.is_none() && !rules.version().number.hashes_telling() {
                self.downtime_since = Some(rules.moment().before(WEEK).wall);
            }
            for report in reports
                .iter()
                .filter(|report| rules.electorate().has_accepted(report))
            {
                self.note_failing_runs(rules, report);
            }
        }
    }

    /// Notes when each run of failures began.
    fn note_failing_runs(&mut self, rules: &State, report: &Report) {
        let node = report.node;
        let received = rules.outages().clock.arrival_of(report, rules.log_time());
        for run in &report.runs {
            let Some(endpoint) = rules.endpoints().get(&run.endpoint) else {
                continue;
            };
            let is_failing = run.outcome == Outcome::Fail;
            if let Some(runs) = self.failing.get_mut(&run.endpoint) {
                runs.retain(|known| known.node != node || is_failing && known.number == run.number);
            }
            if is_failing && let Some(service) = rules.services().get(&endpoint.service) {
                let runs = self.failing.entry(run.endpoint).or_default();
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

    /// Forgets what was kept of removed services, nodes and probes.
    pub(crate) fn sweep(&mut self, rules: &State) {
        let now = rules.moment().elapsed;
        self.caches.retain(|name, caches| {
            rules.services().contains_key(name) || caches.seconds_left(now) > 0
        });
        self.failing.retain(|id, runs| {
            runs.retain(|run| rules.voters().contains_key(&run.node));
            !runs.is_empty() && rules.endpoints().contains_key(id)
        });
    }

    /// Returns the regions that were removed from the service, and of which no incident needs anything any more.
    pub(crate) fn follow_service(&mut self, rules: &State, name: &ServiceName) -> Vec<RegionName> {
        let now = rules.moment();
        let Some(service) = rules.services().get(name) else {
            self.forget_service(name, now);
            return vec![];
        };
        if !self.tracks.contains_key(name) {
            self.tracks.insert(
                name.clone(),
                Track {
                    known_since: now.elapsed,
                    ..Track::default()
                },
            );
        }

        let has_had_deploy = !self.tracks[name].deploys.is_empty();
        if (has_had_deploy || service.deploying_since().is_some())
            && let Some(track) = self.tracks.get_mut(name)
        {
            track.deploys.follow(rules, service);
        }

        let follower = Follower { rules };
        if rules.version().number.dates_outages() {
            follower.follow_caches(self, service);
        }
        let mut forgotten = vec![];
        if rules.outages().horizon.is_some() {
            forgotten = follower.count_service(self, service);
        } else {
            follower.follow_verdicts(self, service);
        }
        if let Some(track) = self.tracks.get_mut(name) {
            track
                .affected
                .forget_before(oldest_needed(rules, name, WEEK));
        }
        forgotten
    }

    /// Ends the outages of a service that was removed.
    fn forget_service(&mut self, name: &ServiceName, now: Moment) {
        if let Some(caches) = self.caches.get_mut(name) {
            caches.run_out(now.elapsed);
        }
        for (_, id) in self
            .tracks
            .get(name)
            .into_iter()
            .flat_map(|track| &track.incidents)
        {
            if let Some(impact) = self
                .by_id
                .get_mut(id)
                .and_then(|incident| incident.services.get_mut(name))
            {
                impact.end_by_removal(now);
            }
        }
        self.tracks.remove(name);
    }
}

/// The time that lies `kept` back. After a long standstill or a restore, older times may not be final yet, and must stay.
pub(super) fn oldest_needed(rules: &State, service: &ServiceName, kept: Duration) -> u64 {
    let oldest = rules.moment().elapsed.saturating_sub(millis(kept));
    let counted = rules.outages().services.get(service);
    match counted.and_then(|outages| outages.settled) {
        Some(settled) if !rules.version().number.hashes_telling() => oldest.min(settled),
        _ => oldest,
    }
}

/// Reads the rules' state while the incidents change.
pub(super) struct Follower<'a> {
    pub rules: &'a State,
}

impl Follower<'_> {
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
            && self.rules.log_time().since(down) >= HELD_AFTER;
        if is_held && impact.held_by.is_none() {
            impact.held_by = failover_status(self.rules, service).blocked_by();
        }
    }

    pub(super) fn new_impact(
        &self,
        service: &ServiceState,
        region: &RegionName,
        first_failure: Moment,
        verdict: Moment,
    ) -> Impact {
        // A person may have been faster than the verdict.
        let is_earlier =
            |at| self.rules.outages().clock.moment(at).elapsed <= first_failure.elapsed;
        // A switch that was still pending belongs to the outage, which its fence may even have caused.
        let mut settled = service.switches().filter(|switch| !switch.is_pending());
        let before = settled.find(|switch| {
            let since = switch
                .took_effect()
                .or(switch.superseded)
                .unwrap_or(switch.authorised);
            switch.from.is_none() || is_earlier(since.at)
        });

        let failing = failing_probes(self.rules, service, region).into_iter();
        let mut reasons = failing.filter_map(|it| Some(&it.run?.reason));
        Impact {
            first_failure,
            reason: reasons
                .find(|it| !it.is_empty())
                .cloned()
                .unwrap_or_default(),
            verdict,
            tally: self.rules.health(service).tally(region),
            relapses: 0,
            first_relapses: vec![],
            is_worked_around: false,
            ended: None,
            is_removed: false,
            ttl: service.longest_ttl(),
            set_ttl: None,
            is_partial: service.is_partly_up(region)
                || service
                    .placement()
                    .is_some_and(|it| it.regions().count() > 1),
            held_by: None,
            moves: vec![],
            omitted_moves: 0,
            exposed_until: cached_until(service, region, &self.rules.outages().clock),
            affected: Periods::default(),
            epoch: before.map_or(service.epoch(), |switch| switch.epoch),
            waves: None,
        }
    }
}
