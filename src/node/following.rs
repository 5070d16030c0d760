//! Passes the applied state on: endpoints and the order of the sites to the probes, verdicts to the log.
//!
//! After each look, a loop rests for a time that grows with the services. So a thousand entries share a few looks, and a cluster
//! with a few services does not wait at all.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::{Node, update};
use quorate_leader::{Reminders, VerdictLog};
use quorate_probe::Phase;
use quorate_rules::{Catalogue, EndpointId, LogTime, NodeId};
use quorate_telling::ClusterState;

/// After so many lines in the log, other tasks get a turn.
const LINES_AT_ONCE: usize = 16;
/// How often the node looks for weekly reminders.
const REMINDER_INTERVAL: Duration = Duration::from_mins(1);
/// Each whole group of so many services makes a rest longer.
const SERVICES_PER_STEP: usize = 25;
/// A rest has at most so many steps.
const STEPS_LIMIT: u32 = 100;
pub(super) const USUAL_STEP: Duration = Duration::from_millis(1);
/// A new catalogue is compared with the old one as a whole, and no failover waits for it.
const CATALOGUE_STEP: Duration = Duration::from_millis(10);

impl Node {
    /// Notes the time of each entry.
    pub(super) async fn note_entries(self: Arc<Self>) {
        let mut applied = self.raft.applied();
        applied.mark_changed();
        while applied.changed().await.is_ok() {
            if applied.borrow().term > 0 {
                self.last_applied.send_replace(Some(Instant::now()));
                self.note_entry();
            }
            self.rest(USUAL_STEP).await;
        }
    }

    /// Tells the probes what to probe.
    pub(super) async fn follow_catalogue(
        self: Arc<Self>,
        catalogue: watch::Sender<Arc<Catalogue>>,
    ) {
        let mut sent_at = None;
        let mut applied = self.raft.applied();
        applied.mark_changed();
        while applied.changed().await.is_ok() {
            let changed = self.raft.with_state(|state| {
                let at = state.catalogue_at();
                (sent_at.replace(at) != Some(at)).then(|| state.clone())
            });
            if let Some(new) = changed.map(|state| state.catalogue()) {
                catalogue.send_replace(Arc::new(new));
            }
            self.rest(CATALOGUE_STEP).await;
        }
    }

    /// Tells the probes when to probe: between the other sites, and at once where one of those has seen a failure.
    pub(super) async fn follow_sites(
        self: Arc<Self>,
        failing: watch::Sender<BTreeSet<EndpointId>>,
        phase: watch::Sender<Phase>,
    ) {
        let mut applied = self.raft.applied();
        applied.mark_changed();
        while applied.changed().await.is_ok() {
            let state = self.raft.with_machine(ClusterState::clone);
            update(&phase, phase_of(&state, self.raft.id()));
            update(&failing, state.unconfirmed_failures());
            drop(state);
            self.rest(USUAL_STEP).await;
        }
    }

    /// Follows the changes of verdicts. The leader logs them, and the reminders.
    pub(super) async fn follow_verdicts(self: Arc<Self>) {
        let (mut verdict_log, mut reminders) = (VerdictLog::default(), Reminders::default());
        let mut reminded_at = LogTime::default();
        let mut applied = self.raft.applied();
        applied.mark_changed();
        while applied.changed().await.is_ok() {
            let state = self.raft.with_machine(ClusterState::clone);
            let changes = verdict_log.update(&state);
            let mut due = vec![];
            if state.log_time().since(reminded_at) >= REMINDER_INTERVAL {
                reminded_at = state.log_time();
                due = reminders.update(&state);
            }

            if self.raft.leadership().borrow().is_leader {
                for some in changes.chunks(LINES_AT_ONCE) {
                    for change in some {
                        change.log(&state);
                    }
                    yield_now().await;
                }
                for reminder in due {
                    reminder.log();
                }
            }
            drop(state);
            self.rest(USUAL_STEP).await;
        }
    }

    pub(super) async fn rest(&self, step: Duration) {
        let rest = step * self.raft.with_machine(steps_of_rest);
        if !rest.is_zero() {
            sleep(rest).await;
        }
    }
}

/// Grows with the services, from 0 for a few of them to [`STEPS_LIMIT`].
pub(super) fn steps_of_rest(state: &ClusterState) -> u32 {
    let steps = u32::try_from(state.services().len() / SERVICES_PER_STEP);
    steps.unwrap_or(u32::MAX).min(STEPS_LIMIT)
}

/// This site's place among the sites, so that their probes of one endpoint interleave.
fn phase_of(state: &ClusterState, id: NodeId) -> Phase {
    let sites: BTreeSet<_> = state.voters().values().collect();
    let rank = state
        .voters()
        .get(&id)
        .and_then(|own| sites.iter().position(|site| *site == own))
        .unwrap_or_default();
    let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    Phase {
        rank: number(rank),
        sites: number(sites.len()),
    }
}
