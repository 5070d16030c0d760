//! Counts a ledger: what was dead when, and whether users could get it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;

use crate::health::timing::StreakEnd;
use crate::health::verdict::Verdict;
use crate::incident::caches::Caches;
use crate::incident::clock::Clock;
use crate::incident::deaths::{ProbeTimes, TargetReports};
use crate::incident::ledger::{Ledger, Life};
use crate::incident::spans::{ENDLESS, Spans};
use crate::incident::witnesses::{Streak, Tested, Witnesses};
use crate::model::service::Region;
use crate::placement::target::TargetName;
use crate::state::{ServiceState, State};

/// For how long the other nodes may contradict an outage that has no verdict, in ms.
const OBJECTION_TIME: u64 = 3_000;

/// What a count needs beside the ledger.
pub(super) struct Count<'a> {
    pub state: &'a State,
    pub service: &'a ServiceState,
    pub witnesses: &'a Witnesses,
    pub caches: &'a Caches,
    pub clock: Clock,
    /// What lies before is final.
    pub from: u64,
    /// Until when a majority of the voters has reported.
    pub heard: u64,
    pub now: u64,
}

/// The result of a count.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// When the region was dead or down, or users could get a dead server.
    pub all: Spans,
    /// When none of its servers could serve.
    pub whole: Spans,
    /// When users could get something dead.
    pub affected: Spans,
    /// The part of each server in `all`.
    pub servers: Vec<(IpAddr, Spans)>,
    /// The servers that are dead now, with users or without.
    pub still_dead: BTreeSet<IpAddr>,
    /// The latest streak whose end a node has only just noticed.
    pub just_mended: Option<Range<u64>>,
}

impl Ledger {
    pub(super) fn count(&mut self, count: &Count<'_>, region: &Region) -> Outages {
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
        Outages {
            just_mended: self.last_mended_streak(count.now.saturating_sub(times.rise)),
            ..self.outages(count, region)
        }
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

    /// The time of the last streak that has ended with passes, if it did so at `since` or later.
    fn last_mended_streak(&self, since: u64) -> Option<Range<u64>> {
        let mended = self.streaks.iter().filter_map(|streak| match streak.end {
            Some((StreakEnd::Passed, end)) if streak.counts && end >= since => {
                Some(streak.began..end)
            }
            _ => None,
        });
        mended.max_by_key(|time| time.start)
    }

    /// When none of the region's servers could serve.
    pub(super) fn whole(&self, region: &Region) -> Spans {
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

    fn outages(&self, count: &Count<'_>, region: &Region) -> Outages {
        let whole = self.whole(region);
        let mut outages = Outages {
            all: whole.clone(),
            whole,
            ..Outages::default()
        };
        for life in &self.lives {
            let target = TargetName {
                region: region.name.clone(),
                server: life.server,
            };
            let mut part = life.dead.intersection(&count.caches.times_of(&target));
            outages.affected.add(&part);
            part.add(&life.dead.intersection(&self.down));
            outages.all.add(&part);
            outages
                .still_dead
                .extend(life.server.filter(|_| life.dead.contains(count.now)));
            outages
                .servers
                .extend(life.server.map(|address| (address, part)));
        }
        outages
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
            Some(address) => count.state.address_tally(count.service, region, address),
            None => count.state.tally(count.service, &region.name),
        };
        let reports = TargetReports {
            witnesses: count.witnesses,
            voters: &count.state.voters,
            streaks: streaks.iter().filter(is_own).collect(),
            server: self.server,
            spare_probes: region.spare_probes(),
            quorum: count.service.config().policy.quorum,
            times,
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

impl Outages {
    /// The servers that have a part in them during this time.
    pub fn servers_in(&self, time: &Range<u64>) -> BTreeSet<IpAddr> {
        let dead = self.servers.iter().filter(|(_, part)| part.meets(time));
        dead.map(|(address, _)| *address).collect()
    }
}
