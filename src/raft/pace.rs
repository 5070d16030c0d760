//! How slow links and disks are at present. Every wait for a peer follows from this, so slow is never taken for dead.
//!
//! Nodes time each other's answers to the status request, and each answer says how long that node's disk takes for a sync.
//! `round_trip` of the node file is the least round trip that is assumed.

use std::collections::VecDeque;
use std::time::Duration;

use super::lease;

/// A node whose sync takes longer than this cannot store.
pub const STALLED: Duration = Duration::from_secs(10);
/// No wait for a slow peer is longer.
pub(super) const LONGEST_WAIT: Duration = Duration::from_mins(1);
/// A measured round trip counts up to this.
pub(super) const LONGEST_ROUND_TRIP: Duration = Duration::from_millis(1_500);
/// How many answers of a peer are remembered.
const ANSWERS: usize = 16;
/// The syncs that may pass until a write is durable: those of the batch under way, of the next, and of the vote.
const SYNCS_IN_A_STEP: u32 = 6;

/// How long a peer's last answers took.
#[derive(Debug, Default, Clone)]
pub(super) struct AnswerTimes(VecDeque<Duration>);

impl AnswerTimes {
    pub(super) fn add(&mut self, took: Duration) {
        if self.0.len() == ANSWERS {
            self.0.pop_front();
        }
        self.0.push_back(took);
    }

    /// A quarter of the answers may take longer, so one bad moment does not delay the next election.
    pub(super) fn round_trip(&self) -> Duration {
        let mut times = Vec::from(self.0.clone());
        times.sort_unstable();
        let usual = times.iter().nth_back(times.len() / 4);
        usual.map_or(Duration::ZERO, |time| LONGEST_ROUND_TRIP.min(*time))
    }
}

/// The speed of one peer, or of a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Pace {
    pub round_trip: Duration,
    pub sync: Duration,
}

impl Pace {
    /// The pace of a majority of so many voters, if these answer. One more of them may be dead already, so its place is kept free.
    pub(super) fn of_quorum(voters: usize, answering: &[Self]) -> Self {
        let mut syncs: Vec<_> = answering.iter().map(|pace| pace.sync).collect();
        syncs.sort_unstable();
        let majority = voters / 2 + 1;
        let spare = syncs.get(majority).filter(|sync| **sync <= STALLED);
        let sync = spare.or(syncs.get(majority - 1)).or(syncs.last());
        let round_trips = answering.iter().map(|pace| pace.round_trip);
        Self {
            round_trip: round_trips.max().unwrap_or_default(),
            sync: sync.copied().unwrap_or_default(),
        }
    }

    /// The time in which a vote or an entry is sent, stored and answered.
    pub(super) fn step(self) -> Duration {
        let disk = self.sync.saturating_mul(SYNCS_IN_A_STEP);
        LONGEST_WAIT.min(lease(self.round_trip).saturating_add(disk))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_slow_answers_do_not_make_a_slow_link() {
        let mut times = AnswerTimes::default();
        let mut after = |count, ms| {
            (0..count).for_each(|_| times.add(Duration::from_millis(ms)));
            times.round_trip().as_millis()
        };
        assert_eq!(after(20, 30), 30);
        assert_eq!(after(4, 900), 30);
        assert_eq!(after(1, 900), 900);
        assert_eq!(after(5, 60_000), 1_500);
        assert_eq!(after(12, 30), 30);
    }

    #[test]
    fn a_quorum_is_as_slow_as_the_disks_that_it_may_need() {
        let cases: [(usize, &[u64], u64); 7] = [
            (1, &[7], 7),
            (3, &[0, 0, 2], 2),
            (3, &[0, 0, 99], 0),
            (3, &[0, 99], 99),
            (5, &[0, 0, 0, 0, 2], 0),
            (5, &[0, 0, 0, 2], 2),
            (5, &[0, 2], 2),
        ];
        for (voters, syncs, expected) in cases {
            let pace = |sync: &u64| Pace {
                round_trip: Duration::ZERO,
                sync: Duration::from_secs(*sync),
            };
            let answering: Vec<_> = syncs.iter().map(pace).collect();
            let quorum = Pace::of_quorum(voters, &answering);
            assert_eq!(quorum.sync.as_secs(), expected, "{syncs:?} of {voters}");
        }
    }
}
