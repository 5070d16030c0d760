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
use std::task::Poll;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

use super::{Leader, LeadershipLost, Log, plan::may_act};
use crate::core::Sabotage;

/// How often the leader asks the quorum during a write.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a write waits for the next lease. A request or a program that it has started goes on for that long.
pub(super) const LONGEST_GAP: Duration = Duration::from_millis(500);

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
        let mut lease_end = self.renew_lease().await?;
        let began = Instant::now();
        let mut next_renewal = began + RENEWAL_INTERVAL;
        let mut renewals = FuturesUnordered::new();
        loop {
            // The clock is read before each step, because the process may have been paused since the last one.
            let leased_work = poll_fn(|context| {
                if Instant::now() < lease_end {
                    work.as_mut().poll(context)
                } else {
                    Poll::Pending
                }
            });
            tokio::select! {
                biased;
                done = leased_work => return Ok(done),
                Some(renewed) = renewals.next() => {
                    // A lease that is over when it arrives must not prolong the wait.
                    let end = renewed?;
                    if end > Instant::now() {
                        lease_end = lease_end.max(end);
                    }
                }
                () = sleep_until(lease_end.max(began) + LONGEST_GAP) => return Err(LeadershipLost),
                () = sleep_until(next_renewal) => {
                    next_renewal = Instant::now() + RENEWAL_INTERVAL;
                    renewals.push(self.renew_lease());
                }
            }
        }
    }

    /// Has a quorum confirm this leader, and returns when the lease ends.
    async fn renew_lease(&self) -> Result<Instant, LeadershipLost> {
        let lease = self.log.confirm().await?;
        if may_act(self.term(), Some(lease)) {
            Ok(lease.until)
        } else {
            Err(LeadershipLost)
        }
    }
}
