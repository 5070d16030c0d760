//! What a new service file changes in DNS. The state applies it only if the caller confirmed exactly that (invariant 13).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::names::RegionName;
use crate::model::record::{Record, RrSet};
use crate::model::seal;
use crate::model::seal::Hash;

/// What a new file changes for the users of a service. Empty for a service that is new or not adopted yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    /// The records that will answer something else, and those that the service did not have.
    pub answers: Vec<AnswerChange>,
    /// The records that the new file lacks, with their answers. No switch changes them any more.
    pub dropped: Vec<(Record, RrSet)>,
    /// Traffic will return to this region by itself. With the old file it would not.
    pub failback: Option<RegionName>,
    /// Quorate begins to write the records (`true`), or from now on only observes them (`false`).
    pub begins_to_write: Option<bool>,
    /// These regions will get traffic once they are up. With the old file they would not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joining: Vec<RegionName>,
}

/// A record that will answer something else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswerChange {
    /// The record as the new file has it.
    pub record: Record,
    /// What it answers now; `None` if the service did not have it.
    pub old: Option<RrSet>,
    /// What it will answer.
    pub new: RrSet,
}

impl Effect {
    /// Identifies the effect, so that a caller can confirm it. Empty if nothing changes.
    pub fn digest(&self) -> Hash {
        if *self == Self::default() {
            Hash::new()
        } else {
            seal::hash(self)
        }
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = vec![];
        for AnswerChange { record, old, new } in &self.answers {
            let old = old
                .as_ref()
                .map_or_else(|| "new".to_owned(), ToString::to_string);
            parts.push(format!("{record}: {old} -> {new}"));
        }
        parts.extend(
            self.dropped
                .iter()
                .map(|(record, _)| format!("{record} is dropped")),
        );
        parts.extend(
            self.failback
                .iter()
                .map(|region| format!("traffic returns to {region}")),
        );
        parts.extend(
            self.joining
                .iter()
                .map(|region| format!("{region} gets traffic too")),
        );
        parts.extend(self.begins_to_write.map(|begins| {
            if begins {
                "Quorate begins to write the records"
            } else {
                "Quorate only observes the records"
            }
            .to_owned()
        }));
        f.write_str(&if parts.is_empty() {
            "nothing changes in DNS".to_owned()
        } else {
            parts.join("; ")
        })
    }
}
