//! When a region or a server was dead: whenever a quorum of the sites that were probing then saw it fail.
//!
//! A verdict needs a quorum of all sites, and a leader. This needs neither, so one node can tell what happened while the others were off.
//! While the sites disagree or none probes, things count as they were.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;

use crate::health::outages::spans::{ENDLESS, Spans};
use crate::health::outages::witnesses::{Streak, Tested, Witness, Witnesses};
use crate::model::names::{NodeId, Site, millis};
use crate::model::service::{Policy, Quorum, Region};
use crate::model::version::Version;
use crate::reports::opinion::Opinion;
use crate::reports::timing::StreakEnd;
use crate::reports::verdict::{Tally, Verdict};

/// The longest times that one node needs, in ms.
#[derive(Debug, Clone, Copy)]
pub struct ProbeTimes {
    /// For one result.
    pub result: u64,
    /// To notice that a streak has begun.
    pub fall: u64,
    /// To notice that it has ended.
    pub rise: u64,
}

impl ProbeTimes {
    pub fn of(region: &Region, policy: &Policy) -> Self {
        let time_for = |results: u32| {
            let times = region.probes.iter().map(|probe| {
                probe
                    .interval
                    .saturating_mul(results)
                    .saturating_add(probe.timeout)
            });
            millis(times.max().unwrap_or_default())
        };
        Self {
            result: time_for(1),
            fall: time_for(policy.fall),
            rise: time_for(policy.rise),
        }
    }
}

/// All that the nodes have said about one target.
pub struct TargetReports<'a> {
    pub witnesses: &'a Witnesses,
    /// The other witnesses were removed from the cluster.
    pub voters: &'a BTreeMap<NodeId, Site>,
    /// Those of the target's probes.
    pub streaks: Vec<&'a Streak>,
    /// `None` for what takes down the whole region.
    pub server: Option<IpAddr>,
    pub spare_probes: usize,
    pub quorum: Quorum,
    pub times: ProbeTimes,
    pub version: Version,
    /// When the verdict showed that it lived, whatever the streaks say.
    pub alive: &'a Spans,
    /// When it was dead by the last count.
    pub counted: &'a Spans,
    /// Whether a site reports it down now, and no quorum reports it up.
    pub is_still_failing: bool,
}

/// One node's part of the reports, read from the earliest time to the latest.
///
/// A region that flaps has many streaks. Each time has only a few of them, or the work would grow with their square.
struct Account<'a> {
    site: &'a Site,
    /// When it was a voter, as far as its reports show.
    voting: Range<u64>,
    watching: Vec<Range<u64>>,
    /// The ends of its streaks, in the order of the ledger. Empty if it never lost sight of one.
    ends: Vec<(StreakEnd, u64)>,
    /// The streaks that say something about the time that is read.
    present: Vec<Dated<'a>>,
    /// The later ones, the next one last.
    coming: Vec<Dated<'a>>,
}

struct Dated<'a> {
    streak: &'a Streak,
    /// When its endpoint surely failed.
    failing: Range<u64>,
    /// When it can be part of an opinion.
    matters: Range<u64>,
}

impl Account<'_> {
    fn advance(&mut self, at: u64) {
        while let Some(next) = self.coming.pop_if(|it| it.matters.start <= at) {
            self.present.push(next);
        }
        self.present
            .retain(|it| at < it.matters.end || it.matters.end == ENDLESS);
    }

    /// Whether the last streak that has ended by then was lost from sight.
    fn has_lost_sight_by(&self, at: u64) -> bool {
        let ends = self.ends.iter().filter(|(_, end)| *end <= at);
        let last = ends.max_by_key(|(_, end)| *end);
        matches!(last, Some((StreakEnd::SightLost, _)))
    }
}

/// The probes that fail together at one node.
#[derive(Default)]
struct Failures {
    count: usize,
    of_region: bool,
    of_database: bool,
}

impl Failures {
    fn add(&mut self, tested: Tested) {
        self.count += 1;
        self.of_region |= tested == Tested::Region;
        self.of_database |= tested == Tested::Database;
    }
}

impl TargetReports<'_> {
    /// When it was dead from `from` on.
    pub fn deaths(&self, from: u64, was_dead: bool) -> Spans {
        let mut accounts = self.accounts();
        let unsure_since = self.unsure_since();

        let mut deaths = Spans::default();
        let mut died = was_dead.then_some(from);
        for at in self.changes(from) {
            for account in &mut accounts {
                account.advance(at);
            }
            let sites = accounts.chunk_by(|one, next| one.site == next.site);
            let opinions = sites.filter_map(|site| self.site_opinion(site, at));
            let tally = Tally::of_sites(opinions, self.quorum);
            let of_all = tally.verdict();
            let verdict = tally.without_unknown(self.quorum).verdict();

            // The latest failures are never sure. That alone must not leave the count to the sites that have long seen it up.
            let awaits_report = || {
                unsure_since.is_some_and(|since| since <= at)
                    && !self.streaks.iter().any(|it| self.has_just_passed(it, at))
            };
            if verdict == Verdict::Up && !awaits_report() || self.alive.contains(at) {
                deaths.insert(died.take().unwrap_or(at)..at);
            } else if verdict == Verdict::Down && died.is_none() {
                // One site may have failed for days. That becomes no outage when the others stop probing.
                let beginnings = self
                    .streaks
                    .iter()
                    .filter(|streak| streak.counts)
                    .map(|streak| streak.began);
                if of_all == Verdict::Down || beginnings.clone().any(|began| began == at) {
                    let together =
                        beginnings.filter(|began| began.saturating_add(self.times.result) >= at);
                    died = Some(together.fold(at, u64::min).max(from));
                }
            }
        }
        deaths.insert(died.unwrap_or(ENDLESS)..ENDLESS);
        deaths
    }

    /// `None` for a site that was no part of the quorum at this time, and has nothing to say about it.
    fn site_opinion(&self, nodes: &[Account<'_>], at: u64) -> Option<Opinion> {
        let opinion = Opinion::from_nodes(nodes.iter().map(|node| self.opinion(node, at)));
        // A newcomer may replace a node that was silent, so it counts before its first report. But it undoes no death.
        let votes = nodes.iter().any(|node| {
            node.voting.contains(&at) || at < node.voting.start && !self.counted.contains(at)
        });
        (votes || opinion != Opinion::Unknown).then_some(opinion)
    }

    /// The last report of a node that was removed.
    fn departure(&self, node: NodeId) -> Option<u64> {
        let witness = self.witnesses.get(&node)?;
        (!self.voters.contains_key(&node)).then_some(witness.heard)
    }

    /// The end of the sure failures of a streak that goes on, while a site reports the target down.
    fn unsure_since(&self) -> Option<u64> {
        let open = self
            .streaks
            .iter()
            .filter(|it| it.counts && it.end.is_none());
        let ends = open.map(|streak| self.failing(streak).end);
        ends.min().filter(|_| self.is_still_failing)
    }

    fn has_just_passed(&self, streak: &Streak, at: u64) -> bool {
        matches!(streak.end, Some((StreakEnd::Passed, end)) if end <= at && at - end < self.times.rise)
    }

    /// The times at which an opinion may change, the earliest first.
    fn changes(&self, from: u64) -> Vec<u64> {
        let failing = self.streaks.iter().map(|streak| self.failing(streak));
        let watching = self
            .witnesses
            .values()
            .flat_map(|witness| self.watching(witness));
        let spans = failing.chain(watching).chain(self.alive.iter());
        // A streak that was lost from sight ends later than its sure failures.
        let ends = self.streaks.iter().filter_map(|streak| streak.end);
        let departures = self.witnesses.keys().filter_map(|id| self.departure(*id));
        let mut times: Vec<_> = spans
            .flat_map(|span| [span.start, span.end])
            .chain(ends.map(|(_, at)| at))
            .chain(departures)
            .map(|at| at.max(from))
            .collect();
        times.sort_unstable();
        times.dedup();
        times
    }

    /// Sorted by site.
    fn accounts(&self) -> Vec<Account<'_>> {
        let mut accounts = Vec::with_capacity(self.witnesses.len());
        for (node, witness) in self.witnesses {
            let own = self.streaks.iter().filter(|streak| streak.node == *node);
            let mut ends = vec![];
            let all_ends = own.clone().filter_map(|streak| streak.end);
            if all_ends.clone().any(|(how, _)| how == StreakEnd::SightLost) {
                ends.extend(all_ends);
            }
            let mut coming: Vec<_> = own.map(|streak| self.date(streak)).collect();
            coming.sort_unstable_by_key(|it| Reverse(it.matters.start));
            accounts.push(Account {
                site: &witness.site,
                voting: witness.joined..self.departure(*node).unwrap_or(ENDLESS),
                watching: self.watching(witness).collect(),
                ends,
                present: vec![],
                coming,
            });
        }
        accounts.sort_unstable_by_key(|account| account.site);
        accounts
    }

    fn date<'s>(&self, streak: &'s Streak) -> Dated<'s> {
        let failing = self.failing(streak);
        let end = streak.end.map_or(ENDLESS, |(_, end)| end);
        Dated {
            streak,
            matters: streak.began.min(end)..failing.end.max(end.saturating_add(self.times.rise)),
            failing,
        }
    }

    fn opinion(&self, account: &Account<'_>, at: u64) -> Opinion {
        let mut certain = Failures::default();
        let mut possible = Failures::default();
        let mut has_just_passed = false;
        for Dated {
            streak, failing, ..
        } in &account.present
        {
            if streak.counts && failing.contains(&at) {
                certain.add(streak.tested);
            }
            if streak.began <= at && streak.end.is_none_or(|(_, end)| at < end) {
                possible.add(streak.tested);
            }
            has_just_passed |= self.has_just_passed(streak, at);
        }

        // The pass of one probe says nothing about another that failed until the node lost sight of it.
        if self.version.keeps_unseen_outages() && account.has_lost_sight_by(at) {
            has_just_passed = false;
        }

        if self.are_fatal(&certain) {
            Opinion::Down
        } else if self.are_fatal(&possible) {
            Opinion::Unknown
        } else if has_just_passed || account.watching.iter().any(|span| span.contains(&at)) {
            Opinion::Up
        } else {
            Opinion::Unknown
        }
    }

    /// Whether they take the target down.
    fn are_fatal(&self, failures: &Failures) -> bool {
        match self.server {
            Some(_) => failures.count > 0,
            None => {
                failures.of_database || failures.of_region && failures.count > self.spare_probes
            }
        }
    }

    /// When the endpoint surely failed. The passes that end a streak may have begun shortly before the node was last heard.
    fn failing(&self, streak: &Streak) -> Range<u64> {
        let heard = match streak.end {
            Some((StreakEnd::Passed, end)) => return streak.began..end,
            Some((StreakEnd::SightLost, end)) => end,
            None => self
                .witnesses
                .get(&streak.node)
                .map_or(0, |witness| witness.heard),
        };
        let mut noticed = streak.began.saturating_add(self.times.result);
        // That is the time of the region's slowest probe, which can reach far beyond the node's last word.
        if self.version.ends_failures_with_sight() {
            noticed = noticed.min(heard.max(streak.began.saturating_add(1)));
        }
        streak.began..heard.saturating_sub(self.times.rise).max(noticed)
    }

    /// When the node would have noticed an outage. At both ends of its sight, it may have seen too few of the failures.
    fn watching(&self, witness: &Witness) -> impl Iterator<Item = Range<u64>> {
        let margin = self.times.fall;
        witness
            .sight
            .iter()
            .map(move |span| span.start.saturating_add(margin)..span.end.saturating_sub(margin))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::names::EndpointId;

    fn streak(node: NodeId, end: Option<(StreakEnd, u64)>) -> Streak {
        Streak {
            node,
            process: 1,
            endpoint: EndpointId(1),
            number: 1,
            tested: Tested::Region,
            counts: true,
            began: 10_000,
            reported: 13_000,
            end,
            reason: "".into(),
        }
    }

    /// Nodes from 1 on, each at its own site, that have watched until these times.
    fn witnesses(heard: &[u64]) -> Witnesses {
        let witness = |(node, &heard)| {
            let witness = Witness {
                site: format!("site{node}").parse().unwrap(),
                process: 1,
                joined: 0,
                heard,
                is_seeing: true,
                sight: std::iter::once(0..heard).collect(),
            };
            (node, witness)
        };
        (1..).zip(heard).map(witness).collect()
    }

    fn last_death(
        heard: &[u64],
        streaks: &[Streak],
        quorum: Quorum,
        is_still_failing: bool,
    ) -> Option<Range<u64>> {
        let witnesses = witnesses(heard);
        let voters = witnesses.iter().map(|(id, it)| (*id, it.site.clone()));
        let reports = TargetReports {
            witnesses: &witnesses,
            voters: &voters.collect(),
            streaks: streaks.iter().collect(),
            server: None,
            spare_probes: 0,
            quorum,
            times: ProbeTimes {
                result: 1_500,
                fall: 3_500,
                rise: 5_500,
            },
            version: Version::NEWEST,
            alive: &Spans::default(),
            counted: &Spans::default(),
            is_still_failing,
        };
        reports.deaths(0, false).last()
    }

    #[test]
    fn a_death_ends_with_its_removed_probe_however_long_the_node_watches() {
        let streaks = [streak(1, Some((StreakEnd::SightLost, 40_000)))];
        for heard in [50_000, 90_000] {
            let death = last_death(&[heard], &streaks, Quorum::Majority, false);
            assert_eq!(death, Some(10_000..40_000));
        }
    }

    #[test]
    fn a_death_lasts_while_sites_disagree_whichever_has_reported_last() {
        let passed = Some((StreakEnd::Passed, 20_000));
        let one_fails = [streak(1, None), streak(2, passed), streak(3, passed)];
        let two_fail = [streak(1, None), streak(2, None), streak(3, passed)];
        for (streaks, quorum) in [(one_fails, Quorum::All), (two_fail, Quorum::Majority)] {
            for heard in [
                [60_000; 3],
                [60_000, 50_000, 50_000],
                [50_000, 50_000, 60_000],
            ] {
                let death = last_death(&heard, &streaks, quorum, true);
                assert_eq!(death, Some(10_000..ENDLESS), "{quorum:?}, {heard:?}");
            }
        }
    }

    #[test]
    fn a_site_that_has_fallen_silent_no_longer_disagrees() {
        let passed = Some((StreakEnd::Passed, 20_000));
        let streaks = [streak(1, None), streak(2, passed), streak(3, passed)];
        let death = last_death(&[50_000, 90_000, 90_000], &streaks, Quorum::All, false);
        assert_eq!(death, Some(10_000..44_500));
    }
}
