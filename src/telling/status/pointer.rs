//! The end of a reason that points to a command.

use std::fmt;

use serde::Serialize;

use crate::findings::advice::Advice;

/// A screen that shows the command anyway can leave the phrase out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Pointer {
    phrase: String,
    command: String,
}

impl Pointer {
    pub fn to(command: &Advice) -> Self {
        Self::after(':', command)
    }

    pub fn after(mark: char, command: &Advice) -> Self {
        Self {
            phrase: format!("{mark} see `{command}`"),
            command: command.to_string(),
        }
    }

    /// A reason with its pointer, if it has one.
    pub(crate) fn append(pointer: Option<Self>, reason: String) -> String {
        match pointer {
            Some(pointer) => reason + &pointer.phrase,
            None => reason,
        }
    }
}

impl fmt::Display for Pointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.phrase)
    }
}
