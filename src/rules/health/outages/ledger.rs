//! The last minutes of one region of one service. Reports can come late, so these minutes are counted again and again.

use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::health::outages::spans::Spans;
use crate::health::outages::witnesses::Streak;

/// How many streaks of one node and endpoint are kept.
const STREAKS_LIMIT: usize = 64;

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    #[serde(rename = "spells")]
    pub streaks: Vec<Streak>,
    pub lives: Vec<Life>,
    /// When the region's verdict was "down", from the failures that led to it.
    pub down: Spans,
}

/// That of a server, or of the region as a whole.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Life {
    pub server: Option<IpAddr>,
    pub dead: Spans,
    /// When the verdict contradicted the streaks.
    pub alive: Spans,
}

impl Ledger {
    pub fn note(&mut self, streak: Streak) {
        // A report that was slow on its way makes everything look later.
        if let Some(known) = self.streaks.iter_mut().find(|known| known.is_same(&streak)) {
            known.began = known.began.min(streak.began);
            known.end = known
                .end
                .into_iter()
                .chain(streak.end)
                .min_by_key(|(_, at)| *at);
            known.counts &= streak.counts;
            return;
        }
        let is_alike =
            |known: &&Streak| known.node == streak.node && known.endpoint == streak.endpoint;
        if self.streaks.iter().filter(is_alike).count() < STREAKS_LIMIT {
            self.streaks.reserve_exact(1);
            self.streaks.push(streak);
        }
    }

    /// Most streaks of a region have the same reason, so it is kept once.
    pub fn shared_reason(&self, reason: &str) -> Arc<str> {
        let known = self.streaks.iter().find(|streak| *streak.reason == *reason);
        known.map_or_else(|| reason.into(), |streak| streak.reason.clone())
    }

    pub fn is_empty(&self) -> bool {
        self.streaks.is_empty() && self.lives.is_empty() && self.down.is_empty()
    }

    /// Whether something is counted as dead now.
    pub fn has_dead(&self) -> bool {
        self.lives
            .iter()
            .any(|life| life.dead.open_since().is_some())
    }
}
