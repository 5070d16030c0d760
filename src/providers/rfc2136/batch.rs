//! Writes that wait for a connection share one UPDATE. A server syncs its journal for each message, one after the other.
//!
//! The message has the prerequisites of every write, so the server applies all or none. After a refusal each write goes alone, and
//! gets its own answer.

use std::collections::BTreeSet;
use std::time::Duration;

use hickory_proto::op::Message;
use tokio::time::Instant;

use super::Rfc2136;
use crate::shared_calls::Gathering;
use crate::{ProviderError, Receipt, Result};
use quorate_core::{DomainName, Record};

/// Writes gather only while all connections are in use, so a single switch never waits for this.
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

/// Writes that follow each other, as one message.
struct Batch {
    first: Record,
    message: Message,
    writes: usize,
    bytes: usize,
    names: BTreeSet<DomainName>,
}

impl Rfc2136 {
    /// Sends a write with the others of its zone that are waiting.
    pub(super) async fn send_with_others(
        &self,
        message: Message,
        record: &Record,
    ) -> Result<Receipt> {
        let calls = self.waiting_writes.of(&record.zone);
        let write = (record.clone(), message.clone());
        match calls.write(write, |all| self.send_batches(all)).await? {
            Some(receipt) => Ok(receipt),
            None => self.send_update(message, record).await,
        }
    }

    async fn send_batches(&self, writes: Vec<Write>) -> Vec<Outcome> {
        let deadline = Instant::now() + self.timeout;
        let mut outcomes = vec![];
        for batch in batches(writes) {
            let count = batch.writes;
            outcomes.extend(vec![self.send_batch(batch, deadline).await; count]);
        }
        outcomes
    }

    async fn send_batch(&self, batch: Batch, deadline: Instant) -> Outcome {
        // Users wait for these writes, so they do not queue behind reads. With many zones they take the usual turns too.
        let _permit = tokio::select! {
            biased;
            Ok(permit) = self.batch_connections.acquire() => permit,
            permit = self.wait_for_turn(deadline) => permit?,
        };
        let connection = self.open(deadline).await?;
        match self
            .send_over(connection, batch.message, &batch.first)
            .await
        {
            Ok(receipt) => Ok(Some(receipt)),
            Err(error @ ProviderError::Indeterminate(_)) => Err(error),
            // The server does not say which record it objects to.
            Err(_) if batch.writes > 1 => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Joins writes of one zone, and keeps their order.
fn batches(writes: Vec<Write>) -> Vec<Batch> {
    let mut batches: Vec<Batch> = vec![];
    for (record, message) in writes {
        let bytes = message.to_vec().map_or(BATCH_BYTES, |bytes| bytes.len());
        let names = BTreeSet::from([record.name.clone(), record.fence_name()]);

        // The server checks all prerequisites before any change, so two writes of one name would both pass.
        if let Some(batch) = batches.last_mut()
            && batch.names.is_disjoint(&names)
            && batch.bytes + bytes <= BATCH_BYTES
        {
            batch.message.add_answers(message.answers);
            batch.message.add_authorities(message.authorities);
            batch.writes += 1;
            batch.bytes += bytes;
            batch.names.extend(names);
        } else {
            batches.push(Batch {
                first: record,
                message,
                writes: 1,
                bytes,
                names,
            });
        }
    }
    batches
}
