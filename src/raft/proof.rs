//! Proof of leadership (ReadIndex): a quorum has answered requests that this node sent after the question.
//!
//! openraft 0.10.0-alpha.37 counts one answer for all open requests that end at the same entry, also for those that were sent later.
//! With a delayed answer, a replaced leader could confirm itself. So `network` pairs each answer with its own request, and only
//! these pairs count here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::LinearizerOption;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::types::position;
use super::{ANSWER_TIMEOUT, NotLeader, OUTCOME_TIMEOUT, Raft, known_leader, lease};
use quorate_core::NodeId;

/// Proof that this node was the leader at some time during [`Raft::confirm`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeadershipProof {
    /// The term that it leads.
    pub term: u64,
    /// All entries that were committed when the call began are applied; this is the last of them.
    pub index: u64,
    /// No other node can be elected before this time, if clocks run evenly, no voter restarts and nobody transfers the
    /// leadership. Use it as a deadline for a write, not as a permission: only the fence refuses a late write.
    pub lease_until: Instant,
}

/// For each peer: the term and the sending time of the last request in which it accepted this node as its leader.
#[derive(Default)]
pub(super) struct Acknowledgements(watch::Sender<BTreeMap<NodeId, (u64, Instant)>>);

impl Acknowledgements {
    pub(super) fn record(&self, peer: NodeId, term: u64, sent: Instant) {
        self.0.send_modify(|peers| {
            // Heartbeats and entries overtake each other.
            let last = peers.entry(peer).or_insert((term, sent));
            *last = (term, sent).max(*last);
        });
    }
}

impl Raft {
    /// Asks a quorum whether this node is the leader, and waits until all committed entries are applied here.
    pub async fn confirm(&self) -> Result<LeadershipProof, NotLeader> {
        let began = Instant::now();
        let option =
            LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(ANSWER_TIMEOUT);
        let at = match timeout(OUTCOME_TIMEOUT, self.0.openraft.get_read_linearizer(option)).await {
            Ok(Ok(linearizer)) => position(*linearizer.read_log_id().log_id()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to)))) => {
                return Err(NotLeader {
                    leader: known_leader(to),
                });
            }
            // Without an answer of a quorum the leader is unknown.
            Ok(Err(_)) | Err(_) => return Err(NotLeader { leader: None }),
        };
        let mut answers = self.peers().acknowledgements().0.subscribe();
        let asked = loop {
            if let Some(asked) = self
                .quorum_asked_at(at.term, &answers.borrow_and_update())
                .filter(|at| *at >= began)
            {
                break asked;
            }
            let answer = tokio::time::timeout_at(began + ANSWER_TIMEOUT, answers.changed()).await;
            answer
                .ok()
                .and_then(Result::ok)
                .ok_or(NotLeader { leader: None })?;
        };
        self.wait_applied(at.index, OUTCOME_TIMEOUT)
            .await
            .map_err(|_| NotLeader { leader: None })?;
        // A tenth less, because clocks may run at different speeds.
        let lease = lease(self.0.round_trip);
        Ok(LeadershipProof {
            term: at.term,
            index: at.index,
            lease_until: asked + lease * 9 / 10,
        })
    }

    /// The latest time since which a quorum has accepted a request of this term.
    fn quorum_asked_at(
        &self,
        term: u64,
        answers: &BTreeMap<NodeId, (u64, Instant)>,
    ) -> Option<Instant> {
        let of_term = answers
            .iter()
            .filter(|(_, (answered, _))| *answered == term);
        let mut asked: BTreeMap<_, _> = of_term.map(|(peer, (_, sent))| (*peer, *sent)).collect();
        asked.insert(self.id(), Instant::now());
        let membership = self
            .0
            .openraft
            .metrics()
            .borrow_watched()
            .membership_config
            .clone();
        quorum_time(membership.get_joint_config(), &asked)
    }
}

/// The latest time that a majority of each set of voters has reached. There are two sets while the membership changes.
fn quorum_time(
    voter_sets: &[BTreeSet<NodeId>],
    times: &BTreeMap<NodeId, Instant>,
) -> Option<Instant> {
    let of_majority = |voters: &BTreeSet<NodeId>| {
        let mut times: Vec<_> = voters
            .iter()
            .filter_map(|voter| times.get(voter).copied())
            .collect();
        times.sort_unstable();
        times.into_iter().nth_back(voters.len() / 2)
    };
    voter_sets.iter().map(of_majority).min().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_set_of_voters_needs_its_majority() {
        let start = Instant::now();
        // Node n answered a request of second n. Nodes from 6 on never answered.
        let times = (1..=5)
            .map(|node| (node, start + Duration::from_secs(node)))
            .collect();
        let cases: [(&[&[NodeId]], _); 8] = [
            (&[], None),
            (&[&[4]], Some(4)),
            (&[&[1, 2, 3]], Some(2)),
            (&[&[1, 2, 3, 4]], Some(2)),
            (&[&[1, 5, 6]], Some(1)),
            (&[&[5, 6, 7]], None),
            (&[&[3, 4, 5], &[1, 2, 5]], Some(2)),
            (&[&[3, 4, 5], &[5, 6, 7]], None),
        ];
        for (sets, expected) in cases {
            let voters: Vec<BTreeSet<_>> = sets
                .iter()
                .map(|set| set.iter().copied().collect())
                .collect();
            assert_eq!(
                quorum_time(&voters, &times).map(|time| (time - start).as_secs()),
                expected,
                "{sets:?}"
            );
        }
    }
}
