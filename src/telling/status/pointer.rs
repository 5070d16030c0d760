//! The end of a reason that points to a command.

use std::fmt;

use serde::Serialize;

/// A screen that shows the command anyway can leave the phrase out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Pointer {
    phrase: String,
    command: String,
}

impl Pointer {
    /// Takes the words after `quoratectl`.
    pub fn to(words: impl fmt::Display) -> Self {
        Self::after(':', words)
    }

    pub fn after(mark: char, words: impl fmt::Display) -> Self {
        let command = format!("quoratectl {words}");
        Self {
            phrase: format!("{mark} see `{command}`"),
            command,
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
