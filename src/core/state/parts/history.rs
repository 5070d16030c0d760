//! The switches that have ended, and the service files behind them.

use std::collections::{BTreeMap, VecDeque};

use crate::decision::seal::Hash;
use crate::decision::switch::Switch;
use crate::model::names::ServiceName;

/// How many ended switches of a service are kept with their evidence.
pub const HISTORY: usize = 32;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct History {
    /// The oldest is first.
    pub(super) switches: VecDeque<Switch>,
    /// The hash of the last switch that was dropped.
    pub(super) anchor: Option<Hash>,
    /// By SHA-256.
    pub(super) files: BTreeMap<Hash, String>,
}

impl History {
    pub fn after(anchor: Option<Hash>) -> Self {
        Self {
            anchor,
            ..Self::default()
        }
    }

    pub fn switches(&self) -> &VecDeque<Switch> {
        &self.switches
    }

    pub fn anchor(&self) -> Option<&Hash> {
        self.anchor.as_ref()
    }

    pub fn files(&self) -> &BTreeMap<Hash, String> {
        &self.files
    }

    pub fn push(&mut self, service: &ServiceName, mut switch: Switch) {
        if self.switches.len() == HISTORY
            && let Some(oldest) = self.switches.pop_front()
        {
            self.anchor = Some(oldest.seal(service, self.anchor.as_ref()).hash);
        }
        // A switch is large, and most services have few.
        switch.evidence.shrink_to_fit();
        self.switches.reserve_exact(1);
        self.switches.push_back(switch);
    }

    /// Keeps this file, and those that are `used`.
    pub fn keep_file(&mut self, hash: &Hash, source: &str, used: &[Hash]) {
        self.files
            .entry(hash.clone())
            .or_insert_with(|| source.to_owned());
        self.files
            .retain(|file, _| file == hash || used.contains(file));
    }

    /// Only for copies and conversions: any change breaks the chain of hashes.
    pub fn rewrite(&mut self) -> &mut VecDeque<Switch> {
        &mut self.switches
    }
}
