//! Incidents from verdicts alone. That is all there is until nodes date their failures, which they do from cluster version 1 on.

use std::collections::BTreeMap;

use quorate_rules::{Moment, RegionName, ServiceState};

use crate::incident::book::{Incidents, SAME_OUTAGE};
use crate::incident::follow::Follower;
use crate::incident::impact::Impact;

impl Follower<'_> {
    pub(super) fn follow_verdicts(&self, book: &mut Incidents, service: &ServiceState) {
        let name = &service.config().name;
        let now = self.rules.outages().clock.moment(self.rules.log_time());
        let mut first_failures = BTreeMap::new();
        for (region, verdict) in service.verdicts() {
            if let Some(down) = verdict.down_since()
                && book
                    .current(name, region)
                    .is_none_or(|(_, it)| it.ended.is_some())
            {
                let verdict = self.rules.outages().clock.moment(down);
                let began = first_failure(book, service, region, verdict);
                let impact = self.new_impact(service, region, began, verdict);
                first_failures.insert(region, impact.first_failure);
                book.add(name, region, impact, |_| false);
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
            end_if_up(impact, service, region, now);
            self.note_holding_rule(impact, service, region);
            impact.follow_switches(
                service,
                region,
                &self.rules.outages().clock,
                self.rules.log_time(),
            );
            impact.follow_users(
                service,
                region,
                &self.rules.outages().clock,
                self.rules.log_time(),
            );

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
                || impact.has_moves_ahead(region)
        });
        track
            .affected
            .expect(affected_from, affected_until, now.elapsed);
    }
}

fn end_if_up(impact: &mut Impact, service: &ServiceState, region: &RegionName, now: Moment) {
    if service.down_since(region).is_none() && impact.ended.is_none() {
        impact.ended = Some(now);
        impact.is_removed = service.config().region(region).is_none();
        impact.is_worked_around = !service.dropped_in(region).is_empty();
    }
}

fn first_failure(
    book: &Incidents,
    service: &ServiceState,
    region: &RegionName,
    verdict: Moment,
) -> Moment {
    // One site, or a spare probe, may have failed for days. The outage began with the runs that completed the quorum.
    let runs = service
        .probes(region)
        .filter_map(|(_, id)| book.failing.get(id));
    let beginnings: Vec<_> = runs
        .flat_map(|runs| runs.iter())
        .map(|run| run.began)
        .collect();
    let last = beginnings.iter().max().copied().unwrap_or(verdict);
    let spread = service.detection_time(region);
    let together = beginnings
        .into_iter()
        .filter(|it| last.since(*it) <= spread);
    together.fold(verdict, Ord::min)
}
