//! The incidents of one service, from what the nodes saw and what resolvers had.

use std::collections::BTreeMap;

use quorate_rules::{ENDLESS, Moment, RegionName, ServiceState, Spans, Tally, Verdict, millis};

use crate::incident::book::{Incident, Incidents, SAME_OUTAGE, Track};
use crate::incident::dead_targets::Scene;
use crate::incident::follow::Follower;
use crate::incident::impact::Impact;
use crate::incident::outages::RegionOutages;
use crate::incident::waves::Waves;
use crate::status::failure::{cause_of_failure, cause_of_server_failure};

impl Follower<'_> {
    /// Returns the removed regions that it has forgotten.
    pub(super) fn count_service(
        &self,
        book: &mut Incidents,
        service: &ServiceState,
    ) -> Vec<RegionName> {
        let name = &service.config().name;
        let now = self.rules.outages().clock.moment(self.rules.log_time());
        let Some((from, mut outages)) = self.count_regions(book, service, now.elapsed) else {
            return vec![];
        };
        for (region, outages) in &outages {
            if let Some(impact) = self.next_impact(book, service, region, outages) {
                let is_whole = outages
                    .whole
                    .meets(&(impact.first_failure.elapsed..ENDLESS));
                // A late report can reach back into the incident before.
                let has_begun_earlier = outages
                    .all
                    .contains(impact.first_failure.elapsed.saturating_sub(1));
                book.add(name, region, impact, |earlier| {
                    !has_begun_earlier && self.is_other_outage(earlier, is_whole)
                });
            }
        }

        let Some((track, caches)) = book.tracks.get_mut(name).zip(book.caches.get(name)) else {
            return vec![];
        };
        let forgets_removed = !self.rules.version().number.hashes_telling();
        let (mut affected, mut planned) = (Spans::default(), Spans::default());
        for outages in outages.values() {
            affected.add(&outages.affected);
            planned.add(&outages.planned);
        }
        track.incidents.retain(|(region, id)| {
            let incident = book.by_id.get_mut(id);
            let Some(impact) = incident.and_then(|incident| incident.services.get_mut(name)) else {
                return false;
            };
            let closed = track.closed.entry(region.clone()).or_default();
            if impact.ended.is_none() {
                *closed = now.elapsed;
                impact.ttl = impact.ttl.max(
                    service
                        .longest_ttl()
                        .map(|_| caches.seconds_left(now.elapsed)),
                );
                if forgets_removed {
                    impact.note_set_ttl(caches.ttl);
                }
            }

            if service.config().region(region).is_none() {
                impact.end_by_removal(now);
                // The rules forget its ledger, so a region that returns must not be counted again.
                if let Some(waves) = impact.waves.as_mut().filter(|_| forgets_removed) {
                    waves.since = now.elapsed;
                }
            }
            if forgets_removed {
                affected.add(&impact.affected_before_count());
            }
            // A restart is no relapse of the outage before it.
            let is_paused = impact.ended.is_some() && track.deploys.is_explaining(region);
            if impact.is_removed {
                affected.add(&impact.affected.spans());
            } else if let Some(outages) = outages.remove(region).filter(|_| !is_paused) {
                self.count_impact(impact, service, region, &outages, from, now);
                let scene = Scene {
                    rules: self.rules,
                    service,
                    region,
                    ledger: self.rules.outages().ledger(name, region),
                    outages: &outages,
                    from,
                    now,
                };
                scene.note_dead_targets(impact);
            }
            if !is_paused {
                self.note_holding_rule(impact, service, region);
            }
            impact.follow_switches(
                service,
                region,
                &self.rules.outages().clock,
                self.rules.log_time(),
            );
            now.elapsed.saturating_sub(*closed) < millis(SAME_OUTAGE)
                || impact.has_moves_ahead(region)
        });
        self.note_downtime(track, from, &affected, &planned);

        let mut forgotten = vec![];
        track.closed.retain(|region, _| {
            if track.incidents.iter().any(|(own, _)| own == region) {
                return true;
            }
            if service.config().region(region).is_none() {
                forgotten.push(region.clone());
                return false;
            }
            !self.rules.outages().ledger(name, region).is_empty()
        });
        forgotten
    }

    /// Replaces the times from `from` on. What lies before is final.
    fn note_downtime(&self, track: &mut Track, from: u64, affected: &Spans, planned: &Spans) {
        if !self.rules.version().number.hashes_telling() {
            let now = self.rules.moment();
            track.downtime.follow(&track.affected, planned, from, now);
        }
        track.affected.replace_since(from, affected);
    }

    /// An incident of single servers is not continued by the death of their region, or once the records have done without them.
    fn is_other_outage(&self, earlier: &Incident, is_whole: bool) -> bool {
        let is_worked_around = || earlier.services.values().all(|it| it.is_worked_around);
        self.rules.version().number.separates_lost_servers()
            && earlier.ended().is_some()
            && !earlier.dead_servers().is_empty()
            && (is_whole || is_worked_around())
    }

    /// From when on the figures can still change, and the outages of each region since then. `None` if there is nothing to count.
    fn count_regions(
        &self,
        book: &mut Incidents,
        service: &ServiceState,
        now: u64,
    ) -> Option<(u64, BTreeMap<RegionName, RegionOutages>)> {
        let file = service.config();
        let track = book.tracks.get_mut(&file.name)?;
        let caches = book.caches.get_mut(&file.name)?;
        let counted = self.rules.outages().services.get(&file.name)?;
        let from = counted.settled.filter(|_| !file.regions.is_empty())?;
        caches.forget_before(from);
        if counted.ledgers.is_empty() && track.closed.is_empty() && track.incidents.is_empty() {
            self.note_downtime(track, from, &Spans::EMPTY, &Spans::EMPTY);
            return None;
        }

        let mut outages = BTreeMap::new();
        for region in &file.regions {
            if counted.ledgers.contains_key(&region.name) || track.closed.contains_key(&region.name)
            {
                track.closed.entry(region.name.clone()).or_default();
                let ledger = self.rules.outages().ledger(&file.name, &region.name);
                let mut own = RegionOutages::of(ledger, region, &file.policy, caches, now);
                track.deploys.drop_planned(&region.name, &mut own);
                outages.insert(region.name.clone(), own);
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
        outages: &RegionOutages,
    ) -> Option<Impact> {
        let name = &service.config().name;
        if book
            .current(name, region)
            .is_some_and(|(_, impact)| impact.ended.is_none())
        {
            return None;
        }
        let track = book.tracks.get(name)?;
        let closed = *track.closed.get(region)?;
        let ledger = self.rules.outages().ledger(name, region);
        let now = self.rules.outages().clock.moment(self.rules.log_time());
        let first = outages.all.since(closed).iter().next();
        if first.is_none() && (service.is_live(region) || track.deploys.is_explaining(region)) {
            return None;
        }

        // A change of members can bring a verdict, and the first entry after that may be its failover.
        let verdict = service
            .down_since(region)
            .map_or(now, |since| self.rules.outages().clock.moment(since));
        let earliest = now
            .before(service.detection_time(region))
            .elapsed
            .max(closed);
        let began = first.map_or(verdict.elapsed.max(earliest), |first| first.start);
        let mut impact = self.new_impact(service, region, now.moved_to(began), now);
        let mut streaks = ledger
            .streaks
            .iter()
            .filter(|streak| streak.counts && streak.began >= began);
        let of_streak = streaks
            .find(|streak| !streak.reason.is_empty())
            .map(|streak| streak.reason.to_string());
        let servers = outages.servers_in(&(began..ENDLESS));
        let cause = of_streak
            .or_else(|| cause_of_server_failure(self.rules, service, region, &servers))
            .or_else(|| cause_of_failure(self.rules, service, region));
        impact.reason = cause.unwrap_or(impact.reason);
        impact.ttl = None;
        impact.is_partial = true;
        impact.waves = Some(Box::new(Waves {
            since: closed,
            ..Waves::default()
        }));
        Some(impact)
    }

    fn count_impact(
        &self,
        impact: &mut Impact,
        service: &ServiceState,
        region: &RegionName,
        outages: &RegionOutages,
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
        if outages.has_only_dead_answers && !self.rules.version().number.hashes_telling() {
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
        outages: &RegionOutages,
        now: Moment,
    ) -> Option<Tally> {
        if service.verdict(region) == Verdict::Down {
            return Some(self.rules.health(service).tally(region));
        }
        let config = service.config().region(region)?;
        let servers = outages.servers_in(&(now.elapsed..ENDLESS)).into_iter();
        servers
            .map(|address| self.rules.health(service).address_tally(config, address))
            .find(|tally| tally.verdict() == Verdict::Down)
    }
}
