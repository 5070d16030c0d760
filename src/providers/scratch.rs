//! What a test of a provider needs besides reads and writes: a write that arrives late, and the removal of its scratch record.
//!
//! A switch never uses these. In particular, it never removes a record (invariant 5).

use async_trait::async_trait;
use futures::future::BoxFuture;

use super::{ConditionalWrite, Reading, Receipt, Result};
use quorate_rules::Record;

/// A write that has passed all of Quorate's own checks. It is sent when it is awaited, and never if it is dropped.
pub type HeldWrite<'a> = BoxFuture<'a, Result<Receipt>>;

/// A provider at which a record can be created and removed again.
#[async_trait]
pub trait Scratch: Send + Sync {
    /// The first half of [`Provider::write`](super::Provider::write): all that it reads and compares before it changes something.
    /// Only the provider itself can refuse the second half as stale.
    async fn hold_write<'a>(&'a self, change: &'a ConditionalWrite) -> Result<HeldWrite<'a>>;

    /// Removes the record and its fence if they still are as `expected`, as strictly as the provider's grade allows. Either may be
    /// absent. If both are, it only publishes an earlier removal, where that takes a step of its own.
    async fn remove(&self, record: &Record, expected: &Reading) -> Result<()>;
}

/// Refuses a removal if the record is not what was read.
pub(super) fn require_unchanged(record: &Record, expected: &Reading, now: &Reading) -> Result<()> {
    if expected == now {
        return Ok(());
    }
    Err(super::ProviderError::Stale(format!(
        "{record} is not what was read: {now}"
    )))
}
