//! Counts the ledgers of a service: what was dead when.

use std::net::IpAddr;
use std::ops::Range;

use crate::health::counting::ServiceHealth;
use crate::health::electorate::Electorate;
use crate::health::outages::book::Outages;
use crate::health::outages::clock::Clock;
use crate::health::outages::deaths::{ProbeTimes, TargetReports};
use crate::health::outages::ledger::{Ledger, Life};
use crate::health::outages::spans::{ENDLESS, Spans};
use crate::health::outages::witnesses::{Streak, Tested, Witnesses};
use crate::model::names::millis;
use crate::model::service::Region;
use crate::model::version::Version;
use crate::reports::timing::StreakEnd;
use crate::reports::verdict::Verdict;
use crate::service::state::ServiceState;

/// For how long the other nodes may contradict an outage that has no verdict, in ms.
const OBJECTION_TIME: u64 = 3_000;

/// What a count needs beside the ledger.
pub struct Count<'a> {
    pub health: ServiceHealth<'a>,
    pub service: &'a ServiceState,
    pub witnesses: &'a Witnesses,
    pub version: Version,
    pub clock: Clock,
    /// What lies before is final.
    pub from: u64,
    /// Until when a majority of the voters has reported.
    pub heard: u64,
    pub now: u64,
}

impl Outages {
    /// Returns `false` only if the service has no ledgers.
    pub(crate) fn count(&mut self, health: ServiceHealth<'_>, version: Version) -> bool {
        let ServiceHealth {
            electorate,
            service,
        } = health;
        let file = service.config();
        let now = self.clock.moment(electorate.now).elapsed;

        // A node reports a streak only after `fall` failures.
        let detection = file
            .regions
            .iter()
            .map(|region| service.detection_time(&region.name))
            .max();
        let (Some(horizon), Some(detection)) = (self.horizon, detection) else {
            return true;
        };
        let horizon = horizon.elapsed.saturating_sub(millis(detection));
        let outages = self.services.get_or_default(&file.name);
        let from = *outages
            .settled
            .insert(outages.settled.map_or(now, |settled| settled.max(horizon)));
        if outages.ledgers.is_empty() && !service.has_dead_region() {
            return false;
        }

        let count = Count {
            health,
            service,
            witnesses: &self.witnesses,
            version,
            clock: self.clock,
            from,
            heard: last_heard_from_majority(&self.witnesses, electorate),
            now,
        };
        for streak in outages
            .ledgers
            .values_mut()
            .flat_map(|ledger| &mut ledger.streaks)
        {
            if !electorate.endpoints.contains_key(&streak.endpoint) {
                streak.end.get_or_insert((StreakEnd::SightLost, now));
            }
        }
        for region in &file.regions {
            if outages.ledgers.contains_key(&region.name) || !service.is_live(&region.name) {
                outages
                    .ledgers
                    .entry(region.name.clone())
                    .or_default()
                    .count(&count, region);
            }
        }
        true
    }
}

fn last_heard_from_majority(witnesses: &Witnesses, electorate: Electorate<'_>) -> u64 {
    let of_voters = electorate
        .voters
        .keys()
        .filter_map(|node| witnesses.get(node));
    let mut heard: Vec<_> = of_voters.map(|witness| witness.heard).collect();
    heard.sort_unstable();
    heard
        .into_iter()
        .nth_back(electorate.voters.len() / 2)
        .unwrap_or_default()
}

impl Ledger {
    fn count(&mut self, count: &Count<'_>, region: &Region) {
        self.streaks
            .retain(|streak| streak.end.is_none_or(|(_, end)| end >= count.from));
        self.streaks.shrink_to_fit();
        for streak in &self.streaks {
            let server = match streak.tested {
                Tested::Server(address) => Some(address),
                Tested::Region | Tested::Database => None,
            };
            if self.lives.iter().all(|life| life.server != server) {
                self.lives.reserve_exact(1);
                self.lives.push(Life {
                    server,
                    ..Life::default()
                });
            }
        }

        let times = ProbeTimes::of(region, &count.service.config().policy);
        self.lives.retain_mut(|life| {
            life.count(count, region, times, &self.streaks);
            !life.dead.is_empty() || !life.alive.is_empty()
        });
        self.follow_verdict(count, region, times);
    }

    fn follow_verdict(&mut self, count: &Count<'_>, region: &Region, times: ProbeTimes) {
        self.down.forget_before(count.from);
        if count.service.down_since(&region.name).is_none() {
            self.down.end_at(count.now);
        } else if self.down.open_since().is_none() {
            // A server that has been dead for days is not what took the region down.
            let recent = count
                .now
                .saturating_sub(times.fall.saturating_add(OBJECTION_TIME));
            let deaths = self.lives.iter().filter_map(|life| life.dead.open_since());
            let began = deaths.filter(|died| *died >= recent).min();
            self.down.insert(began.unwrap_or(count.now)..ENDLESS);
        }
    }

    /// When none of the region's servers could serve.
    pub fn whole(&self, region: &Region) -> Spans {
        let dead = |server: Option<IpAddr>| {
            let life = self.lives.iter().find(|life| life.server == server);
            life.map(|life| life.dead.clone()).unwrap_or_default()
        };
        let servers = region.tested_addresses().into_iter().map(Some).map(dead);
        let mut whole = servers
            .reduce(|all, one| all.intersection(&one))
            .unwrap_or_default();
        whole.add(&dead(None));
        whole
    }
}

impl Life {
    fn count(&mut self, count: &Count<'_>, region: &Region, times: ProbeTimes, streaks: &[Streak]) {
        let current = match self.server {
            Some(address) => count.service.address_verdict(&region.name, address),
            None => count.service.verdicts().get(&region.name),
        };
        let verdict = current.map(|current| current.verdict).unwrap_or_default();
        let up_since = current
            .filter(|current| current.verdict == Verdict::Up)
            .map(|current| count.clock.moment(current.since).elapsed);
        // A recovery that no streak dates, as after blindness, has happened by the time of its verdict.
        if let Some((died, up)) = self.dead.open_since().zip(up_since)
            && died < up
        {
            self.alive.insert(up..up.saturating_add(1));
        }

        let is_own = |streak: &&Streak| {
            self.server
                .is_none_or(|address| streak.tested == Tested::Server(address))
        };
        let tally = || match self.server {
            Some(address) => count.health.address_tally(region, address),
            None => count.health.tally(&region.name),
        };
        let reports = TargetReports {
            witnesses: count.witnesses,
            voters: count.health.electorate.voters,
            streaks: streaks.iter().filter(is_own).collect(),
            server: self.server,
            spare_probes: region.spare_probes(),
            quorum: count.service.config().policy.quorum,
            times,
            version: count.version,
            alive: &self.alive,
            counted: &self.dead,
            is_still_failing: match verdict {
                Verdict::Down => true,
                Verdict::Undecided => tally().down > 0,
                Verdict::Up => false,
            },
        };
        let deaths = reports.deaths(count.from, self.dead.contains(count.from.saturating_sub(1)));

        // The first site to report is always alone. So a death counts with its verdict, or once the others could have objected.
        let heard = count.heard.saturating_sub(OBJECTION_TIME);
        let undisputed = heard.saturating_sub(times.fall);
        let is_certain = |death: &Range<u64>| match verdict {
            _ if self.dead.meets(death) => true,
            Verdict::Down | Verdict::Up if death.end == ENDLESS => verdict == Verdict::Down,
            _ => {
                let mut streaks = reports.streaks.iter();
                death.start < undisputed
                    && streaks
                        .any(|streak| death.contains(&streak.began) && streak.reported < heard)
            }
        };
        let certain = deaths.iter().filter(is_certain).collect();
        self.dead.end_at(count.from);
        self.dead.add(&certain);

        // Nodes whose controls fail are no witnesses, but their passes count in a verdict.
        if let Some((died, up_since)) = deaths.open_since().zip(up_since) {
            self.alive.insert(died.max(up_since)..undisputed);
        }
        self.dead.forget_before(count.from);
        self.alive.forget_before(count.from);
    }
}
