//! One budget for all programs of a process, so that a node stays within the memory and the tasks of its systemd unit.
//!
//! `queue` decides who runs. Here programs wait for that.

use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

use super::queue::{Lane, Queue, Ticket};

/// How often a check that has overrun looks whether it must make room.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

static QUEUE: LazyLock<Mutex<Queue<oneshot::Sender<()>>>> = LazyLock::new(Mutex::default);

tokio::task_local! {
    /// With the time since which the work has been waiting.
    static PURPOSE: (Purpose, Instant);
}

/// Why a program runs. That decides how long it waits when many do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Purpose {
    /// A message to people.
    Alert,
    /// A step or a write of a switch.
    Switch,
    /// A question that changes nothing and is asked again, by this name. If it hangs, it makes room for others.
    Check(String),
    /// A read for which nobody waits.
    Background,
}

/// Gives this purpose to the programs that `work` runs. A program without one waits like a check, and never makes room.
pub fn with_purpose<F: Future>(purpose: Purpose, work: F) -> impl Future<Output = F::Output> {
    PURPOSE.scope((purpose, Instant::now()), work)
}

fn queue() -> MutexGuard<'static, Queue<oneshot::Sender<()>>> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn admit(mut queue: MutexGuard<'_, Queue<oneshot::Sender<()>>>) {
    while let Some(waiter) = queue.admit_next(Instant::now()) {
        // A waiter that is gone frees its place itself.
        let _ = waiter.send(());
    }
}

/// A place in the queue, and then among the programs that run.
pub(super) struct Slot {
    ticket: Ticket,
    has_ended: bool,
}

impl Slot {
    pub(super) async fn wait() -> Self {
        let (admitted, admission) = oneshot::channel();
        let slot = {
            let mut queue = queue();
            let ticket = match PURPOSE.try_with(Clone::clone) {
                Ok((Purpose::Check(name), since)) => queue.add_check(name, since, admitted),
                Ok((Purpose::Alert, since)) => queue.add(Lane::Alert, since, admitted),
                Ok((Purpose::Switch, since)) => queue.add(Lane::Switch, since, admitted),
                Ok((Purpose::Background, since)) => queue.add(Lane::Background, since, admitted),
                Err(_) => queue.add(Lane::Usual, Instant::now(), admitted),
            };
            admit(queue);
            Self {
                ticket,
                has_ended: false,
            }
        };
        // The queue keeps the sender until it admits the program.
        let _ = admission.await;
        slot
    }

    /// Returns when the program must be killed to make room. For most it never does.
    pub(super) async fn evicted(&self) {
        let Some(overdue_at) = queue().overdue_at(self.ticket) else {
            return std::future::pending().await;
        };
        sleep_until(overdue_at).await;
        loop {
            if self.move_aside() {
                return std::future::pending().await;
            }
            if queue().is_in_the_way() {
                return;
            }
            sleep(LOOK_INTERVAL).await;
        }
    }

    fn move_aside(&self) -> bool {
        let mut queue = queue();
        let has_moved = queue.move_to_hanging(self.ticket);
        admit(queue);
        has_moved
    }

    /// The program has ended by itself.
    pub(super) fn note_end(&mut self) {
        self.has_ended = true;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut queue = queue();
        queue.remove(self.ticket, self.has_ended, Instant::now());
        admit(queue);
    }
}
