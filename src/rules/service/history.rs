//! The switches of a service that have ended, and the chain of hashes over them.

use crate::decision::switch::Switch;
use crate::model::seal::{Hash, Sealed};
use crate::model::stamp::Stamp;
use crate::service::state::ServiceState;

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

    /// A copy without the switches that have ended.
    #[must_use]
    pub fn without_history(&self) -> Self {
        let mut copy = self.clone();
        copy.past.forget_switches();
        copy
    }
}
