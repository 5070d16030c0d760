//! The thread that makes changes durable. Appends that arrive during a sync share the next one.
//!
//! An entry is reported durable after two syncs: first of its bytes, then of the new last index. Entries after the last
//! index on disk were never reported, and are removed when the store is opened.
//!
//! The second copy of the vote file is synced on another thread, beside the next entries. So a batch follows after two syncs, not three.
//!
//! Between two syncs it removes a few purged entries, so that no append waits for thousands of removals.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use metrics::histogram;
use openraft::{LogIdOptionExt, storage::IOFlushed};
use tokio::sync::oneshot;

use super::engine::Engine;
use super::format::Hash;
use super::meta::{Meta, MetaFile, SecondCopy};
use super::syncs::DurableWrites;
use crate::types::{LogId, TypeConfig, Vote};

/// How many jobs may wait. Another append blocks.
const QUEUE: usize = 4_096;
/// How many jobs share one sync.
const BATCH: usize = 1_024;
/// How long a new committed index may wait for another write that includes it. A node that loses it
/// starts with an older state, as if it had died that much earlier.
pub(crate) const COMMITTED_DELAY: Duration = Duration::from_millis(200);

/// A task for the writer.
pub(crate) enum Job {
    /// Stores the entries up to `last`, and makes them durable.
    Append {
        records: Vec<(u64, Vec<u8>)>,
        last: LogId,
        hash: Hash,
        done: IOFlushed<TypeConfig>,
    },
    /// Makes a change durable.
    Change {
        change: Change,
        done: oneshot::Sender<io::Result<()>>,
    },
    /// Stores the committed index, without hurry.
    Committed {
        committed: Option<LogId>,
        /// The new entries change nothing but the time. So the next append may store the index, however late that comes.
        can_wait: bool,
    },
    /// Stores that the durable vote has won its election, without hurry.
    Won(Vote),
}

/// A change of the vote file.
pub(crate) enum Change {
    Vote(Vote),
    /// Entries after `last` were removed.
    Truncated {
        last: Option<LogId>,
        hash: Hash,
    },
    /// Entries up to `purged` were removed.
    Purged {
        purged: LogId,
        base: Hash,
    },
}

/// The handle of the writer thread. Dropping it finishes all waiting jobs and ends the thread.
pub(crate) struct Writer {
    jobs: Option<SyncSender<Job>>,
    thread: Option<JoinHandle<()>>,
    inserted: Arc<AtomicU64>,
}

impl Writer {
    pub(crate) fn start(
        engine: Arc<Engine>,
        file: MetaFile,
        meta: Meta,
        writes: DurableWrites,
    ) -> io::Result<Self> {
        let (jobs, queue) = sync_channel(QUEUE);
        let worker = Worker::new(engine, file, meta, writes)?;
        let inserted = worker.inserted.clone();
        let thread = thread::Builder::new()
            .name("quorate-log".to_owned())
            .spawn(move || worker.run(&queue))?;
        Ok(Self {
            jobs: Some(jobs),
            thread: Some(thread),
            inserted,
        })
    }

    /// How many appends can be read from the engine.
    pub(crate) fn inserted(&self) -> u64 {
        self.inserted.load(Ordering::Acquire)
    }

    /// Makes a change without waiting for it. If it fails, all later jobs do.
    pub(crate) fn change_later(&self, change: Change) -> io::Result<()> {
        let (done, _) = oneshot::channel();
        self.send(Job::Change { change, done })
    }

    /// Sends a job to the thread. Blocks while the queue is full.
    pub(crate) fn send(&self, job: Job) -> io::Result<()> {
        let ended = || io::Error::other("the log writer ended");
        self.jobs
            .as_ref()
            .ok_or_else(ended)?
            .send(job)
            .map_err(|_| ended())
    }

    /// Makes a change and waits until it is durable.
    pub(crate) async fn change(&self, change: Change) -> io::Result<()> {
        let (done, outcome) = oneshot::channel();
        self.send(Job::Change { change, done })?;
        outcome
            .await
            .map_err(|_| io::Error::other("the log writer ended"))?
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        drop(self.jobs.take());
        if let Some(thread) = self.thread.take() {
            // The panic hook has already reported a panic of the thread.
            let _ = thread.join();
        }
    }
}

struct Worker {
    engine: Arc<Engine>,
    file: Arc<MetaFile>,
    second_copy: SecondCopy,
    meta: Meta,
    writes: DurableWrites,
    /// Whether `meta` has something that is stored without hurry.
    is_dirty: bool,
    /// Whether it has something that only the next write stores.
    is_behind: bool,
    /// Whether the engine may still have purged entries.
    has_purged: bool,
    inserted: Arc<AtomicU64>,
    /// The first error. Nothing is written after it, because the content of the disk is unknown.
    failure: Option<(io::ErrorKind, String)>,
}

impl Worker {
    fn new(
        engine: Arc<Engine>,
        file: MetaFile,
        meta: Meta,
        writes: DurableWrites,
    ) -> io::Result<Self> {
        let file = Arc::new(file);
        Ok(Self {
            engine,
            second_copy: SecondCopy::start(file.clone())?,
            file,
            meta,
            writes,
            is_dirty: false,
            is_behind: false,
            has_purged: false,
            inserted: Arc::default(),
            failure: None,
        })
    }

    fn run(mut self, queue: &Receiver<Job>) {
        loop {
            let first = if self.has_purged {
                self.remove_some_purged();
                match queue.try_recv() {
                    Ok(job) => Ok(job),
                    Err(_) => continue,
                }
            } else if self.is_dirty {
                queue.recv_timeout(COMMITTED_DELAY)
            } else {
                queue.recv().map_err(|_| RecvTimeoutError::Disconnected)
            };
            match first {
                Ok(job) => {
                    let mut jobs = vec![job];
                    jobs.extend(queue.try_iter().take(BATCH - 1));
                    self.perform(jobs);
                }
                Err(RecvTimeoutError::Timeout) => self.perform(Vec::new()),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        if self.is_dirty || self.is_behind {
            self.perform(Vec::new());
        }
        self.await_second_copy();
    }

    /// Both copies of the vote file name the purge by now, unless a write has failed.
    fn remove_some_purged(&mut self) {
        self.has_purged = false;
        if self.failure.is_none() {
            let _busy = self.writes.begin();
            match self
                .engine
                .remove_some(0, Some(self.meta.purged.next_index()))
            {
                Ok(has_any) => self.has_purged = has_any,
                Err(e) => self.fail(&e),
            }
        }
    }

    fn fail(&mut self, why: &io::Error) {
        tracing::error!(%why, "the log cannot be written, so this node stops");
        self.failure = Some((why.kind(), why.to_string()));
    }

    fn perform(&mut self, mut jobs: Vec<Job>) {
        let outcome = match &self.failure {
            Some((kind, why)) => Err((*kind, why.clone())),
            None => self.write(&mut jobs).map_err(|e| (e.kind(), e.to_string())),
        };
        if let Err((kind, why)) = &outcome
            && self.failure.is_none()
        {
            tracing::error!(%why, "the log cannot be written, so this node stops");
            self.failure = Some((*kind, why.clone()));
        }
        let report = || {
            outcome
                .clone()
                .map(|_| ())
                .map_err(|(kind, why)| io::Error::new(kind, why))
        };
        let has_changes = jobs.iter().any(|job| matches!(job, Job::Change { .. }));
        for job in jobs {
            match job {
                Job::Append { done, .. } => done.io_completed(report()),
                // The change is durable, even if the caller no longer waits.
                Job::Change { done, .. } => drop(done.send(report())),
                Job::Committed { .. } | Job::Won(_) => {}
            }
        }
        if outcome == Ok(true) {
            self.second_copy.begin(self.meta.clone());
            // Until then it names entries that a change lets the next writes remove.
            if has_changes {
                self.await_second_copy();
            }
        }
    }

    /// Syncs the entries, then the first copy of the vote file. Returns whether the second copy must follow.
    fn write(&mut self, jobs: &mut [Job]) -> io::Result<bool> {
        let mut has_changes = jobs.is_empty();
        let mut appends = 0;
        let mut all_records = Vec::new();
        for job in jobs {
            match job {
                Job::Append {
                    records,
                    last,
                    hash,
                    ..
                } => {
                    appends += 1;
                    all_records.append(records);
                    (self.meta.last, self.meta.last_hash) = (Some(*last), *hash);
                }
                Job::Change { change, .. } => {
                    has_changes = true;
                    self.has_purged |= matches!(change, Change::Purged { .. });
                    self.meta.apply(change);
                }
                Job::Committed {
                    committed,
                    can_wait,
                } => {
                    let is_new = self.meta.committed != *committed;
                    self.is_behind |= is_new;
                    self.is_dirty |= is_new && !*can_wait;
                    self.meta.committed = *committed;
                }
                Job::Won(vote) => (self.meta.vote, self.is_dirty) = (Some(*vote), true),
            }
        }
        let began = Instant::now();
        let has_entries = appends > 0;
        if has_entries {
            let sync = self.writes.begin();
            self.engine.insert(&all_records)?;
            self.inserted.fetch_add(appends, Ordering::Release);
            self.engine.sync()?;
            sync.finish();
        }
        if has_entries || has_changes {
            self.meta.seq += 1;
            let busy = self.writes.begin();
            self.second_copy.wait()?;
            drop(busy);
            let sync = self.writes.begin();
            self.file.write_first(&self.meta)?;
            sync.finish();
            histogram!("quorate_log_sync_seconds").record(began.elapsed());
            self.writes.set(self.meta.seq);
            (self.is_dirty, self.is_behind) = (false, false);
        }
        Ok(has_entries || has_changes)
    }

    fn await_second_copy(&mut self) {
        let _busy = self.writes.begin();
        if let Err(e) = self.second_copy.wait() {
            self.fail(&e);
        }
    }
}

impl Meta {
    fn apply(&mut self, change: &Change) {
        match change {
            Change::Vote(vote) => self.vote = Some(*vote),
            Change::Truncated { last, hash } => (self.last, self.last_hash) = (*last, *hash),
            Change::Purged { purged, base } => {
                (self.purged, self.base_hash) = (Some(*purged), *base)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::type_config::TypeConfigExt;

    use super::super::dir::{LOG, META, StoreKey, create_store};
    use super::super::format::NO_HASH;
    use super::*;
    use crate::types::log_id;

    /// All jobs wait before the writer starts, so that the result does not depend on the speed of the disk.
    #[tokio::test]
    async fn waiting_appends_share_a_sync() {
        let dir = tempfile::tempdir().unwrap();
        create_store(dir.path(), &"test".parse().unwrap(), 1).unwrap();
        let meta_path = dir.path().join(META);
        let (file, meta) = MetaFile::open(&meta_path).unwrap();
        let before = meta.seq;
        let engine = Arc::new(Engine::open(&dir.path().join(LOG)).unwrap());
        let (jobs, queue) = sync_channel(QUEUE);
        let mut waiting = vec![];
        for index in 0..200 {
            let (sender, receiver) = TypeConfig::oneshot();
            let done = IOFlushed::signal(sender);
            jobs.send(Job::Append {
                records: vec![],
                last: log_id(1, index),
                hash: NO_HASH,
                done,
            })
            .unwrap();
            waiting.push(receiver);
        }
        drop(jobs);
        let writes = DurableWrites::new(StoreKey([7; 16]), before);
        let worker = Worker::new(engine, file, meta, writes.clone());
        worker.unwrap().run(&queue);
        for outcome in waiting {
            outcome.await.unwrap().unwrap();
        }
        let (_, meta) = MetaFile::open(&meta_path).unwrap();
        assert_eq!(
            (meta.seq, meta.last),
            (before + 1, Some(log_id(1, 199))),
            "one sync for all of them"
        );
        assert_eq!(writes.mark().writes, meta.seq);
    }
}
