//! What spares an entry the look at every service. It follows from the state, so it is neither stored nor compared.

use std::borrow::Cow;
use std::time::Duration;

use crate::model::names::LogTime;
use crate::model::record::DomainName;
use crate::model::service::Service;
use crate::model::shared_map::SharedMap;

/// The default knows nothing, and so is right for every state.
#[derive(Clone, Default)]
pub(crate) struct Shortcuts {
    files: Option<FileIndex>,
    /// Before this time, no service's freeze or deploy changes by itself.
    pub next_deadline: LogTime,
    /// Each site has seen each probe pass, or is shut out from it.
    pub is_validation_closed: bool,
}

impl Shortcuts {
    /// Reads `all` files only the first time.
    pub fn index_files<'s>(&mut self, all: impl Iterator<Item = &'s Service>) {
        self.files.get_or_insert_with(|| FileIndex::of(all));
    }

    /// Reads `all` files unless they are indexed.
    pub fn files<'s>(&self, all: impl Iterator<Item = &'s Service>) -> Cow<'_, FileIndex> {
        match &self.files {
            Some(index) => Cow::Borrowed(index),
            None => Cow::Owned(FileIndex::of(all)),
        }
    }

    /// A service was added, changed or removed.
    pub fn replace_file(&mut self, old: Option<&Service>, new: Option<&Service>) {
        let Some(index) = &mut self.files else {
            return;
        };
        if let Some(old) = old {
            index.count(old, -1);
        }
        if let Some(new) = new {
            index.count(new, 1);
        }
    }

    pub fn clear(&mut self) {
        *self = Self::default();
    }
}

impl PartialEq for Shortcuts {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Shortcuts {}

impl std::fmt::Debug for Shortcuts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shortcuts").finish_non_exhaustive()
    }
}

/// How often things occur in all service files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FileIndex {
    opinion_ttls: SharedMap<Duration, usize>,
    record_names: SharedMap<DomainName, usize>,
    with_windows: usize,
    with_confirm: usize,
}

impl FileIndex {
    fn of<'s>(files: impl Iterator<Item = &'s Service>) -> Self {
        let mut index = Self::default();
        files.for_each(|file| index.count(file, 1));
        index
    }

    /// Each time for which the observations of some probe count, the shortest first.
    pub fn opinion_ttls(&self) -> impl Iterator<Item = Duration> {
        self.opinion_ttls.keys().copied()
    }

    pub fn records_named(&self, name: &DomainName) -> usize {
        self.record_names.get(name).copied().unwrap_or_default()
    }

    /// Whether a service has a window for maintenance or practice.
    pub fn needs_wall(&self) -> bool {
        self.with_windows > 0
    }

    pub fn has_confirm(&self) -> bool {
        self.with_confirm > 0
    }

    fn count(&mut self, file: &Service, step: isize) {
        let policy = &file.policy;
        if !policy.windows.is_empty() || policy.practice.is_some() {
            self.with_windows = self.with_windows.saturating_add_signed(step);
        }
        if policy.confirm.is_some() {
            self.with_confirm = self.with_confirm.saturating_add_signed(step);
        }
        for probe in file.regions.iter().flat_map(|region| &region.probes) {
            count_key(&mut self.opinion_ttls, &policy.ttl_of_opinions(probe), step);
        }
        for record in &file.records {
            count_key(&mut self.record_names, &record.name, step);
        }
    }
}

fn count_key<K: Ord + Clone>(counts: &mut SharedMap<K, usize>, key: &K, step: isize) {
    let count = counts
        .get(key)
        .copied()
        .unwrap_or_default()
        .saturating_add_signed(step);
    if count == 0 {
        counts.remove(key);
    } else {
        counts.insert(key.clone(), count);
    }
}
