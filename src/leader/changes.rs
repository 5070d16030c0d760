//! Wakes a task when its own service changes. Thousands may be waiting, so an entry must not wake them all.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use super::{Leader, Log};
use quorate_rules::ServiceName;
use quorate_telling::ClusterState;

/// For each service that a task waits for: a channel that the dispatcher closes at the next change.
#[derive(Default)]
pub(super) struct Changes(Mutex<BTreeMap<ServiceName, watch::Sender<()>>>);

impl Changes {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ServiceName, watch::Sender<()>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn announce(&self, name: &ServiceName) {
        self.lock().remove(name);
    }

    fn subscribe(&self, name: &ServiceName) -> watch::Receiver<()> {
        self.lock().entry(name.clone()).or_default().subscribe()
    }
}

impl<L: Log> Leader<L> {
    /// Waits for a condition that only a change of this service can bring about.
    pub(super) async fn wait_for_service(
        &self,
        name: &ServiceName,
        is_reached: impl Fn(&ClusterState) -> bool,
    ) {
        while !self.log.with_state(&is_reached) {
            let mut next_change = self.changes.subscribe(name);
            // The change may have come just before the subscription.
            if !self.log.with_state(&is_reached) {
                let _ = next_change.changed().await;
            }
        }
    }
}
