//! The switches that have ended, and the service files behind them.

use std::sync::Arc;

use crate::decision::switch::Switch;
use crate::model::names::ServiceName;
use crate::model::seal::Hash;
use crate::model::shared_map::SharedMap;
use crate::service::parts::ended::{EndedSwitches, Packer};

/// How many ended switches of a service are kept with their evidence.
pub const HISTORY: usize = 32;

/// For how many more switches a history is prepared.
const SEALED_AHEAD: usize = 4;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct History {
    pub(super) switches: EndedSwitches,
    /// The hash of the last switch that was dropped.
    pub(super) anchor: Option<Hash>,
    /// By SHA-256.
    pub(super) files: SharedMap<Hash, Arc<str>>,
}

impl History {
    pub fn after(anchor: Option<Hash>) -> Self {
        Self {
            anchor,
            ..Self::default()
        }
    }

    pub fn switches(&self) -> &EndedSwitches {
        &self.switches
    }

    pub fn anchor(&self) -> Option<&Hash> {
        self.anchor.as_ref()
    }

    pub fn files(&self) -> &SharedMap<Hash, Arc<str>> {
        &self.files
    }

    pub fn head(&self, service: &ServiceName) -> Option<Hash> {
        self.switches.seal(usize::MAX, service, self.anchor())
    }

    pub fn push(&mut self, service: &ServiceName, switch: Switch) {
        if self.switches.len() == HISTORY {
            self.anchor = self.switches.seal(1, service, self.anchor());
            self.switches.drop_oldest();
        }
        self.switches.push(switch);
    }

    pub fn pack(&mut self, packer: &mut Packer) {
        self.switches.pack(packer);
    }

    /// Seals the switches that will be dropped next. Returns how many needed it.
    pub fn seal_ahead(&self, service: &ServiceName) -> usize {
        let next = (self.switches.len() + SEALED_AHEAD).saturating_sub(HISTORY);
        let unsealed = self.switches.unsealed(next);
        if unsealed > 0 {
            self.switches.seal(next, service, self.anchor());
        }
        unsealed
    }

    /// Keeps this file, and those that are `used`.
    pub fn keep_file(&mut self, hash: &Hash, source: &Arc<str>, used: &[Hash]) {
        if !self.files.contains_key(hash) {
            self.files.insert(hash.clone(), Arc::clone(source));
        }
        self.files
            .retain(|file, _| file == hash || used.contains(file));
    }

    /// Only for copies: it breaks the chain of hashes.
    pub fn forget_switches(&mut self) {
        self.switches = EndedSwitches::default();
    }

    /// Only for copies and conversions: any change breaks the chain of hashes.
    pub fn rewrite(&mut self, change: impl FnOnce(&mut Vec<Switch>)) {
        let mut switches = self.switches.iter().cloned().collect();
        change(&mut switches);
        self.switches = switches.into_iter().collect();
    }
}
