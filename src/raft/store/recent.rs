//! The end of the log in memory. Replication and apply read it here, so each node decodes an entry once.
//!
//! It has every entry that the writer has not yet given to the engine.

use std::collections::VecDeque;
use std::ops::Range;

use super::format::Hash;
use crate::types::Entry;

/// How much stays after the engine has it, in the bytes of the records.
const KEPT_BYTES: usize = 512 * 1024;
/// How many committed entries stay, for apply and for the slower peers.
const KEPT_COMMITTED: u64 = 1_024;

pub(super) struct RecentEntry {
    pub entry: Entry,
    pub hash: Hash,
    /// The length of its record.
    pub bytes: usize,
}

/// Consecutive entries up to the last one of the log.
#[derive(Default)]
pub(super) struct Recent {
    /// Each with the number of the append that brought it.
    entries: VecDeque<(u64, RecentEntry)>,
    bytes: usize,
    appends: u64,
}

impl Recent {
    /// Adds the entries of one append. The engine has those of the first `inserted` appends.
    pub(super) fn append(&mut self, entries: Vec<RecentEntry>, inserted: u64, committed: u64) {
        let is_old = |index: u64| index < committed.saturating_sub(KEPT_COMMITTED);
        while (self.bytes > KEPT_BYTES || self.first_index().is_some_and(is_old))
            && let Some((_, oldest)) = self.entries.pop_front_if(|(append, _)| *append <= inserted)
        {
            self.bytes -= oldest.bytes;
        }
        self.appends += 1;
        for entry in entries {
            self.bytes += entry.bytes;
            self.entries.push_back((self.appends, entry));
        }
    }

    /// Forgets all entries but these.
    pub(super) fn keep(&mut self, indexes: Range<u64>) {
        self.entries
            .retain(|(_, recent)| indexes.contains(&recent.entry.log_id.index()));
        self.bytes = self.entries.iter().map(|(_, recent)| recent.bytes).sum();
    }

    pub(super) fn first_index(&self) -> Option<u64> {
        self.entries
            .front()
            .map(|(_, first)| first.entry.log_id.index())
    }

    pub(super) fn get(&self, index: u64) -> Option<&RecentEntry> {
        let place = usize::try_from(index.checked_sub(self.first_index()?)?).ok()?;
        self.entries.get(place).map(|(_, recent)| recent)
    }
}
