//! Lets a write go on only while a quorum confirms the leader (invariant 2).
//!
//! ```text
//!   ask the quorum   ·    ·    ·    ·    ·    ·    ·    ·    ·    ·    ·    ·
//!   lease                    ├──────────────┤      ├───────────┤
//!   write                    runs           waits  runs        waits ─────── dropped
//! ```
//! A lease counts from the question, so between distant sites little of it is left when the answer arrives. Therefore the
//! questions overlap, and a short gap only pauses the write. If it began again each time, a slow provider would never be written.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use futures::future::{BoxFuture, Shared};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

use super::{Leader, LeadershipLost, Lease, Log, plan::may_act};
use quorate_rules::Sabotage;

/// How often the leader asks the quorum during a write.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a write waits for the next lease. A request or a program that it has started goes on for that long.
pub(super) const LONGEST_GAP: Duration = Duration::from_millis(500);
/// The least time between two questions to the quorum. The writes that ask in between share the next one.
const QUESTION_SPACING: Duration = Duration::from_millis(10);

type Confirmation = Shared<BoxFuture<'static, Result<Lease, LeadershipLost>>>;

/// The newest question to the quorum, and the time before which it is not asked.
#[derive(Default)]
pub(super) struct Confirmations(Mutex<Option<(Instant, Confirmation)>>);

impl Confirmations {
    /// The answer to a question that is asked after this call. An earlier one could precede the commit of the caller's decision.
    pub(super) fn next<L: Log>(&self, log: &Arc<L>) -> Confirmation {
        let mut newest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let at = match &*newest {
            Some((at, unasked)) if *at > now => return unasked.clone(),
            Some((at, _)) => now.max(*at + QUESTION_SPACING),
            None => now,
        };

        let log = log.clone();
        let question = async move {
            if at > now {
                sleep_until(at).await;
            }
            log.confirm().await
        };
        let confirmation = question.boxed().shared();
        *newest = Some((at, confirmation.clone()));
        confirmation
    }
}

/// The lease of all writes. Each still begins with a confirmation of its own.
pub(super) struct SharedLease {
    confirmations: Confirmations,
    /// It has a receiver for each piece of work under the lease.
    end: watch::Sender<Instant>,
    /// Notified when work begins.
    needed: Notify,
    /// Notified when a renewal fails.
    refused: Notify,
}

impl SharedLease {
    pub(super) fn expired() -> Self {
        Self {
            confirmations: Confirmations::default(),
            end: watch::Sender::new(Instant::now()),
            needed: Notify::new(),
            refused: Notify::new(),
        }
    }

    fn is_valid(&self) -> bool {
        Instant::now() < *self.end.borrow()
    }
}

impl<L: Log> Leader<L> {
    /// Runs `work`, but no step of it without a lease. Drops it when the leader is not confirmed in time.
    pub(super) async fn under_lease<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, LeadershipLost> {
        if Sabotage::NoReadIndex.active() {
            return Ok(work.await);
        }
        let mut work = pin!(work);
        self.renew_lease().await?;
        let began = Instant::now();
        let mut lease_end = self.lease.end.subscribe();
        let mut refused = pin!(self.lease.refused.notified());
        self.lease.needed.notify_one();

        loop {
            let give_up_at = began.max(*lease_end.borrow_and_update()) + LONGEST_GAP;
            if Instant::now() >= give_up_at {
                return Err(LeadershipLost);
            }

            // The clock is read before each step, because the process may have been paused since the last one.
            let leased_work = poll_fn(|context| {
                if self.lease.is_valid() {
                    work.as_mut().poll(context).map(Some)
                } else {
                    Poll::Ready(None)
                }
            });
            // A renewal wakes only the work that lacks a lease: a thousand writes may be waiting for their provider.
            let done_or_renewed = async {
                let done = leased_work.await;
                if done.is_none() {
                    let _ = lease_end.changed().await;
                }
                done
            };
            tokio::select! {
                biased;
                () = &mut refused => return Err(LeadershipLost),
                done = done_or_renewed => if let Some(done) = done {
                    return Ok(done);
                },
                () = sleep_until(give_up_at) => {}
            }
        }
    }

    /// Renews the lease while any work runs under it. Never returns.
    pub(super) async fn keep_lease(&self) {
        loop {
            self.lease.needed.notified().await;
            let mut next_renewal = Instant::now() + RENEWAL_INTERVAL;
            let mut renewals = FuturesUnordered::new();
            loop {
                tokio::select! {
                    biased;
                    () = self.lease.end.closed() => break,
                    Some(renewed) = renewals.next() => if renewed == Err(LeadershipLost) {
                        self.lease.refused.notify_waiters();
                        // Their failures would say nothing about work that a quorum confirms from now on.
                        renewals.clear();
                    },
                    () = sleep_until(next_renewal) => {
                        next_renewal = Instant::now() + RENEWAL_INTERVAL;
                        renewals.push(self.renew_lease());
                    }
                }
            }
        }
    }

    /// Has a quorum confirm this leader, which prolongs the lease.
    async fn renew_lease(&self) -> Result<(), LeadershipLost> {
        let lease = self.lease.confirmations.next(&self.log).await?;
        if !may_act(self.term(), Some(lease)) {
            return Err(LeadershipLost);
        }
        self.lease.end.send_if_modified(|end| {
            // A lease that is over when it arrives must not prolong the wait.
            let is_longer = lease.until > Instant::now().max(*end);
            if is_longer {
                *end = lease.until;
            }
            is_longer
        });
        Ok(())
    }
}
