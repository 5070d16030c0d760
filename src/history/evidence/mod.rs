//! Evidence as a file: everything that a service's switches were based on, exported from a node and verified without one.
//!
//! ```text
//! { "format": "quorate evidence", "version": 2,
//!   "exported": { cluster, node, applied_index, term, wall_ms, program },
//!   "files":    { SHA-256: the service file that switches are based on },
//!   "services": { NAME: { "bundles": [ the sealed switch, with "sums" and "hash" ], "head": HASH, "open": EPOCH or null } },
//!   "sums": { JSON pointer: SHA-256 }, "hash": HASH }
//! ```
//! [`quorate_rules::seal`] says how a bundle is summed, hashed and chained to the one before it. The whole document is summed and
//! hashed in the same way. Its bytes are its JSON with sorted keys, indented by two blanks, and a newline. Any other byte is a
//! fault, so that each of them counts.
//!
//! A file that verifies was not changed since its head hash was noted elsewhere, and the protocol decides like that on such votes.
//! But the hashes follow from the content. So anyone who can rewrite the state of a majority of nodes, or this file before its head
//! was noted, can make another chain that verifies. Compare the head with another node's, or with an earlier export.
//!
//! A switch is judged only by the rules that decided it. Of an earlier release's switch, the hashes and the chain are checked.

mod document;
mod judge;
mod outline;
mod steps;
mod sums;
mod verify;

use std::fmt;

use serde::Serialize;

pub use document::{ExportInfo, canonical_text, export};
pub use verify::{ServiceSummary, Summary, begins, check_continuation, check_head, verify};

/// The name of the format, which every file contains.
const FORMAT: &str = "quorate evidence";
/// The version that is written. Earlier ones have the same form, and no bundle of theirs names a `rules_version`.
const VERSION: u32 = quorate_stored::upgrade::FORMAT;

/// Something that is wrong with a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Fault {
    /// Where: `app, epoch 7, /evidence/rules/3`, or a line and column.
    pub at: String,
    pub what: String,
}

impl Fault {
    pub fn of_other_file() -> Self {
        Self::new("the file", "not an export of evidence")
    }

    fn new(at: impl Into<String>, what: impl Into<String>) -> Self {
        Self {
            at: at.into(),
            what: what.into(),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.at, self.what)
    }
}
