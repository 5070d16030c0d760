//! The last minutes of one region of one service. Reports can come late, so these minutes are counted again and again.

use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::incident::spans::Spans;
use crate::incident::witnesses::Spell;

/// How many spells of one node and endpoint are kept.
const SPELLS_LIMIT: usize = 64;

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ledger {
    pub spells: Vec<Spell>,
    pub(super) lives: Vec<Life>,
    /// When the region's verdict was "down", from the failures that led to it.
    pub(super) down: Spans,
    /// When its last incident was closed.
    pub closed: u64,
}

/// That of a server, or of the region as a whole.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Life {
    pub(super) server: Option<IpAddr>,
    pub(super) dead: Spans,
    /// When the verdict contradicted the spells.
    pub(super) alive: Spans,
}

impl Ledger {
    pub fn note(&mut self, spell: Spell) {
        // A report that was slow on its way makes everything look later.
        if let Some(known) = self.spells.iter_mut().find(|known| known.is_same(&spell)) {
            known.began = known.began.min(spell.began);
            known.end = known
                .end
                .into_iter()
                .chain(spell.end)
                .min_by_key(|(_, at)| *at);
            known.counts &= spell.counts;
            return;
        }
        let is_alike =
            |known: &&Spell| known.node == spell.node && known.endpoint == spell.endpoint;
        if self.spells.iter().filter(is_alike).count() < SPELLS_LIMIT {
            self.spells.reserve_exact(1);
            self.spells.push(spell);
        }
    }

    /// Most spells of a region have the same reason, so it is kept once.
    pub fn shared_reason(&self, reason: &str) -> Arc<str> {
        let known = self.spells.iter().find(|spell| *spell.reason == *reason);
        known.map_or_else(|| reason.into(), |spell| spell.reason.clone())
    }

    pub fn is_empty(&self) -> bool {
        self.spells.is_empty() && self.lives.is_empty() && self.down.is_empty()
    }

    /// Whether something is counted as dead now.
    pub fn has_dead(&self) -> bool {
        self.lives
            .iter()
            .any(|life| life.dead.open_since().is_some())
    }
}
