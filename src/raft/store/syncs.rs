//! What a node tells its peers of its disk. It is read without the writer's help, because that may be waiting for the disk.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::dir::StoreKey;
use quorate_rules::StoreMark;

/// After this time without a sync, no further one is coming that would show whether a hang is over.
const IDLE: Duration = Duration::from_secs(1);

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
    sync_before: Duration,
    synced_at: Option<Instant>,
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
    ///
    /// An idle disk is slow only if its last two syncs were. Nothing is written without a leader, so one hang would set the pace
    /// of the next election.
    pub(crate) fn sync_time(&self) -> Duration {
        let figures = self.figures();
        match (figures.busy_since, figures.synced_at) {
            (Some(since), _) => figures.last_sync.max(since.elapsed()),
            (None, Some(at)) if at.elapsed() >= IDLE => figures.last_sync.min(figures.sync_before),
            (None, _) => figures.last_sync,
        }
    }
}

impl Busy {
    /// The wait was for one whole sync.
    pub(crate) fn finish(self) {
        let mut figures = self.0.figures();
        if let Some(since) = figures.busy_since {
            figures.sync_before = figures.last_sync;
            figures.last_sync = since.elapsed();
            figures.synced_at = Some(Instant::now());
        }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.figures().busy_since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn one_hang_does_not_make_an_idle_disk_slow() {
        let writes = DurableWrites::new(StoreKey([0; 16]), 0);
        let sync = async |seconds| {
            let busy = writes.begin();
            advance(Duration::from_secs(seconds)).await;
            busy.finish();
            let at_once = writes.sync_time().as_secs();
            advance(IDLE).await;
            [at_once, writes.sync_time().as_secs()]
        };
        assert_eq!(sync(0).await, [0, 0]);
        assert_eq!(sync(30).await, [30, 0]);
        assert_eq!(sync(2).await, [2, 2]);
        assert_eq!(sync(2).await, [2, 2]);
    }
}
