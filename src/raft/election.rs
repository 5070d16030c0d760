//! Heartbeats and elections.
//!
//! openraft waits for each answer only until the next heartbeat is due, so distant sites would need slow heartbeats. And its voters wait
//! for a random time before an election, while no traffic can move. So here the leader sends more heartbeats, and the voters take turns:
//!
//! ```text
//!  last heartbeat ──── lease ────┤ first voter stands ── turn ── second voter ── turn ── … ── lost leader ── turn ── first voter …
//! ```
//! To *stand* is to start an election. It begins with a pre-vote, which fails while a quorum still hears the leader.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, sleep_until};

use super::{Raft, lease};

/// How long a voter waits for a silent leader: the lease, plus a margin because openraft starts the lease a little later.
fn silence(round_trip: Duration) -> Duration {
    lease(round_trip) + round_trip / 8
}

impl Raft {
    /// Runs until consensus ends.
    pub(super) async fn keep_a_leader(self) {
        let (round_trip, silence) = (self.0.round_trip, silence(self.0.round_trip));
        let mut leadership = self.leadership();
        // When the heartbeats stopped, and how many elections this node has started since.
        let (mut silent_since, mut stood) = (Instant::now(), 0);
        loop {
            let now = Instant::now();
            let trigger = self.0.openraft.trigger();
            let (triggered, wake) = if leadership.borrow().is_leader {
                (silent_since, stood) = (now, 0);
                (trigger.heartbeat().await, now + round_trip)
            } else {
                if let Some(heard) = self
                    .heard_leader()
                    .last()
                    .filter(|heard| *heard > silent_since)
                {
                    (silent_since, stood) = (heard, 0);
                }
                match self.turn(stood).map(|turn| silent_since + silence + turn) {
                    None => (Ok(()), now + silence),
                    // Wake up before a distant turn: a new heartbeat would reset the turns.
                    Some(turn) if turn > now => (Ok(()), turn.min(now + silence)),
                    Some(_) => {
                        stood += 1;
                        (trigger.elect(true).await, now)
                    }
                }
            };
            if triggered.is_err() {
                return;
            }
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                () = sleep_until(wake) => {}
            }
        }
    }

    /// Waits for the end of the leader's lease, if it is near. The voters do not hear the last heartbeat at the same time, so the first
    /// one that misses the leader may ask up to one heartbeat too early.
    pub(super) async fn wait_for_lease_end(&self) {
        let end = self
            .heard_leader()
            .last()
            .map(|heard| heard + silence(self.0.round_trip));
        if let Some(end) = end.filter(|end| *end < Instant::now() + self.0.round_trip) {
            sleep_until(end).await;
        }
    }

    /// Starts an election at once if this node is a voter, because the candidate lacks entries and cannot win. The pre-vote
    /// must still pass.
    pub(super) async fn stand_instead(&self) {
        if self.turn(0).is_some() {
            // An error means that consensus has ended.
            let _ = self.0.openraft.trigger().elect(true).await;
        }
    }

    /// The delay from the first voter's first turn to this node's turn number `n`; `None` if it is not a voter.
    fn turn(&self, n: u32) -> Option<Duration> {
        let lost = self
            .leadership()
            .borrow()
            .leader
            .as_ref()
            .map(|(id, _)| *id);
        let membership = self
            .0
            .openraft
            .metrics()
            .borrow_watched()
            .membership_config
            .clone();
        let mut voters: Vec<_> = membership.voter_ids().collect();
        voters.sort_by_key(|id| (Some(*id) == lost, *id));
        let (place, count) = (voters.iter().position(|id| *id == self.id())?, voters.len());
        let (place, count) = (u32::try_from(place).ok()?, u32::try_from(count).ok()?);
        // If two nodes count from different times, their turns could collide in every round. So later turns shift by a few eighths.
        let shift = n % 4 * (2 * place + 1) % 4;
        let turn = lease(self.0.round_trip);
        Some(turn * (place + n * count) + turn / 8 * shift)
    }
}
