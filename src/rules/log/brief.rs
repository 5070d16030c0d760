//! The short form of a notice, for a lock screen. No rule reads it: the telling words it.

use serde::{Deserialize, Serialize};

use crate::model::names::ServiceName;

/// What an alert asks of its reader, the most first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Priority {
    /// A person must act now.
    Act,
    /// Users suffer, and Quorate is ending that.
    Watch,
    /// Users are served, and something needs a repair.
    Later,
    /// A person has asked for it, or it needs none.
    Info,
    /// Something bad has ended.
    Good,
}

impl Priority {
    /// Whether it is worth waking somebody.
    pub fn is_urgent(self) -> bool {
        self <= Self::Watch
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Brief {
    pub title: String,
    /// What users get, what Quorate does and until when, and what the reader must do.
    pub lines: Vec<String>,
    pub priority: Priority,
    /// The only service that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// A word for what keeps the trouble from ending. An alarm is sent again if that changes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cause: String,
    /// The alerts of an outage say the same.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_repetition: bool,
}

impl Brief {
    pub fn new(title: String, lines: impl IntoIterator<Item = String>, priority: Priority) -> Self {
        Self {
            title,
            lines: lines.into_iter().collect(),
            priority,
            service: None,
            cause: String::new(),
            is_repetition: false,
        }
    }

    /// The length of its words, in bytes.
    pub(crate) fn length(&self) -> usize {
        self.title.len() + self.lines.iter().map(String::len).sum::<usize>()
    }
}
