//! The provider in these tests: one record, and a chosen fate for each write.

use std::collections::VecDeque;

use super::*;

/// How a write fails.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum WriteFate {
    /// Refused: somebody else wrote in between.
    Stale,
    /// The answer is lost.
    Lost { applied: bool },
    /// One step was applied in any case, and the next put off by so many seconds.
    PutOff { applied: bool, seconds: u64 },
    /// The answer is a receipt, and nothing was done.
    Forgotten,
    /// It is applied, and the answer never comes.
    Hangs,
}

/// A provider of grade A with one record. It remembers every write that it accepted.
#[derive(Debug)]
pub(super) struct TestProvider {
    pub(super) record: Mutex<Reading>,
    pub(super) writes: Mutex<Vec<(u64, RrSet)>>,
    pub(super) countdown: Arc<Countdown>,
    /// The fates of the next writes.
    pub(super) fates: Mutex<VecDeque<Option<WriteFate>>>,
    /// A write starts and then waits for `released`.
    pub(super) hangs: bool,
    /// A write that hangs has started.
    pub(super) started: Arc<tokio::sync::Notify>,
    pub(super) released: Arc<tokio::sync::Notify>,
    /// How long a read takes. It answers what the record was when it began.
    pub(super) read_takes: Duration,
    pub(super) grade: Grade,
    pub(super) writes_atomically: bool,
    pub(super) forgets: bool,
    /// When a write that hung was dropped.
    pub(super) dropped: Arc<Mutex<Option<Instant>>>,
}

/// Remembers when it was dropped.
struct Dropped(Arc<Mutex<Option<Instant>>>);

impl Drop for Dropped {
    fn drop(&mut self) {
        *self.0.lock().unwrap() = Some(Instant::now());
    }
}

#[async_trait]
impl Provider for TestProvider {
    fn grade(&self) -> Grade {
        self.grade
    }

    fn longest_request(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn writes_atomically(&self, _: &Record) -> bool {
        self.writes_atomically
    }

    fn forgets(&self) -> bool {
        self.forgets
    }

    async fn read(&self, _: &Record) -> Result<Reading, ProviderError> {
        let reading = self.record.lock().unwrap().clone();
        tokio::time::sleep(self.read_takes).await;
        Ok(reading)
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt, ProviderError> {
        if self.hangs && change.fence.epoch == Epoch(2) {
            let _dropped = Dropped(self.dropped.clone());
            self.started.notify_one();
            self.released.notified().await;
            return Err(ProviderError::Indeterminate("the answer was lost".into()));
        }
        let fate = self.fates.lock().unwrap().pop_front().flatten();
        let done = self.take(change, fate);
        if fate == Some(WriteFate::Hangs) {
            let _dropped = Dropped(self.dropped.clone());
            std::future::pending::<()>().await;
        }
        done
    }
}

impl TestProvider {
    fn take(
        &self,
        change: &ConditionalWrite,
        fate: Option<WriteFate>,
    ) -> Result<Receipt, ProviderError> {
        if let Some(WriteFate::Stale) = fate {
            return Err(ProviderError::Stale("somebody else wrote".into()));
        }
        let fails_now = self.countdown.fails_now();
        if fails_now && self.countdown.fault == Fault::Before {
            return Err(ProviderError::Indeterminate("never sent".into()));
        }
        let mut record = self.record.lock().unwrap();
        if !change.condition_holds(&record) {
            return Err(ProviderError::Stale("it is not as read".into()));
        }
        let lost = ProviderError::Indeterminate("no answer to this one".into());
        match fate {
            Some(WriteFate::Lost { applied: false }) => return Err(lost),
            Some(WriteFate::Forgotten) => return Ok(Receipt("forgotten".into())),
            Some(WriteFate::PutOff {
                applied: false,
                seconds,
            }) => return Err(put_off(seconds)),
            _ => {}
        }
        *record = Reading {
            rrset: Some(change.rrset.clone()),
            fence: FenceReading::Present(change.fence.clone()),
        };
        self.writes
            .lock()
            .unwrap()
            .push((change.fence.epoch.0, change.rrset.clone()));
        match fate {
            Some(WriteFate::Lost { .. }) => return Err(lost),
            Some(WriteFate::PutOff { seconds, .. }) => return Err(put_off(seconds)),
            _ => {}
        }
        if fails_now {
            Err(ProviderError::Indeterminate("the answer was lost".into()))
        } else {
            Ok(Receipt("ok".into()))
        }
    }
}

fn put_off(seconds: u64) -> ProviderError {
    let message = "one step is done, the next was put off".into();
    ProviderError::Unfinished {
        message,
        retry_after: Some(Duration::from_secs(seconds)),
    }
}
