//! The incidents of one service, from what the nodes saw and what resolvers had.

use std::collections::BTreeMap;

use crate::health::timing::StreakEnd;
use crate::health::verdict::{Tally, Verdict};
use crate::incident::book::{Incidents, SAME_OUTAGE};
use crate::incident::clock::Moment;
use crate::incident::dead_targets::Scene;
use crate::incident::impact::Impact;
use crate::incident::outages::{Count, Outages};
use crate::incident::spans::{ENDLESS, Spans};
use crate::incident::waves::Waves;
use crate::model::names::{RegionName, millis};
use crate::state::{ServiceState, State};

impl State {
    pub(super) fn count_service(&self, book: &mut Incidents, service: &ServiceState) {
        let name = &service.config().name;
        let now = book.clock.moment(self.log_time);
        let Some((from, mut outages)) = self.count_regions(book, service, now.elapsed) else {
            return;
        };
        for (region, outages) in &outages {
            if let Some(impact) = self.next_impact(book, service, region, outages) {
                book.add(name, region, impact);
            }
        }

        let Some((track, caches)) = book.tracks.get_mut(name).zip(book.caches.get(name)) else {
            return;
        };
        let mut affected = Spans::default();
        for outages in outages.values() {
            affected.add(&outages.affected);
        }
        track.incidents.retain(|(region, id)| {
            let incident = book.by_id.get_mut(id);
            let Some(impact) = incident.and_then(|incident| incident.services.get_mut(name)) else {
                return false;
            };
            let ledger = track.ledgers.entry(region.clone()).or_default();
            if impact.ended.is_none() {
                ledger.closed = now.elapsed;
                impact.ttl = impact.ttl.max(
                    service
                        .longest_ttl()
                        .map(|_| caches.seconds_left(now.elapsed)),
                );
            }

            if service.config().region(region).is_none() {
                impact.end_by_removal(now);
            }
            if impact.is_removed {
                affected.add(&impact.affected.spans());
            } else if let Some(outages) = outages.remove(region) {
                self.count_impact(impact, service, region, &outages, from, now);
                let scene = Scene {
                    state: self,
                    service,
                    region,
                    ledger,
                    outages: &outages,
                    from,
                    now,
                };
                scene.note_dead_targets(impact);
            }
            self.note_holding_rule(impact, service, region);
            impact.follow_switches(service, region, &book.clock, self.log_time);
            now.elapsed.saturating_sub(ledger.closed) < millis(SAME_OUTAGE)
                || impact.has_moves_ahead(region)
        });
        track.affected.replace_since(from, &affected);

        track.ledgers.retain(|region, ledger| {
            let has_incident = track.incidents.iter().any(|(own, _)| own == region);
            has_incident || service.config().region(region).is_some() && !ledger.is_empty()
        });
    }

    /// From when on the figures can still change, and the outages of each region since then. `None` if there is nothing to count.
    fn count_regions(
        &self,
        book: &mut Incidents,
        service: &ServiceState,
        now: u64,
    ) -> Option<(u64, BTreeMap<RegionName, Outages>)> {
        let config = service.config();
        let track = book.tracks.get_mut(&config.name)?;
        let caches = book.caches.get_mut(&config.name)?;

        // A node reports a streak only after `fall` failures.
        let detection = config
            .regions
            .iter()
            .map(|region| service.detection_time(&region.name))
            .max()?;
        let horizon = book.horizon?.elapsed.saturating_sub(millis(detection));
        let from = *track
            .settled
            .insert(track.settled.map_or(now, |settled| settled.max(horizon)));
        caches.forget_before(from);

        let is_calm = track.ledgers.is_empty()
            && track.incidents.is_empty()
            && config
                .regions
                .iter()
                .all(|region| service.is_live(&region.name));
        if is_calm {
            track.affected.replace_since(from, &Spans::default());
            return None;
        }

        let witnesses = self
            .voters
            .keys()
            .filter_map(|node| book.witnesses.get(node));
        let mut heard: Vec<_> = witnesses.map(|witness| witness.heard).collect();
        heard.sort_unstable();
        let count = Count {
            state: self,
            service,
            witnesses: &book.witnesses,
            caches,
            clock: book.clock,
            from,
            heard: heard
                .into_iter()
                .nth_back(self.voters.len() / 2)
                .unwrap_or_default(),
            now,
        };

        for streak in track
            .ledgers
            .values_mut()
            .flat_map(|ledger| &mut ledger.streaks)
        {
            if !self.endpoints.contains_key(&streak.endpoint) {
                streak.end.get_or_insert((StreakEnd::SightLost, now));
            }
        }
        let mut outages = BTreeMap::new();
        for region in &config.regions {
            if track.ledgers.contains_key(&region.name) || !service.is_live(&region.name) {
                let ledger = track.ledgers.entry(region.name.clone()).or_default();
                outages.insert(region.name.clone(), ledger.count(&count, region));
            }
        }
        Some((from, outages))
    }

    /// The impact of an outage that no incident has yet.
    fn next_impact(
        &self,
        book: &Incidents,
        service: &ServiceState,
        region: &RegionName,
        outages: &Outages,
    ) -> Option<Impact> {
        let name = &service.config().name;
        if book
            .current(name, region)
            .is_some_and(|(_, impact)| impact.ended.is_none())
        {
            return None;
        }
        let ledger = book.tracks.get(name)?.ledgers.get(region)?;
        let now = book.clock.moment(self.log_time);
        let first = outages.all.since(ledger.closed).iter().next();
        if first.is_none() && service.is_live(region) {
            return None;
        }

        // A change of members can bring a verdict, and the first entry after that may be its failover.
        let verdict = service
            .down_since(region)
            .map_or(now, |since| book.clock.moment(since));
        let earliest = now
            .before(service.detection_time(region))
            .elapsed
            .max(ledger.closed);
        let began = first.map_or(verdict.elapsed.max(earliest), |first| first.start);
        let mut impact = self.new_impact(book, service, region, now.moved_to(began), now);
        let mut streaks = ledger
            .streaks
            .iter()
            .filter(|streak| streak.counts && streak.began >= began);
        let of_streak = streaks
            .find(|streak| !streak.reason.is_empty())
            .map(|streak| streak.reason.to_string());
        let servers = outages.servers_in(&(began..ENDLESS));
        let cause = of_streak
            .or_else(|| self.cause_of_server_failure(service, region, &servers))
            .or_else(|| self.cause_of_failure(service, region));
        impact.reason = cause.unwrap_or(impact.reason);
        impact.ttl = None;
        impact.is_partial = true;
        impact.waves = Some(Box::new(Waves {
            since: ledger.closed,
            ..Waves::default()
        }));
        Some(impact)
    }

    fn count_impact(
        &self,
        impact: &mut Impact,
        service: &ServiceState,
        region: &RegionName,
        outages: &Outages,
        from: u64,
        now: Moment,
    ) {
        let down_since = service.down_since(region);
        let mut waves = impact.take_waves(down_since);
        let recent = from.max(waves.since)..ENDLESS;
        impact
            .affected
            .replace_since(recent.start, &outages.affected);
        waves.replace_since(recent.start, &outages.all);
        waves.servers.extend(outages.servers_in(&recent));

        // Who shares the traffic is known only now. Later the decision has changed.
        let is_whole = outages.whole.meets(&recent);
        let is_shared = service.placement().is_some_and(|placement| {
            placement.regions().any(|other| {
                other != region && (service.is_live(other) || service.is_partly_up(other))
            })
        });
        let is_alone =
            !is_shared || !service.config().is_active_active() && service.share().is_none();
        if is_alone
            && (is_whole && !waves.is_whole
                || outages.whole.contains(now.elapsed) && service.is_active(region))
        {
            impact.is_partial = false;
        }
        waves.is_whole |= is_whole;

        if let Some(tally) = self.tally_against(service, region, outages, now) {
            if waves.verdicts.is_empty() {
                impact.tally = tally;
            }
            waves.note_verdict(now);
        }
        if let Some(since) = down_since
            && waves
                .down_since
                .replace(since)
                .is_some_and(|before| before != since)
        {
            impact.relapses = impact.relapses.saturating_add(1);
        }

        if let Some(first) = waves.spans.iter().next() {
            impact.first_failure = impact.verdict.moved_to(first.start);
        }
        let end = waves.spans.last().map(|last| last.end);
        if down_since.is_none() && end.is_none_or(|end| end <= now.elapsed) {
            if impact.ended.is_none() {
                impact.is_worked_around = !outages.still_dead.is_disjoint(&waves.servers);
                // If each site saw another server fail, the region was down although nothing was dead for a quorum.
                if end.is_none()
                    && let Some(streak) = &outages.just_mended
                {
                    let earliest = impact.verdict.before(service.detection_time(region));
                    impact.date_by(streak, earliest.elapsed.max(waves.since));
                }
            }
            impact.ended = end
                .map(|end| impact.verdict.moved_to(end))
                .or(impact.ended)
                .or(Some(now));
        }
        impact.waves = Some(Box::new(waves));
    }

    /// The count behind a verdict "down" on the region, or on a server that users get.
    fn tally_against(
        &self,
        service: &ServiceState,
        region: &RegionName,
        outages: &Outages,
        now: Moment,
    ) -> Option<Tally> {
        if service.verdict(region) == Verdict::Down {
            return Some(self.tally(service, region));
        }
        let config = service.config().region(region)?;
        let servers = outages.servers_in(&(now.elapsed..ENDLESS)).into_iter();
        servers
            .map(|address| self.address_tally(service, config, address))
            .find(|tally| tally.verdict() == Verdict::Down)
    }
}
