//! What a node tells its peers of its disk. It is read without the writer's help, because that may be waiting for the disk.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::dir::StoreKey;
use quorate_rules::StoreMark;

/// The key of a store, how many of its writes are durable, and how long they take. Clones share the figures.
#[derive(Debug, Clone)]
pub(crate) struct DurableWrites {
    pub key: StoreKey,
    figures: Arc<Mutex<Figures>>,
}

#[derive(Debug, Default)]
struct Figures {
    count: u64,
    last_sync: Duration,
    busy_since: Option<Instant>,
}

/// The writer waits for the disk until this is dropped.
pub(crate) struct Busy(DurableWrites);

impl DurableWrites {
    pub(crate) fn new(key: StoreKey, count: u64) -> Self {
        let figures = Figures {
            count,
            ..Figures::default()
        };
        Self {
            key,
            figures: Arc::new(figures.into()),
        }
    }

    fn figures(&self) -> MutexGuard<'_, Figures> {
        self.figures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn mark(&self) -> StoreMark {
        StoreMark {
            id: self.key.id(),
            writes: self.figures().count,
        }
    }

    pub(crate) fn set(&self, count: u64) {
        self.figures().count = count;
    }

    pub(crate) fn begin(&self) -> Busy {
        self.figures().busy_since = Some(Instant::now());
        Busy(self.clone())
    }

    /// How long the last sync took, or the present wait for the disk if that is longer.
    pub(crate) fn sync_time(&self) -> Duration {
        let figures = self.figures();
        let waiting = figures.busy_since.map(|since| since.elapsed());
        figures.last_sync.max(waiting.unwrap_or_default())
    }
}

impl Busy {
    /// The wait was for one whole sync.
    pub(crate) fn finish(self) {
        let mut figures = self.0.figures();
        if let Some(since) = figures.busy_since {
            figures.last_sync = since.elapsed();
        }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.figures().busy_since = None;
    }
}
