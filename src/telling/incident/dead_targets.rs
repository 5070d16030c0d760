//! What died in each wave of an outage, when, and why.

use quorate_rules::State;
use std::net::IpAddr;
use std::ops::Range;

use quorate_rules::{
    Ledger, Moment, RegionName, Rule, ServiceState, Spans, TargetName, Tested, Verdict, millis,
};

use crate::incident::impact::{HELD_AFTER, Impact};
use crate::incident::outages::RegionOutages;
use crate::incident::waves::{DeadTarget, Toll, WAVES_LIMIT};
use crate::status::failure::{cause_of_failure, cause_of_server_failure};
use crate::status::service::failover_status;

/// How many servers a wave names.
const SERVERS_LIMIT: usize = 8;

/// One region of one service, just counted.
pub(super) struct Scene<'a> {
    pub rules: &'a State,
    pub service: &'a ServiceState,
    pub region: &'a RegionName,
    pub ledger: &'a Ledger,
    pub outages: &'a RegionOutages,
    /// What lies before is final.
    pub from: u64,
    pub now: Moment,
}

impl Scene<'_> {
    pub fn note_dead_targets(&self, impact: &mut Impact) {
        let Some(waves) = &mut impact.waves else {
            return;
        };
        // A late report can move, join or split waves, so their places in the list say nothing.
        let kept = waves.spans.iter().take(WAVES_LIMIT).count();
        let mut earlier = std::mem::replace(&mut waves.tolls, Vec::with_capacity(kept));
        for span in waves.spans.iter().take(WAVES_LIMIT) {
            let known = earlier
                .iter()
                .position(|toll| toll.span.start < span.end && span.start < toll.span.end);
            let mut toll = known.map(|place| earlier.remove(place)).unwrap_or_default();
            toll.span = span;
            if toll.span.end >= self.from {
                self.count(&mut toll, impact.verdict);
            }
            waves.tolls.push(toll);
        }
    }

    fn count(&self, toll: &mut Toll, clock: Moment) {
        let span = toll.span.clone();
        let dead_targets = &mut toll.dead_targets;
        let servers = self
            .outages
            .servers
            .iter()
            .map(|(address, part)| (Some(*address), part));
        for (server, part) in servers.chain([(None, &self.outages.whole)]) {
            let died = first_within(part, &span).map(|at| clock.moved_to(at));
            match (dead_targets.iter().position(|it| it.server == server), died) {
                (Some(place), _) if dead_targets[place].failed.elapsed < self.from => {}
                (Some(place), Some(died)) => dead_targets[place].failed = died,
                (Some(place), None) => drop(dead_targets.remove(place)),
                (None, Some(failed)) if server.is_none() || dead_targets.len() < SERVERS_LIMIT => {
                    dead_targets.reserve_exact(1);
                    dead_targets.push(DeadTarget {
                        server,
                        failed,
                        ..DeadTarget::default()
                    });
                }
                (None, _) => {}
            }
        }

        // Probes take turns, so servers that die or recover together seem to do it one by one.
        let whole = dead_targets
            .iter()
            .find(|it| it.server.is_none())
            .map(|it| it.failed.elapsed);
        let together = whole.map_or(0, |_| millis(self.service.detection_time(self.region)));
        dead_targets.retain(|it| {
            it.server.is_none()
                || whole.is_none_or(|whole| it.failed.elapsed.saturating_add(together) < whole)
        });
        dead_targets.sort_by_key(|it| it.failed);

        let dead = self.outages.servers_in(&span);
        toll.is_worked_around = self.ledger.lives.iter().any(|life| {
            life.server.is_some_and(|address| dead.contains(&address))
                && life.dead.iter().any(|death| {
                    death.start < span.end && span.end.saturating_add(together) < death.end
                })
        });

        for target in dead_targets {
            if target.reason.is_empty() {
                target.reason = self.reported_reason(target, &span).unwrap_or_default();
            }
            if span.contains(&self.now.elapsed) {
                self.follow_verdict(target);
            }
        }
    }

    /// That of the streak which began nearest to the death.
    fn reported_reason(&self, target: &DeadTarget, wave: &Range<u64>) -> Option<String> {
        let died = target.failed.elapsed;
        let own = self.ledger.streaks.iter().filter(|streak| {
            streak.counts
                && !streak.reason.is_empty()
                && streak.began < wave.end
                && streak.end.is_none_or(|(_, end)| died < end)
                && target
                    .server
                    .is_none_or(|address| streak.tested == Tested::Server(address))
        });
        Some(
            own.min_by_key(|streak| streak.began.abs_diff(died))?
                .reason
                .to_string(),
        )
    }

    fn follow_verdict(&self, target: &mut DeadTarget) {
        let Self {
            rules,
            service,
            region,
            ..
        } = *self;
        let current = match target.server {
            Some(address) => service.address_verdict(region, address),
            None => service.verdicts().get(region),
        };
        if current.is_none_or(|current| current.verdict != Verdict::Down) {
            return;
        }

        let verdict = *target.verdict.get_or_insert(self.now);
        if target.reason.is_empty() {
            let cause = match target.server {
                Some(address) => cause_of_server_failure(rules, service, region, &[address].into()),
                None => cause_of_failure(rules, service, region),
            };
            target.reason = cause.unwrap_or_default();
        }
        if target.held_by.is_none() && self.now.since(verdict) >= HELD_AFTER {
            target.held_by = target
                .server
                .and_then(|address| self.rule_that_keeps(address));
        }
    }

    fn rule_that_keeps(&self, address: IpAddr) -> Option<Rule> {
        let service = self.service;
        let is_kept = service.serves(&TargetName::server(self.region, address))
            && !service.is_only_observed()
            && service.dead_active_region().is_none();
        is_kept.then(|| failover_status(self.rules, service).blocked_by())?
    }
}

fn first_within(times: &Spans, span: &Range<u64>) -> Option<u64> {
    let first = times
        .iter()
        .find(|time| time.start < span.end && span.start < time.end)?;
    Some(first.start.max(span.start))
}
