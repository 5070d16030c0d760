//! The records of a recording.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, Serializer};

use crate::upgrade::{Converted, FORMAT, Followed};
use quorate_rules::{ClusterId, Command, NodeId, Position, Site, State};

/// The first record of a segment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentHeader {
    pub version: u32,
    pub cluster: ClusterId,
    /// The node that recorded.
    pub node: NodeId,
    /// Wall time at which the segment was begun, in ms since 1970.
    pub wall: u64,
}

impl SegmentHeader {
    /// A header in the present format.
    #[must_use]
    pub fn new(cluster: ClusterId, node: NodeId, wall: u64) -> Self {
        Self {
            version: FORMAT,
            cluster,
            node,
            wall,
        }
    }
}

/// One record. New kinds are added at the end; the meaning of a kind never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A segment begins.
    #[serde(rename = "B")]
    Header(SegmentHeader),
    /// The whole state before the entry that follows.
    #[serde(rename = "S")]
    State {
        /// Wall time at which it was copied, in ms since 1970.
        #[serde(rename = "w")]
        wall: u64,
        #[serde(rename = "s", serialize_with = "as_stored")]
        state: Box<State>,
    },
    /// A committed command.
    #[serde(rename = "E")]
    Entry {
        /// Its place in the log.
        #[serde(rename = "p")]
        position: Position,
        /// The command with the leader's stamps.
        #[serde(rename = "c")]
        command: Command,
    },
    /// A new leader's first entry.
    #[serde(rename = "T")]
    Term {
        /// Its place in the log.
        #[serde(rename = "p")]
        position: Position,
    },
    /// The electorate changed.
    #[serde(rename = "V")]
    Voters {
        /// Its place in the log.
        #[serde(rename = "p")]
        position: Position,
        /// The voting members and their sites.
        #[serde(rename = "v")]
        voters: BTreeMap<NodeId, Site>,
    },
    /// A committed command that an earlier release decided otherwise than today's rules would.
    #[serde(rename = "D")]
    Decided {
        /// Its place in the log.
        #[serde(rename = "p")]
        position: Position,
        #[serde(rename = "c")]
        command: Command,
        /// The state that it led to.
        #[serde(rename = "s")]
        state: Box<State>,
    },
}

fn as_stored<S: Serializer>(state: &State, serializer: S) -> Result<S::Ok, S::Error> {
    state.stored().serialize(serializer)
}

impl From<Converted<'_>> for Record {
    fn from(converted: Converted<'_>) -> Self {
        match converted {
            Converted::State { wall, state } => Self::State {
                wall,
                state: Box::new(state.clone()),
            },
            Converted::Entry {
                position,
                entry,
                state,
            } => Self::followed(position, entry, state),
            Converted::Term(position) => Self::Term { position },
            Converted::Voters(position, voters) => Self::Voters { position, voters },
        }
    }
}

impl Record {
    /// The record of an earlier release's entry, which led to `state`.
    pub fn followed(position: Position, entry: Followed, state: &State) -> Self {
        if entry.is_decided_otherwise {
            Self::Decided {
                position,
                command: entry.command,
                state: Box::new(state.clone()),
            }
        } else {
            Self::Entry {
                position,
                command: entry.command,
            }
        }
    }

    /// The place in the log; of a state, that of its last entry.
    pub fn position(&self) -> Option<Position> {
        match self {
            Self::Header(_) => None,
            Self::State { state, .. } => Some(state.position()),
            Self::Entry { position, .. }
            | Self::Decided { position, .. }
            | Self::Term { position }
            | Self::Voters { position, .. } => Some(*position),
        }
    }

    /// The wall time in ms since 1970, if the record has one.
    pub fn wall(&self) -> Option<u64> {
        match self {
            Self::Header(header) => Some(header.wall),
            Self::State { wall, .. } => Some(*wall),
            Self::Entry { command, .. } | Self::Decided { command, .. } => Some(command.wall),
            Self::Term { .. } | Self::Voters { .. } => None,
        }
    }
}
