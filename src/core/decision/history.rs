//! The switches of a service that have ended, and the chain of hashes over them.

use std::time::Duration;

use crate::decision::seal::{Hash, Sealed};
use crate::decision::switch::Switch;
use crate::model::stamp::Stamp;
use crate::state::{ServiceState, State};

/// For how long after a switch the processors are left to its delivery.
const BUSY: Duration = Duration::from_secs(3);

impl State {
    /// Seals about `limit` of the switches that full histories drop next, so that an outage need not. Returns how many.
    ///
    /// All copies of the state share the result. Nothing but speed depends on it.
    pub fn seal_ahead(&self, limit: usize) -> usize {
        let mut open = self.services.values().filter_map(ServiceState::open);
        if open.any(|switch| self.log_time.since(switch.authorised.at) < BUSY) {
            return 0;
        }
        let mut sealed = 0;
        for (name, service) in &self.services {
            if sealed >= limit {
                break;
            }
            sealed += service.past.seal_ahead(name);
        }
        sealed
    }
}

impl ServiceState {
    /// Ends the switches that are under way, because a later epoch replaces them.
    pub(crate) fn supersede(&mut self, stamp: Stamp) {
        for switch in self.decisions.supersede(stamp) {
            self.archive(switch);
        }
    }

    /// Adds an ended switch to the history.
    pub(crate) fn archive(&mut self, switch: Switch) {
        self.past.push(&self.file.config().name, switch);
    }

    /// Keeps the service file with this hash, and those behind the known switches.
    pub(crate) fn keep_file(&mut self, file: &Hash) {
        if self.files().keys().eq([file]) {
            return;
        }
        let used: Vec<Hash> = self
            .switches()
            .map(|switch| switch.evidence.file().clone())
            .collect();
        self.past.keep_file(file, self.file.source(), &used);
    }

    /// The known ended switches, sealed, the oldest first. Each is sealed when the iterator reaches it: together they are large.
    pub fn chain(&self) -> impl Iterator<Item = Sealed> {
        self.history()
            .iter()
            .scan(self.anchor().cloned(), |previous, switch| {
                let sealed = switch.seal(&self.config().name, previous.as_ref());
                *previous = Some(sealed.hash.clone());
                Some(sealed)
            })
    }

    /// The hash of the last ended switch; `None` if there was none.
    pub fn head(&self) -> Option<Hash> {
        self.past.head(&self.config().name)
    }
}
