//! From the opinions of sites to the cluster's verdict.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::model::names::{LogTime, Site};
use crate::model::service::Quorum;
use crate::reports::opinion::Opinion;

/// What a quorum of sites reports about a region.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// A quorum of sites reports it as up.
    Up,
    /// A quorum of sites reports it as down.
    Down,
    /// There is no quorum for either.
    #[default]
    Undecided,
}

/// The verdict on a region, and since when it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CurrentVerdict {
    pub verdict: Verdict,
    /// The log time of the last change.
    pub since: LogTime,
    /// The last verdict other than undecided.
    pub decided: Option<Decided>,
}

/// The verdicts within a region whose probes test several addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AddressVerdicts {
    /// Whether one address at least, and all other probes, are up.
    pub any: CurrentVerdict,
    pub each: BTreeMap<IpAddr, CurrentVerdict>,
}

/// Whether a quorum reported a region as up or as down last, and since when. An election makes every verdict undecided for a
/// moment; it does not restart this.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decided {
    /// Up, or else down.
    pub is_up: bool,
    /// The log time of the last change between up and down.
    pub since: LogTime,
}

impl CurrentVerdict {
    /// The verdict after `before`.
    pub(crate) fn after(before: Option<&Self>, verdict: Verdict, since: LogTime) -> Self {
        if let Some(before) = before
            && before.verdict == verdict
        {
            return *before;
        }
        let decided = before.and_then(|before| before.decided);
        let is_up = match verdict {
            Verdict::Undecided => None,
            verdict => Some(verdict == Verdict::Up),
        };
        let decided = match (is_up, decided) {
            // A region that was never down may take over at once.
            (Some(true), None) => Some(Decided {
                is_up: true,
                since: LogTime::default(),
            }),
            (Some(is_up), last) if last.is_none_or(|last| last.is_up != is_up) => {
                Some(Decided { is_up, since })
            }
            _ => decided,
        };
        Self {
            verdict,
            since,
            decided,
        }
    }

    /// Since when the region is up, if a quorum reported it so last.
    pub fn up_since(&self) -> Option<LogTime> {
        self.decided
            .filter(|decided| decided.is_up)
            .map(|decided| decided.since)
    }

    /// Since when the region is down, if a quorum reported it so last.
    pub fn down_since(&self) -> Option<LogTime> {
        self.decided
            .filter(|decided| !decided.is_up)
            .map(|decided| decided.since)
    }
}

/// The count behind a verdict. Every site of a voting member is in the electorate, even if it does not report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Sites that report the region as up.
    pub up: u32,
    /// Sites that report it as down.
    pub down: u32,
    /// Sites in the electorate.
    pub sites: u32,
    /// How many sites make a verdict.
    pub needed: u32,
}

impl Quorum {
    /// How many of `sites` must agree: more than half, never more than all.
    pub fn size(self, sites: u32) -> u32 {
        let majority = sites / 2 + 1;
        match self {
            Self::Majority => majority,
            Self::AtLeast(n) => n.clamp(majority, sites.max(majority)),
            Self::All => sites.max(majority),
        }
    }
}

impl Tally {
    /// Counts one opinion per site.
    #[must_use]
    pub fn count(opinions: &BTreeMap<&Site, Opinion>, quorum: Quorum) -> Self {
        Self::of_sites(opinions.values().copied(), quorum)
    }

    pub(crate) fn of_sites(opinions: impl Iterator<Item = Opinion>, quorum: Quorum) -> Self {
        let (mut up, mut down, mut sites) = (0, 0, 0);
        for opinion in opinions {
            sites += 1;
            match opinion {
                Opinion::Up => up += 1,
                Opinion::Down => down += 1,
                Opinion::Unknown => {}
            }
        }
        Self {
            up,
            down,
            sites,
            needed: quorum.size(sites),
        }
    }

    /// The same count, as if the sites without an opinion did not exist.
    pub(crate) fn without_unknown(self, quorum: Quorum) -> Self {
        let sites = self.up + self.down;
        Self {
            sites,
            needed: quorum.size(sites),
            ..self
        }
    }

    /// Whether the sites that do not report "up" are too few for a verdict.
    pub(crate) fn rules_out_down(self) -> bool {
        self.sites.saturating_sub(self.up) < self.needed
    }

    /// The verdict. An empty electorate decides nothing, because it still needs one site.
    pub fn verdict(&self) -> Verdict {
        if self.down >= self.needed {
            Verdict::Down
        } else if self.up >= self.needed {
            Verdict::Up
        } else {
            Verdict::Undecided
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn tally(opinions: &[Opinion], quorum: Quorum) -> Tally {
        let sites: Vec<Site> = (0..opinions.len())
            .map(|i| format!("s{i}").parse().unwrap())
            .collect();
        Tally::count(
            &sites.iter().zip(opinions.iter().copied()).collect(),
            quorum,
        )
    }

    #[test]
    fn verdicts() {
        use Opinion::{Down as D, Unknown as N, Up as U};
        for (opinions, quorum, verdict) in [
            (&[][..], Quorum::Majority, Verdict::Undecided),
            (&[][..], Quorum::All, Verdict::Undecided),
            (&[D], Quorum::Majority, Verdict::Down),
            (&[D, U, U], Quorum::Majority, Verdict::Up),
            (&[D, D, U], Quorum::Majority, Verdict::Down),
            (&[D, N, N], Quorum::Majority, Verdict::Undecided),
            (&[D, D, N], Quorum::Majority, Verdict::Down),
            (&[D, D, N], Quorum::All, Verdict::Undecided),
            (&[D, D, D], Quorum::All, Verdict::Down),
            (&[D, D, U, U], Quorum::Majority, Verdict::Undecided),
            (&[D, D, D, U, U], Quorum::AtLeast(4), Verdict::Undecided),
            (&[D, D, D, U, U], Quorum::AtLeast(1), Verdict::Down),
            (&[D, U, U, U, U], Quorum::AtLeast(1), Verdict::Up),
            (&[D, D, D], Quorum::AtLeast(9), Verdict::Down),
        ] {
            assert_eq!(
                tally(opinions, quorum).verdict(),
                verdict,
                "{opinions:?} {quorum:?}"
            );
        }
    }

    /// Deliberately dumb: goes through every subset of the sites, as the definition of a quorum reads.
    fn oracle(opinions: &[Opinion], quorum: Quorum) -> Verdict {
        let n = opinions.len();
        let is_quorum = |members: usize| match quorum {
            Quorum::Majority => members * 2 > n,
            Quorum::AtLeast(k) => members * 2 > n && (members >= k as usize || members == n),
            Quorum::All => members == n && n > 0,
        };
        let some_quorum_all = |wanted: Opinion| {
            (0_u32..1 << n).any(|subset| {
                let members: Vec<_> = (0..n).filter(|i| subset >> i & 1 == 1).collect();
                is_quorum(members.len()) && members.iter().all(|i| opinions[*i] == wanted)
            })
        };
        match (some_quorum_all(Opinion::Down), some_quorum_all(Opinion::Up)) {
            (true, false) => Verdict::Down,
            (false, true) => Verdict::Up,
            (false, false) => Verdict::Undecided,
            (true, true) => unreachable!("two quorums that do not meet"),
        }
    }

    proptest! {
        #[test]
        fn agrees_with_the_oracle(
            opinions in prop::collection::vec(prop_oneof![Just(Opinion::Up), Just(Opinion::Down), Just(Opinion::Unknown)], 0..8),
            quorum in prop_oneof![Just(Quorum::Majority), Just(Quorum::All), (0_u32..9).prop_map(Quorum::AtLeast)],
        ) {
            prop_assert_eq!(tally(&opinions, quorum).verdict(), oracle(&opinions, quorum));
        }
    }
}
