//! What earlier answers of OVH have shown, and later ones may lack.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::entry::Entry;
use quorate_rules::{DomainName, Record};

/// For how long a new entry may read as missing. OVH's own Terraform provider waits a minute for it.
const NEW: Duration = Duration::from_mins(2);

#[derive(Debug, Default)]
pub(super) struct Notes {
    /// How many servers each farm has.
    pub farm_sizes: BTreeMap<Record, u32>,
    /// What a TTL of 0 means in each zone, in seconds.
    pub default_ttls: BTreeMap<DomainName, u32>,
    /// The entries that this node has just created, by their ids.
    created: BTreeMap<u64, (Instant, Entry)>,
}

impl Notes {
    pub fn add_entry(&mut self, entry: Entry) {
        self.created.retain(|_, (at, _)| at.elapsed() < NEW);
        self.created.insert(entry.id, (Instant::now(), entry));
    }

    pub fn new_entry(&self, id: u64) -> Option<Entry> {
        let (at, entry) = self.created.get(&id)?;
        (at.elapsed() < NEW).then(|| entry.clone())
    }

    /// What OVH answered at the creation is outdated.
    pub fn change_entry(&mut self, id: u64, target: &str, ttl: u32) {
        if let Some((_, entry)) = self.created.get_mut(&id) {
            target.clone_into(&mut entry.target);
            entry.ttl = Some(ttl);
        }
    }
}
