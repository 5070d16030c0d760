//! Whose certificates the cluster refuses, although they are still valid.
//!
//! A revocation applies to every certificate of a name, also to later ones. So a replacement certificate needs a new name.
//!
//! People do not tell `Carol` from `carol`, so access does not either. The log keeps each name as it was typed, and applies it so,
//! because nodes of all releases must reach the same state.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::names::NodeId;

/// How many can be in force at a time.
pub const REVOCATIONS_LIMIT: usize = 1_000;

/// No certificate has a name with blanks.
const NEXT_VERSION: &str = "the next cluster version";

/// The holder of a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holder {
    /// A person or program, in every role.
    Person(String),
    /// A node that is not a voting member.
    Node(NodeId),
}

/// A holder whose certificates are refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    pub holder: Holder,
    /// Who revoked them.
    pub by: String,
    /// When, in ms since 1970.
    pub wall: u64,
}

impl Holder {
    /// Its revocation holds off the next cluster version. Every release keeps a revocation, also through elections and backups.
    pub fn next_version() -> Self {
        Self::Person(NEXT_VERSION.to_owned())
    }

    pub(crate) fn is_next_version(&self) -> bool {
        matches!(self, Self::Person(name) if name == NEXT_VERSION)
    }

    /// Whether both name the same holder, in whatever case.
    pub fn is_same_as(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Person(name), Self::Person(other)) => name.eq_ignore_ascii_case(other),
            _ => self == other,
        }
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Person(name) => f.write_str(name),
            Self::Node(id) => write!(f, "node {id}"),
        }
    }
}
