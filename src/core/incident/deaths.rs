//! When a region or a server was dead: whenever a quorum of the sites that were probing then saw it fail.
//!
//! A verdict needs a quorum of all sites, and a leader. This needs neither, so one node can tell what happened while the others were off.
//! While the sites disagree or none probes, things count as they were.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;

use crate::health::opinion::Opinion;
use crate::health::timing::SpellEnd;
use crate::health::verdict::{Tally, Verdict};
use crate::incident::spans::{ENDLESS, Spans};
use crate::incident::witnesses::{Spell, Tested, Witness, Witnesses};
use crate::model::names::{NodeId, Site, millis};
use crate::model::service::{Policy, Quorum, Region};

/// The longest times that one node needs, in ms.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProbeTimes {
    /// For one result.
    pub result: u64,
    /// To notice that a spell has begun.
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
pub(super) struct Testimony<'a> {
    pub witnesses: &'a Witnesses,
    /// Those of the target's probes.
    pub spells: Vec<&'a Spell>,
    /// `None` for what takes down the whole region.
    pub server: Option<IpAddr>,
    pub spare_probes: usize,
    pub quorum: Quorum,
    pub times: ProbeTimes,
    /// When the verdict showed that it lived, whatever the spells say.
    pub alive: &'a Spans,
}

impl Testimony<'_> {
    /// When it was dead from `from` on.
    pub fn deaths(&self, from: u64, was_dead: bool) -> Spans {
        let mut deaths = Spans::default();
        let mut died = was_dead.then_some(from);
        for at in self.changes(from) {
            let mut opinions = self.opinions(at);
            let of_all = Tally::count(&opinions, self.quorum).verdict();
            opinions.retain(|_, opinion| *opinion != Opinion::Unknown);
            let verdict = Tally::count(&opinions, self.quorum).verdict();

            if verdict == Verdict::Up || self.alive.contains(at) {
                deaths.insert(died.take().unwrap_or(at)..at);
            } else if verdict == Verdict::Down && died.is_none() {
                // One site may have failed for days. That becomes no outage when the others stop probing.
                let beginnings = self
                    .spells
                    .iter()
                    .filter(|spell| spell.counts)
                    .map(|spell| spell.began);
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

    /// The times at which an opinion may change.
    fn changes(&self, from: u64) -> BTreeSet<u64> {
        let failing = self.spells.iter().map(|spell| self.failing(spell));
        let watching = self
            .witnesses
            .values()
            .flat_map(|witness| self.watching(witness));
        let spans = failing.chain(watching).chain(self.alive.iter());
        spans
            .flat_map(|span| [span.start.max(from), span.end.max(from)])
            .collect()
    }

    fn opinions(&self, at: u64) -> BTreeMap<&Site, Opinion> {
        let mut of_nodes: BTreeMap<&Site, Vec<Opinion>> = BTreeMap::new();
        for (node, witness) in self.witnesses {
            of_nodes
                .entry(&witness.site)
                .or_default()
                .push(self.opinion(*node, witness, at));
        }
        of_nodes
            .into_iter()
            .map(|(site, opinions)| (site, Opinion::from_nodes(opinions)))
            .collect()
    }

    fn opinion(&self, node: NodeId, witness: &Witness, at: u64) -> Opinion {
        let own = || {
            self.spells
                .iter()
                .copied()
                .filter(|spell| spell.node == node)
        };
        if self.is_fatal(own().filter(|spell| spell.counts && self.failing(spell).contains(&at))) {
            return Opinion::Down;
        }
        let may_go_on =
            |spell: &&Spell| spell.began <= at && spell.end.is_none_or(|(_, end)| at < end);
        if self.is_fatal(own().filter(may_go_on)) {
            return Opinion::Unknown;
        }

        let has_just_passed = |spell: &Spell| matches!(spell.end, Some((SpellEnd::Passed, end)) if end <= at && at - end < self.times.rise);
        if own().any(has_just_passed) || self.watching(witness).any(|span| span.contains(&at)) {
            Opinion::Up
        } else {
            Opinion::Unknown
        }
    }

    /// Whether these spells of one node take the target down.
    fn is_fatal<'s>(&self, spells: impl Iterator<Item = &'s Spell>) -> bool {
        let tested: Vec<_> = spells.map(|spell| spell.tested).collect();
        match self.server {
            Some(_) => !tested.is_empty(),
            None => {
                tested.contains(&Tested::Database)
                    || tested.contains(&Tested::Region) && tested.len() > self.spare_probes
            }
        }
    }

    /// When the endpoint surely failed. The passes that end a spell may have begun shortly before the node was last heard.
    fn failing(&self, spell: &Spell) -> Range<u64> {
        let heard = match spell.end {
            Some((SpellEnd::Passed, end)) => return spell.began..end,
            Some((SpellEnd::SightLost, end)) => end,
            None => self
                .witnesses
                .get(&spell.node)
                .map_or(0, |witness| witness.heard),
        };
        let noticed = spell.began.saturating_add(self.times.result);
        spell.began..heard.saturating_sub(self.times.rise).max(noticed)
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
