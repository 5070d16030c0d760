//! Writes that come together share one UPDATE. A server syncs its journal for each message, one after the other.
//!
//! The message has the prerequisites of every write, so the server applies all or none. It does not say which record it objects
//! to. So a refused batch is sent again in small groups, and each write of a refused group goes alone and gets its own answer.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use hickory_proto::op::Message;
use tokio::time::Instant;

use super::{Rfc2136, not_in_dns, update};
use crate::shared_calls::Gathering;
use crate::{ConditionalWrite, ProviderError, Receipt, Result};
use quorate_rules::Record;

/// A write goes alone while at most so many are under way. Each message delays all later ones by a sync.
pub(super) const LONE_WRITES: usize = 4;
/// How many writes of a refused batch are tried together.
const GROUP_SIZE: usize = 10;
/// Writes gather only while the server is busy, so a single switch never waits for this.
pub(super) const GATHERING: Gathering = Gathering {
    quiet: Duration::from_millis(5),
    longest: Duration::from_millis(20),
};
/// How many new connections are kept for batches, beside the usual ones. Together they fill BIND's queue.
pub(super) const CONNECTIONS: usize = 2;
/// How long the messages of a batch may be together, in bytes. Beyond that, DNS cannot compress names (RFC 1035 §4.1.4).
const BATCH_BYTES: usize = 16 * 1024;

/// A record, and the UPDATE that changes only that.
pub(super) type Write = (Record, Message);

/// The result of a write in a batch. `None` if nothing was changed, and it must go alone.
pub(super) type Outcome = Result<Option<Receipt>>;

impl Rfc2136 {
    /// Sends a write with the others of its zone that are waiting.
    pub(super) async fn send_with_others(&self, change: &ConditionalWrite) -> Outcome {
        let calls = self.waiting_writes.of(&change.record.zone);
        let message = update(change).map_err(not_in_dns)?;
        let write = (change.record.clone(), message);
        calls
            .write(write, |all| Box::pin(self.send_batches(all)))
            .await
    }

    async fn send_batches(&self, mut writes: Vec<Write>) -> Vec<Outcome> {
        let mut deadline = Instant::now() + self.timeout;
        let mut outcomes = vec![];
        while !writes.is_empty() {
            let batch: Vec<_> = writes.drain(..batch_size(&writes)).collect();
            let outcome = self.send_batch(&batch, deadline).await;

            // The timeout is for a server that does not answer, however long the queue is.
            if outcome.is_ok() {
                deadline = Instant::now() + self.timeout;
            }
            if matches!(outcome, Ok(None)) && batch.len() > GROUP_SIZE {
                let mut groups = vec![];
                for group in batch.chunks(GROUP_SIZE) {
                    groups.push(async move {
                        vec![self.send_batch(group, deadline).await; group.len()]
                    });
                }
                outcomes.extend(join_all(groups).await.into_iter().flatten());
            } else {
                outcomes.extend(vec![outcome; batch.len()]);
            }
        }
        outcomes
    }

    async fn send_batch(&self, batch: &[Write], deadline: Instant) -> Outcome {
        // Users wait for these writes, so they do not queue behind reads. With many zones they take the usual turns too.
        let _permit = tokio::select! {
            biased;
            Ok(permit) = self.batch_connections.acquire() => permit,
            permit = self.wait_for_turn(deadline) => permit?,
        };
        let connection = self.open(deadline).await?;

        let (first, mut message) = batch[0].clone();
        for (_, other) in &batch[1..] {
            message.add_answers(other.answers.iter().cloned());
            message.add_authorities(other.authorities.iter().cloned());
        }
        match self.send_over(connection, message, &first).await {
            Ok(receipt) => Ok(Some(receipt)),
            Err(error @ ProviderError::Indeterminate(_)) => Err(error),
            Err(_) if batch.len() > 1 => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// How many of the first writes fit into one message. At least one does.
fn batch_size(writes: &[Write]) -> usize {
    let mut bytes = 0;
    let mut names = BTreeSet::new();
    let fitting = writes.iter().take_while(|(record, message)| {
        bytes += message.to_vec().map_or(BATCH_BYTES, |bytes| bytes.len());
        // The server checks all prerequisites before any change, so two writes of one name would both pass.
        bytes <= BATCH_BYTES
            && names.insert(record.name.clone())
            && names.insert(record.fence_name())
    });
    fitting.count().max(1)
}
