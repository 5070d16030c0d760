//! The errors of consensus, one enum per operation.

use std::path::PathBuf;

use super::{store::OpenError, types::Member};
use quorate_base::tls::Identity;
use quorate_rules::NodeId;

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The store is missing, in use or damaged.
    #[error(transparent)]
    Store(#[from] OpenError),
    #[error(
        "the store in {dir} belongs to node {store}, but this is node {configured}: check `node.id` and `node.data`"
    )]
    WrongNode {
        dir: PathBuf,
        store: NodeId,
        configured: NodeId,
    },
    #[error("the certificate belongs to {certificate}, but the store to {store}")]
    WrongCertificate {
        certificate: Identity,
        store: Identity,
    },
    #[error("consensus does not start: {0}")]
    Consensus(String),
}

/// Why the cluster was not initialised.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    #[error("this node is already part of a cluster")]
    AlreadyInitialised,
    #[error("node {0} must be one of the first members")]
    NotAMember(NodeId),
    #[error("consensus stopped: {0}")]
    Fatal(String),
}

/// This node is not the leader, or cannot prove that it is.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not the leader{}", .leader.as_ref().map(|(id, m)| format!("; node {id} at {} may be", m.address)).unwrap_or_default())]
pub struct NotLeader {
    /// The probable leader.
    pub leader: Option<(NodeId, Member)>,
}

/// Why a command has no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node does not lead that term, so the command was not proposed.
    #[error("not the leader of that term{}", .leader.as_ref().map(|(id, m)| format!("; node {id} at {} may lead", m.address)).unwrap_or_default())]
    NotLeader {
        /// The probable leader.
        leader: Option<(NodeId, Member)>,
    },
    /// The command may or may not be committed, now or later. The state will show it.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    #[error("the command is {length} bytes long, the limit is {max}")]
    TooLong { length: usize, max: usize },
    /// Consensus stopped on this node, so the node must stop.
    #[error("consensus stopped: {0}")]
    Fatal(String),
}

/// Why the members did not change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MemberError {
    /// Only the leader changes members.
    #[error(transparent)]
    NotLeader(#[from] NotLeader),
    /// The current membership does not allow the change.
    #[error("{0}")]
    Refused(String),
    #[error(
        "node {id} has not caught up: it has {} of {} entries. Try again later",
        matched.unwrap_or_default(),
        last.unwrap_or_default()
    )]
    NotCaughtUp {
        id: NodeId,
        /// Its last replicated entry.
        matched: Option<u64>,
        /// The leader's last entry.
        last: Option<u64>,
    },
    /// The change may or may not have happened. The status will show it.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    #[error("consensus stopped: {0}")]
    Fatal(String),
}

/// An entry was not applied in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("entry {wanted} is not applied yet; the last applied entry is {applied}")]
pub struct NotApplied {
    /// The awaited entry.
    pub wanted: u64,
    /// The last applied entry.
    pub applied: u64,
}
