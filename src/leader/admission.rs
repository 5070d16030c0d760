//! Keeps the queue in front of the log short.
//!
//! Each record has a loop of its own, so thousands can have something to log at once. Whatever queues behind them has a timeout: the
//! nodes' reports, the confirmations for writes, and people's commands. Each that fails makes more work, such as a full report or a
//! second read, and then an overloaded leader never catches up. So the loops wait here, where waiting costs nothing.

use tokio::sync::{Semaphore, SemaphorePermit};

use quorate_rules::Action;

/// How many entries of the services' loops wait for their commit at a time. So many share a sync and a round trip.
pub(super) const LOOP_ENTRIES_AT_ONCE: usize = 128;

/// Gives turns in the order in which they are asked for.
pub(super) struct Admission(Semaphore);

impl Default for Admission {
    fn default() -> Self {
        Self(Semaphore::new(LOOP_ENTRIES_AT_ONCE))
    }
}

impl Admission {
    /// Returns when the action may be proposed. The caller keeps the permit until it has the answer.
    pub(super) async fn turn(&self, action: &Action) -> Option<SemaphorePermit<'_>> {
        // Decisions have their own limit, because a withdrawal must not wait.
        let is_of_loop = matches!(
            action,
            Action::Delivery { .. }
                | Action::TtlFound { .. }
                | Action::Forwarded { .. }
                | Action::WriteUnanswered { .. }
                | Action::WriteArrived { .. }
                | Action::Stalled { .. }
                | Action::Drift { .. }
        );
        if !is_of_loop {
            return None;
        }
        match self.0.try_acquire() {
            Ok(free) => Some(free),
            Err(_) => self.0.acquire().await.ok(),
        }
    }
}
