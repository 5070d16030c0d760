//! What was dead in a region, and whether users could get it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;

use quorate_rules::{Ledger, Policy, ProbeTimes, Region, Spans, StreakEnd, TargetName};

use crate::incident::caches::Caches;

/// One region, from its ledger and the caches.
#[derive(Debug, Default)]
pub(super) struct RegionOutages {
    /// When the region was dead or down, or users could get a dead server.
    pub all: Spans,
    /// When none of its servers could serve.
    pub whole: Spans,
    /// When users could get something dead.
    pub affected: Spans,
    /// The same where a deploy explains it. `affected` lacks those times.
    pub planned: Spans,
    /// The part of each server in `all`.
    pub servers: Vec<(IpAddr, Spans)>,
    /// The servers that are dead now, with users or without.
    pub still_dead: BTreeSet<IpAddr>,
    /// Whether nameservers answer nothing but those.
    pub has_only_dead_answers: bool,
    /// The latest streak whose end a node has only just noticed.
    pub just_mended: Option<Range<u64>>,
}

impl RegionOutages {
    pub fn of(
        ledger: &Ledger,
        region: &Region,
        policy: &Policy,
        caches: &Caches,
        now: u64,
    ) -> Self {
        let noticed_since = now.saturating_sub(ProbeTimes::of(region, policy).rise);
        let whole = ledger.whole(region);
        let mut outages = Self {
            all: whole.clone(),
            whole,
            just_mended: last_mended_streak(ledger, noticed_since),
            ..Self::default()
        };
        for life in &ledger.lives {
            let target = TargetName {
                region: region.name.clone(),
                server: life.server,
            };
            let mut part = life.dead.intersection(&caches.times_of_visits(&target));
            outages.affected.add(&part);
            part.add(&life.dead.intersection(&ledger.down));
            outages.all.add(&part);
            outages
                .still_dead
                .extend(life.server.filter(|_| life.dead.contains(now)));
            outages
                .servers
                .extend(life.server.map(|address| (address, part)));
        }
        let is_dead = |target: &TargetName| {
            target.region == region.name
                && target
                    .server
                    .is_none_or(|address| outages.still_dead.contains(&address))
        };
        outages.has_only_dead_answers = caches.answered().all(is_dead)
            && caches.answered().any(|target| target.server.is_some());

        let replaced = caches.dead_values.times_in(&region.name);
        outages.affected.add(&replaced);
        outages.all.add(&replaced);
        outages
    }

    /// The servers that have a part in them during this time.
    pub fn servers_in(&self, time: &Range<u64>) -> BTreeSet<IpAddr> {
        let dead = self.servers.iter().filter(|(_, part)| part.meets(time));
        dead.map(|(address, _)| *address).collect()
    }
}

/// The time of the last streak that has ended with passes, if it did so at `since` or later.
fn last_mended_streak(ledger: &Ledger, since: u64) -> Option<Range<u64>> {
    let mended = ledger.streaks.iter().filter_map(|streak| match streak.end {
        Some((StreakEnd::Passed, end)) if streak.counts && end >= since => Some(streak.began..end),
        _ => None,
    });
    mended.max_by_key(|time| time.start)
}
