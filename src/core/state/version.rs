//! The cluster version: which rules all nodes apply.
//!
//! During an upgrade, nodes of two releases apply the same log, and their states must stay equal (invariant 8). So a changed rule
//! takes two releases:
//!
//! 1. The first one raises `KNOWN`. It can apply the new rule, but does so only where [`State::version`](crate::state::State)
//!    says so.
//! 2. The next one raises `PROPOSED` to the same number. Its leader commits this version once every member knows it.
//!
//! So a cluster can go back by one release. New commands, and new fields in commands and in the state, take the same way:
//! before the version has them, nobody writes them. A change that is too deep for this needs a new format (module `upgrade`).

use serde::{Deserialize, Serialize};

use crate::sabotage::Sabotage;

/// The newest version that this release can apply. Tests have one more.
const KNOWN: u32 = if cfg!(feature = "testing") { 1 } else { 0 };
/// The newest version that the release before this one can apply.
const PROPOSED: u32 = 0;

/// The version that the cluster agreed on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterVersion {
    /// Its number; 0 in a new cluster.
    pub number: u32,
    /// A release of Quorate that knows it.
    pub release: String,
}

/// The cluster has a version that this program does not know.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster applies rules that this program does not know: install Quorate {0}, and start this node again"
)]
pub struct UnknownVersion(String);

impl ClusterVersion {
    /// The newest version that this program can apply.
    pub fn known() -> u32 {
        if Sabotage::LastRelease.active() {
            0
        } else {
            KNOWN
        }
    }

    /// What a leader with this program proposes.
    pub fn proposed() -> Self {
        let number = if Sabotage::NextRelease.active() {
            1
        } else {
            PROPOSED
        };
        Self {
            number,
            release: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }

    /// Whether this program can apply it.
    ///
    /// # Errors
    /// Which release can.
    pub fn check(&self) -> Result<(), UnknownVersion> {
        if self.number <= Self::known() {
            Ok(())
        } else {
            Err(UnknownVersion(self.release.clone()))
        }
    }
}
