//! The place of an event in the log and in time.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::{LogTime, millis};

/// When an entry was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    pub at: LogTime,
    /// Wall time in ms since 1970.
    pub wall: u64,
    pub term: u64,
    pub index: u64,
}

impl Stamp {
    /// The real time that has passed. Log time lacks the time without a leader, which only the wall clocks have.
    pub fn since(self, earlier: Self) -> Duration {
        let logged = self.at.since(earlier.at);
        if self.term == earlier.term {
            return logged;
        }
        logged.max(Duration::from_millis(
            self.wall.saturating_sub(earlier.wall),
        ))
    }

    /// An earlier moment of the same term.
    pub(crate) fn back_to(self, at: LogTime) -> Self {
        Self {
            at: at.min(self.at),
            wall: self.wall.saturating_sub(millis(self.at.since(at))),
            ..self
        }
    }
}
