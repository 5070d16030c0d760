//! A copy of the state with a single service, on which previews and drills try things.

use std::collections::BTreeMap;

use crate::health::opinion::NodeObservations;
use crate::model::names::ServiceName;
use crate::model::shared::Shared;
use crate::state::shortcuts::Shortcuts;
use crate::state::{ServiceState, State};

impl State {
    /// Only what an export of evidence needs: one service with its switches, or all.
    #[must_use]
    pub fn switches_of(&self, name: Option<&ServiceName>) -> Self {
        let services = match name {
            Some(name) => self.services.only(name),
            None => self.services.clone(),
        };
        Self {
            position: self.position,
            is_provisional: self.is_provisional,
            services,
            ..Self::default()
        }
    }

    /// The state without the other services, audit entries, revocations, notices and incidents.
    ///
    /// Services do not affect each other, except in [`Self::check_beside_others`].
    #[must_use]
    pub fn excerpt(&self, name: &ServiceName) -> Self {
        let endpoints = self.endpoints.select(&self.endpoints_of(name));
        let mut observations = BTreeMap::new();
        for (node, all) in self.observations() {
            let (blind, self_check) = (all.blind.clone(), all.self_check.clone());
            let runs = select(&all.runs, endpoints.keys());
            observations.insert(
                *node,
                NodeObservations {
                    blind,
                    runs,
                    self_check,
                    overdue: endpoints
                        .keys()
                        .copied()
                        .filter(|id| all.overdue.contains(id))
                        .collect(),
                    ..*all
                },
            );
        }
        Self {
            version: self.version.clone(),
            voters: self.voters.clone(),
            freeze: self.freeze.clone(),
            drains: self.drains.clone(),
            server_drains: self.server_drains.clone(),
            services: self.services.only(name),
            removed: select(&self.removed, [name]).into(),
            observations: observations.into(),
            shortcuts: Shortcuts::default(),
            endpoints,
            audit: Shared::default(),
            revocations: Shared::default(),
            notices: Shared::default(),
            incidents: Shared::default(),
            ..*self
        }
    }
}

impl ServiceState {
    /// A copy without the switches that have ended.
    #[must_use]
    pub fn without_history(&self) -> Self {
        let mut copy = self.clone();
        copy.past.forget_switches();
        copy
    }
}

/// Copies the entries with these keys.
fn select<'k, K: Ord + Clone + 'k, V: Clone>(
    map: &BTreeMap<K, V>,
    keys: impl IntoIterator<Item = &'k K>,
) -> BTreeMap<K, V> {
    keys.into_iter()
        .filter_map(|key| Some((key.clone(), map.get(key)?.clone())))
        .collect()
}
