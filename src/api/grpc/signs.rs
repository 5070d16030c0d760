//! Puts into the log that a watchdog has called. A slow disk must not delay its lease, so nobody waits for the entry.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::timeout;

use crate::cluster::Cluster;
use quorate_rules::{
    Action, LogTime, RegionName, ServiceName, WatchdogCertificate, WatchdogName, WatchdogReport,
};
use quorate_telling::ClusterState;

/// For how many watchdogs entries may be on their way. The others call again.
const UNDER_WAY_LIMIT: usize = 4_096;
/// How long a watchdog's next entry waits for the commit of the last. With slow disks it would seem silent otherwise.
const COMMIT_PATIENCE: Duration = Duration::from_secs(2);

type Key = (ServiceName, RegionName, Option<WatchdogName>);

/// One call of a watchdog.
#[derive(Clone)]
pub(super) struct Sign {
    pub service: ServiceName,
    pub region: RegionName,
    /// `None` for a watchdog of Quorate 0.2.0.
    pub name: Option<WatchdogName>,
    /// Whether it counts where a report cannot be logged.
    pub is_in_force: bool,
    pub report: Option<WatchdogReport>,
    pub certificate: WatchdogCertificate,
}

impl Sign {
    /// `now` is the leader's time. That of the state stands still while a commit waits, and then no sign would become due.
    fn due_entry(&self, state: &ClusterState, now: LogTime) -> Option<Action> {
        let service = state.services().get(&self.service)?;
        let is_urgent = state.awaits_first_sign(service, &self.region);
        let takes_reports = self.name.is_some() && state.version().number.watches_writers();
        if !takes_reports {
            let is_due =
                self.is_in_force && (is_urgent || service.should_log_watchdog(&self.region, now));
            return is_due.then(|| Action::Watchdog {
                service: self.service.clone(),
                region: self.region.clone(),
            });
        }
        // Without a report, its fence is not in force yet.
        let report = self.report.as_ref()?.for_version(state.version().number);
        let is_due = is_urgent || service.should_log_report(&report, now);
        is_due.then(|| Action::WatchdogReport {
            service: self.service.clone(),
            report: Box::new(report),
            certificate: self.certificate.clone(),
        })
    }
}

pub(super) struct Signs {
    cluster: Arc<dyn Cluster>,
    /// The watchdogs whose entries are on their way, each with its newest call since.
    under_way: Mutex<BTreeMap<Key, Option<Sign>>>,
}

impl Signs {
    pub fn new(cluster: Arc<dyn Cluster>) -> Arc<Self> {
        Arc::new(Self {
            cluster,
            under_way: Mutex::default(),
        })
    }

    pub fn log(self: &Arc<Self>, sign: Sign) {
        let key = (sign.service.clone(), sign.region.clone(), sign.name.clone());
        let mut under_way = self.under_way();
        if under_way.len() < UNDER_WAY_LIMIT && under_way.insert(key.clone(), Some(sign)).is_none()
        {
            tokio::spawn(self.clone().propose_all(key));
        }
    }

    async fn propose_all(self: Arc<Self>, key: Key) {
        while let Some(sign) = self.take_next(&key) {
            let mut entry = None;
            let now = self.cluster.time_as_leader();
            self.cluster.with_state(&mut |state, _| {
                entry = sign.due_entry(state, now.unwrap_or(state.log_time()))
            });
            let Some(entry) = entry else { continue };

            let outcome = timeout(COMMIT_PATIENCE, self.cluster.propose(entry)).await;
            if let Ok(Err(_)) = outcome {
                // What has waited meanwhile may be old. The watchdog's next call proposes another.
                self.under_way().remove(&key);
                return;
            }
        }
    }

    fn take_next(&self, key: &Key) -> Option<Sign> {
        let mut under_way = self.under_way();
        let Entry::Occupied(mut waiting) = under_way.entry(key.clone()) else {
            return None;
        };
        waiting.get_mut().take().or_else(|| waiting.remove())
    }

    fn under_way(&self) -> MutexGuard<'_, BTreeMap<Key, Option<Sign>>> {
        self.under_way
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
