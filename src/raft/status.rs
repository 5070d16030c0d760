//! The cluster as one node knows it.

use std::{collections::BTreeSet, time::Duration};

use openraft::async_runtime::watch::WatchReceiver;

use super::peer_status::{self, Program};
use super::types::position;
use super::{BrokenLink, Member, Raft};
use quorate_base::runtime::ClockError;
use quorate_rules::{NodeId, Position};

/// One member, as this node knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    pub id: NodeId,
    pub member: Member,
    /// Whether it votes. Other members are learners.
    pub voter: bool,
    /// The last entry that it applied, if it was ever heard from.
    pub applied: Option<u64>,
    /// The last entry in its log, if this node leads.
    pub matched: Option<u64>,
    /// For how long it was not heard from; zero for this node itself.
    pub silent: Duration,
    /// How long a sync of its disk takes, if that is so long that it cannot store.
    pub stall: Option<Duration>,
    pub program: Program,
    /// Why it takes no part and must be replaced, and the command for that.
    pub refused: Option<String>,
    /// What to install there, if its release is too old to take part.
    pub needs_upgrade: Option<String>,
    pub clock_error: Option<ClockError>,
}

/// The cluster as this node knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The members, by id.
    pub members: Vec<MemberStatus>,
    pub term: u64,
    /// The leader, if it was heard from a moment ago.
    pub leader: Option<NodeId>,
    /// The last entry in this node's log.
    pub last_log: Option<u64>,
    /// The last entry that this node applied.
    pub applied: Position,
    /// The last entry in this node's snapshot.
    pub snapshot: Option<u64>,
    /// Why consensus stopped on this node, if it did.
    pub fatal: Option<String>,
}

impl Raft {
    /// The cluster as this node knows it.
    pub fn status(&self) -> Status {
        let metrics = self.0.openraft.metrics().borrow_watched().clone();
        let applied = *self.0.state_machine.position().borrow();
        let voters: BTreeSet<NodeId> = metrics.membership_config.voter_ids().collect();
        let members = metrics.membership_config.nodes().map(|(id, member)| {
            let statuses = self.peers().statuses();
            let (silent, applied) = if *id == self.id() {
                (Duration::ZERO, Some(applied.index))
            } else {
                statuses.last(*id)
            };
            MemberStatus {
                id: *id,
                member: member.clone(),
                voter: voters.contains(id),
                applied,
                matched: metrics
                    .replication
                    .as_ref()
                    .and_then(|peers| *peers.get(id)?)
                    .map(|entry| entry.index()),
                silent,
                stall: statuses.stall(*id),
                program: statuses.program(*id),
                refused: statuses
                    .refusal(*id)
                    .map(|reason| peer_status::explain(*id, reason)),
                needs_upgrade: statuses.needs_upgrade(*id),
                clock_error: if *id == self.id() {
                    statuses.wall().own_error()
                } else {
                    statuses.wall().peer_error(*id)
                },
            }
        });
        Status {
            members: members.collect(),
            term: metrics.current_term,
            leader: self.live_leader().map(|(id, _)| id),
            last_log: metrics.last_log_index,
            applied,
            snapshot: metrics.snapshot.map(|id| id.index()),
            fatal: metrics.running_state.err().map(|e| e.to_string()),
        }
    }

    /// The links that work only in part, as far as this node and the peers that answer it know.
    pub fn broken_links(&self) -> Vec<BrokenLink> {
        self.peers().statuses().links().broken()
    }

    /// How far this node's clock is from those of most nodes, if it is wrong.
    pub fn clock_error(&self) -> Option<ClockError> {
        self.peers().statuses().wall().own_error()
    }

    /// SHA-256 of the state, in hex, and the last entry that it contains. Nodes with the same last entry have the same hash.
    /// With many services it takes longer than applying an entry.
    pub fn state_hash(&self) -> (Option<Position>, String) {
        let (last, hash) = self.0.state_machine.hash();
        (last.map(position), hash)
    }
}
