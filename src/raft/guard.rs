//! What a peer may say of terms and leaders.
//!
//! Raft believes its members. Somebody who holds a node's key could therefore call itself leader, or raise the term until no
//! election is possible. So a message must pass these checks before openraft sees it:
//!
//! * The sender speaks only for itself, and the log does not say that it was removed. A node that this log does not know may be
//!   new, so it passes.
//! * While a leader is alive, no other node takes its place, unless that leader handed over to it.
//! * One message raises the term by at most [`TERM_STEP`].

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use openraft::{Instant as _, async_runtime::watch::WatchReceiver};
use tokio::time::Instant;
use tonic::Status;

use super::{ANSWER_TIMEOUT, Leadership, Member, Raft, lease, peer_status, types::Vote};
use quorate_core::NodeId;

/// How far a message may raise the term. An election raises it by one.
const TERM_STEP: u64 = 1_000_000;

/// Whether a message may raise `term` to that of `vote`.
pub(super) fn is_plausible(term: u64, vote: &Vote) -> bool {
    vote.leader_id.term <= term.saturating_add(TERM_STEP)
}

/// What this node heard of its leader.
#[derive(Debug, Default)]
pub(super) struct HeardLeader(Mutex<Heard>);

#[derive(Debug, Default, Clone, Copy)]
struct Heard {
    /// When the leader's last message arrived.
    at: Option<Instant>,
    /// The term in which the leader handed over, and to whom.
    successor: Option<(u64, NodeId)>,
}

impl HeardLeader {
    fn get(&self) -> Heard {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that the leader of `term` hands over to a node.
    pub(super) fn hands_over(&self, term: u64, to: NodeId) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .successor = Some((term, to));
    }

    /// When this node heard from its leader last.
    pub(super) fn last(&self) -> Option<Instant> {
        self.get().at
    }

    fn hear(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).at = Some(Instant::now());
    }
}

impl Raft {
    /// The leader, unless it has been silent for `ANSWER_TIMEOUT`.
    pub fn live_leader(&self) -> Option<(NodeId, Member)> {
        self.leader_heard_within(ANSWER_TIMEOUT)
    }

    /// The leader, if a quorum or this node has heard from it within this time.
    fn leader_heard_within(&self, limit: Duration) -> Option<(NodeId, Member)> {
        let Leadership {
            leader, is_leader, ..
        } = self.leadership().borrow().clone();
        let is_alive = if is_leader {
            let metrics = self.0.openraft.metrics().borrow_watched().clone();
            // A single voter needs no acknowledgement.
            let is_alone = metrics.membership_config.voter_ids().count() == 1;
            is_alone
                || metrics
                    .last_quorum_acked
                    .is_some_and(|at| at.elapsed() < limit)
        } else {
            self.heard_leader()
                .get()
                .at
                .is_some_and(|at| at.elapsed() < limit)
        };
        leader.filter(|_| is_alive)
    }

    /// Whether the log says that node `id` was removed from the cluster.
    pub fn is_removed(&self, id: NodeId) -> bool {
        self.0.state_machine.is_removed(id)
    }

    /// Refuses a peer that was removed, whose certificates are revoked, or whose store lacks what it promised.
    pub(super) fn check_peer(&self, caller: NodeId) -> Result<(), Status> {
        let why = if self.is_removed(caller) {
            format!("node {caller} was removed from this cluster")
        } else if self.0.state_machine.is_revoked(caller) {
            format!("node {caller} has only revoked certificates")
        } else if let Some(reason) = self.peers().statuses().refusal(caller) {
            peer_status::explain(caller, reason)
        } else {
            return Ok(());
        };
        Err(Status::permission_denied(why))
    }

    /// Checks the vote in a peer's message.
    pub(super) fn check_vote(&self, caller: NodeId, vote: &Vote) -> Result<(), Status> {
        self.check_peer(caller)?;
        let named = vote.leader_id.voted_for;
        if named != caller {
            return Err(Status::permission_denied(format!(
                "node {caller} may not speak for node {named}"
            )));
        }
        let (term, current) = (vote.leader_id.term, self.leadership().borrow().term);
        // A node that has not joined a cluster yet accepts any term.
        let is_new = self
            .0
            .openraft
            .metrics()
            .borrow_watched()
            .membership_config
            .nodes()
            .next()
            .is_none();
        if !is_plausible(current, vote) && !is_new {
            return Err(Status::failed_precondition(format!(
                "term {term} is too far ahead of term {current}"
            )));
        }
        Ok(())
    }

    /// Checks the vote in a message that only a leader sends.
    pub(super) fn check_leader(&self, caller: NodeId, vote: &Vote) -> Result<(), Status> {
        self.check_vote(caller, vote)?;
        if !vote.committed {
            return Err(Status::invalid_argument(
                "only a leader that was elected sends this",
            ));
        }
        let Leadership { term, leader, .. } = self.leadership().borrow().clone();
        if leader.is_some_and(|(leader, _)| leader == caller) {
            self.heard_leader().hear();
        } else if vote.leader_id.term > term
            && !self.is_successor(caller)
            && self.leader_heard_within(lease(self.0.round_trip)).is_some()
        {
            return Err(Status::failed_precondition(format!(
                "node {caller} does not lead: another leader is alive"
            )));
        }
        Ok(())
    }

    /// Checks the sender's vote before the snapshot is received, because a snapshot is large.
    pub(super) fn check_snapshot_sender(&self, caller: NodeId, vote: &Vote) -> Result<(), Status> {
        self.check_leader(caller, vote)?;
        let Leadership { term, leader, .. } = self.leadership().borrow().clone();
        let is_superseded =
            vote.leader_id.term == term && leader.is_some_and(|(leader, _)| leader != caller);
        if vote.leader_id.term < term || is_superseded {
            return Err(Status::failed_precondition(format!(
                "node {caller} does not lead in term {term}"
            )));
        }
        Ok(())
    }

    /// Whether the current leader handed over to this node.
    pub(super) fn is_successor(&self, id: NodeId) -> bool {
        self.heard_leader().get().successor == Some((self.leadership().borrow().term, id))
    }
}
