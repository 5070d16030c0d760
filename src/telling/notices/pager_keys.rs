//! The keys by which a pager knows the open alerts.
//!
//! A restored cluster must end the alerts that began after its backup, and cannot know them. So alerts take a few keys in turn,
//! whatever they are about, and a restore ends each of those keys. They have the incarnation, so no new alert gets one of them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rules::Incarnation;
use serde::{Deserialize, Serialize};

/// So many alerts are seldom open together. Further ones get higher numbers.
const RING: u32 = 16;

const PREFIX: &str = "alert/";

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PagerKeys {
    /// `None` before cluster version 3, where each alert has the key of its finding.
    pub incarnation: Option<Incarnation>,
    /// A key rests as long as possible, because a pager may handle its end after its next beginning.
    next: u32,
    taken: BTreeSet<String>,
    /// Those of the notices that are in no group, by the index of their beginning.
    of_notices: BTreeMap<u64, String>,
}

impl PagerKeys {
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    pub fn take(&mut self) -> Option<String> {
        let incarnation = self.incarnation?;
        let ring = (0..RING).map(|step| (self.next % RING + step) % RING);
        let mut numbers = ring.chain(RING..u32::MAX);
        let number = numbers.find(|number| !self.taken.contains(&key(incarnation, *number)))?;
        self.next = (number + 1) % RING;
        self.taken.insert(key(incarnation, number));
        Some(key(incarnation, number))
    }

    pub fn free(&mut self, key: &str) {
        self.taken.remove(key);
    }

    /// Whether it is a key of the cluster before the last restore.
    pub fn is_lost(&self, key: &str) -> bool {
        key.starts_with(PREFIX) && !self.taken.contains(key)
    }

    pub fn assign(&mut self, notice: u64) -> Option<String> {
        let key = self.take()?;
        self.of_notices.insert(notice, key.clone());
        Some(key)
    }

    /// The key of a notice that is sent again.
    pub fn renew(&mut self, notice: u64) -> Option<String> {
        let key = self.of_notices.get(&notice)?;
        if self.is_lost(key) {
            return self.assign(notice);
        }
        Some(key.clone())
    }

    pub fn release(&mut self, notice: u64) -> Option<String> {
        let key = self.of_notices.remove(&notice)?;
        self.free(&key);
        Some(key)
    }

    /// Gives up all keys of the lost cluster, and returns them.
    pub fn abandon(&mut self, lost: Incarnation) -> Vec<String> {
        let mut keys = std::mem::take(&mut self.taken);
        keys.extend((0..RING).map(|number| key(lost, number)));
        keys.into_iter().collect()
    }
}

fn key(incarnation: Incarnation, number: u32) -> String {
    format!("{PREFIX}{incarnation}/{number}")
}
