//! The node's files on disk: identity, log and vote.
//!
//! | file | content | how it is written |
//! |---|---|---|
//! | `identity` | the format, cluster, node and a random key | by [`create_store`], and again by an upgrade |
//! | `lock` | nothing; locked while a process uses the store | |
//! | `vote` | vote, committed, purged, last entry and its hash ([`meta`]) | two copies, synced one after the other |
//! | `log/` | the entries ([`engine`], the only file that names sled) | synced before `vote` names them |
//! | `snapshot` | the state after an entry ([`super::snapshot`]) | written as a whole, synced, renamed |
//! | `format-1/` | a copy of the store of an earlier release | once, before this release writes anything |
//!
//! Everything is checked when the store is opened. A damaged store is refused, with the file and the entry. It is never read
//! in part and never repaired by guessing. A format that this release does not know is newer, not damaged.
//!
//! A missing store is never created on start: a node that lost its disk could vote
//! twice in one election.

pub(crate) mod dir;
pub(crate) mod engine;
pub(crate) mod files;
pub(crate) mod format;
pub(crate) mod meta;
mod recent;
pub(crate) mod snapshot_frame;
pub(crate) mod syncs;
#[cfg(test)]
mod tests;
pub(crate) mod writer;

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nix::fcntl::Flock;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogIdOptionExt, LogState, OptionalSend, RaftLogReader};
use prost::Message;
use tokio_util::sync::{CancellationToken, DropGuard};

pub use self::dir::{CreateError, OpenError, create_store};
use self::dir::{LOG, META};
pub(crate) use self::dir::{PendingUpgrade, StoreDir, StoreKey, corrupt, unreadable};
use self::engine::Engine;
use self::format::{Hash, NO_HASH, Unreadable};
use self::meta::{Meta, MetaError, MetaFile};
use self::recent::{Recent, RecentEntry};
use self::syncs::DurableWrites;
use self::writer::{Change, Job, Writer};
use super::types::{Entry, LogId, LoggedCommand, TypeConfig, Vote};
use super::wire;
use quorate_base::runtime::run_blocking;
use quorate_proto::raft as pb;
use quorate_rules::{Action, Report};

/// The longest entry, in bytes. One message to a peer must have room for it.
pub(crate) const MAX_ENTRY: usize = 1024 * 1024;
/// How many bytes of entries one message to a peer contains, unless a single entry is longer.
const READ_BYTES: usize = 1024 * 1024;

/// The log behind openraft's storage traits.
#[derive(Clone)]
pub struct LogStore(Arc<Shared>);

struct Shared {
    engine: Arc<Engine>,
    writer: Writer,
    durable: DurableWrites,
    tail: Mutex<Meta>,
    recent: Mutex<Recent>,
    /// From this index on, the log has only reports without news.
    calm_from: AtomicU64,
    /// Declared after everything that uses files, so that it is unlocked last.
    _lock: Flock<File>,
    released: DropGuard,
}

fn has_no_news(entry: &Entry) -> bool {
    let openraft::EntryPayload::Normal(LoggedCommand::Current(logged)) = &entry.payload else {
        return false;
    };
    matches!(&logged.command.action, Action::Reports(reports) if reports.iter().all(Report::has_no_news))
}

impl LogStore {
    /// Opens the log and checks every entry of it.
    pub(crate) fn open(dir: StoreDir) -> Result<Self, OpenError> {
        Self::open_with(dir, |_, _| {})
    }

    /// Like `open`, with a hook that lets a test disable the syncs.
    fn open_with(
        dir: StoreDir,
        configure: impl FnOnce(&mut Engine, &mut MetaFile),
    ) -> Result<Self, OpenError> {
        let io = |source| OpenError::Io {
            dir: dir.path.clone(),
            source,
        };
        let meta_path = dir.path.join(META);
        let (mut file, meta) = MetaFile::open(&meta_path).map_err(|e| match e {
            MetaError::Io(e) if e.kind() == io::ErrorKind::NotFound => {
                corrupt(&meta_path, None, "it is missing")
            }
            MetaError::Io(e) => io(e),
            MetaError::Newer(newer) => unreadable(&meta_path, None, Unreadable::Newer(newer)),
            bad @ MetaError::BothBad(..) => corrupt(&meta_path, None, bad),
        })?;
        let log_path = dir.path.join(LOG);
        let mut engine = Engine::open(&log_path).map_err(|e| match e.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::InvalidData | io::ErrorKind::Other => {
                corrupt(&log_path, None, e)
            }
            _ => io(e),
        })?;
        verify(&engine, &meta, &log_path)?;
        configure(&mut engine, &mut file);
        let engine = Arc::new(engine);
        let durable = DurableWrites::new(dir.key, meta.seq);
        let writer =
            Writer::start(engine.clone(), file, meta.clone(), durable.clone()).map_err(io)?;
        let released = CancellationToken::new().drop_guard();
        Ok(Self(Arc::new(Shared {
            engine,
            writer,
            durable,
            tail: Mutex::new(meta),
            recent: Mutex::default(),
            calm_from: AtomicU64::new(u64::MAX),
            _lock: dir.lock,
            released,
        })))
    }

    /// Cancelled when the last clone is dropped and another process may open the store.
    pub(crate) fn released(&self) -> CancellationToken {
        self.0.released.token().clone()
    }

    /// How much this store contains.
    pub(crate) fn writes(&self) -> DurableWrites {
        self.0.durable.clone()
    }

    /// The last entry that the log no longer contains. The snapshot must contain it.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.tail().purged
    }

    fn tail(&self) -> MutexGuard<'_, Meta> {
        // Nothing panics while it holds the lock.
        self.0.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn recent(&self) -> MutexGuard<'_, Recent> {
        self.0.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The indexes of the log. The engine may still have entries before and after them.
    fn indexes(&self) -> Range<u64> {
        let tail = self.tail();
        tail.purged.next_index()..tail.end().0.next_index()
    }

    pub fn decode(index: u64, record: &[u8]) -> io::Result<(Entry, Hash)> {
        parse(index, record).map_err(|why| {
            io::Error::new(io::ErrorKind::InvalidData, format!("entry {index}: {why}"))
        })
    }

    /// The entries from `from` up to, but not including, `until`: at most `bytes`, unless the first entry alone is longer.
    fn read(&self, from: u64, until: Option<u64>, bytes: usize) -> io::Result<Vec<Entry>> {
        let kept = self.indexes();
        let wanted = from.max(kept.start)..until.unwrap_or(u64::MAX).min(kept.end);
        let mut batch = Batch {
            entries: Vec::new(),
            room: bytes,
        };

        // Memory comes first, because entries leave it while the engine is read.
        let recent = self.recent();
        let border = recent
            .first_index()
            .unwrap_or(u64::MAX)
            .min(wanted.end)
            .max(wanted.start);
        let newer: Vec<_> = (border..wanted.end)
            .map_while(|index| recent.get(index))
            .map(|recent| (recent.entry.clone(), recent.bytes))
            .collect();
        drop(recent);

        if wanted.start < border {
            let mut added = Ok(true);
            let scanned = self.0.engine.scan(wanted.start, |index, record| {
                if index >= border {
                    return false;
                }
                added =
                    Self::decode(index, &record).map(|(entry, _)| batch.add(entry, record.len()));
                matches!(added, Ok(true)) && index + 1 < border
            });
            match scanned.and(added) {
                // A purge has overtaken the scan, and taken a part of a record.
                Err(_) if self.indexes().start > wanted.start => return Ok(batch.entries),
                read => read?,
            };
        }
        for (entry, bytes) in newer {
            if !batch.add(entry, bytes) {
                break;
            }
        }
        Ok(batch.entries)
    }

    /// Like `read`. Heartbeats share the caller's thread, so the disk is read on another.
    async fn fetch(&self, from: u64, until: Option<u64>, bytes: usize) -> io::Result<Vec<Entry>> {
        if self
            .recent()
            .first_index()
            .is_some_and(|first| first <= from)
        {
            return self.read(from, until, bytes);
        }
        let store = self.clone();
        run_blocking(move || store.read(from, until, bytes)).await
    }

    /// The id and hash of the entry at `index`.
    async fn at(&self, index: u64) -> io::Result<Option<(LogId, Hash)>> {
        if let Some(recent) = self.recent().get(index) {
            return Ok(Some((recent.entry.log_id, recent.hash)));
        }
        let store = self.clone();
        run_blocking(move || {
            let Some(record) = store.0.engine.get(index)? else {
                return Ok(None);
            };
            Self::decode(index, &record).map(|(entry, hash)| Some((entry.log_id, hash)))
        })
        .await
    }
}

/// Consecutive entries of a limited size.
struct Batch {
    entries: Vec<Entry>,
    room: usize,
}

impl Batch {
    /// Returns whether the entry was added. A purge during the read leaves a gap, at which the batch ends.
    fn add(&mut self, entry: Entry, bytes: usize) -> bool {
        let fits = self.entries.last().is_none_or(|last| {
            bytes <= self.room && last.log_id.index() + 1 == entry.log_id.index()
        });
        if fits {
            self.room = self.room.saturating_sub(bytes);
            self.entries.push(entry);
        }
        fits
    }
}

/// Returns the entries only if the first is at `start`. A peer must never receive entries with a gap before them.
pub(super) fn without_gap(start: u64, entries: Vec<Entry>) -> Vec<Entry> {
    let has_gap = entries
        .first()
        .is_some_and(|first| first.log_id.index() != start);
    if has_gap { Vec::new() } else { entries }
}

/// Whether `vote` only adds that the `stored` one has won. That needs no sync of its own, for which all heartbeats would wait: the
/// node cannot vote for another in this term either way, and the leader's first entry makes it durable.
pub(super) fn is_won(stored: Option<Vote>, vote: &Vote) -> bool {
    stored.is_some_and(|stored| stored.leader_id == vote.leader_id)
}

/// Checks all entries and their hashes, from the purged entry to the last that was reported durable. Removes all others.
fn verify(engine: &Engine, meta: &Meta, log: &Path) -> Result<(), OpenError> {
    let first = meta.purged.map_or(0, |id| id.index() + 1);
    let (end, end_hash) = meta.end();
    let next = end.map_or(0, |id| id.index() + 1);
    let (mut expected, mut hash, mut last) = (first, meta.base_hash, meta.purged);
    let mut failed = None;
    let scanned = engine.scan(first, |index, record| {
        if expected >= next {
            return false;
        }
        let checked = if index == expected {
            check(index, &record, &hash).map_err(|why| unreadable(log, Some(index), why))
        } else {
            Err(corrupt(log, Some(expected), "it is missing"))
        };
        match checked {
            Ok((id, _)) if Some(id) < last => {
                failed = Some(corrupt(
                    log,
                    Some(index),
                    "its term is lower than that of the entry before it",
                ));
            }
            Ok((id, chained)) => (expected, hash, last) = (index + 1, chained, Some(id)),
            Err(e) => failed = Some(e),
        }
        failed.is_none()
    });
    scanned.map_err(|e| corrupt(log, Some(expected), e))?;
    if let Some(e) = failed {
        return Err(e);
    }
    if expected != next {
        return Err(corrupt(
            log,
            Some(expected),
            "it is missing, although it was reported durable",
        ));
    }
    if last != end || hash != end_hash {
        return Err(corrupt(
            log,
            end.map(|id| id.index()),
            "another entry was reported durable",
        ));
    }
    let removed = engine
        .remove(0, Some(first))
        .and_then(|()| engine.remove(next, None))
        .and_then(|()| engine.sync());
    removed.map_err(|source| OpenError::Io {
        dir: log.to_owned(),
        source,
    })
}

fn check(index: u64, record: &[u8], before: &Hash) -> Result<(LogId, Hash), Unreadable> {
    let (previous, _) = format::read_record(index, record)?;
    if previous != *before {
        return Err(Unreadable::damaged(
            "it does not follow the entry before it",
        ));
    }
    parse(index, record).map(|(entry, hash)| (entry.log_id, hash))
}

/// The entry in a record, and its hash.
fn parse(index: u64, record: &[u8]) -> Result<(Entry, Hash), Unreadable> {
    let (before, body) = format::read_record(index, record)?;
    let entry = wire::entry_from_proto(pb::Entry::decode(body).map_err(Unreadable::damaged)?)?;
    if entry.log_id.index() != index {
        return Err(Unreadable::Damaged(format!("its id is {}", entry.log_id)));
    }
    Ok((entry, format::chain(&before, body)))
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let from = match range.start_bound() {
            Bound::Included(n) => *n,
            Bound::Excluded(n) => n.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let until = match range.end_bound() {
            Bound::Included(n) => n.checked_add(1),
            Bound::Excluded(n) => Some(*n),
            Bound::Unbounded => None,
        };
        self.fetch(from, until, usize::MAX).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.tail().vote)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        Ok(without_gap(
            start,
            self.fetch(start, Some(end), READ_BYTES).await?,
        ))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let tail = self.tail();
        Ok(LogState {
            last_purged_log_id: tail.purged,
            last_log_id: tail.end().0,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let stored = self.tail().vote;
        if is_won(stored, vote) {
            self.0.writer.send(Job::Won(*vote))?;
        } else {
            self.0.writer.change(Change::Vote(*vote)).await?;
        }
        self.tail().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        let before = std::mem::replace(&mut self.tail().committed, committed);
        let can_wait = before.next_index() >= self.0.calm_from.load(Ordering::Relaxed);
        self.0.writer.send(Job::Committed {
            committed,
            can_wait,
        })
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.tail().committed)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (mut last, mut hash) = self.tail().end();
        let mut records = Vec::new();
        let mut recent = Vec::new();
        for entry in entries {
            let index = entry.log_id.index();
            if last.is_some_and(|last: LogId| last.index() + 1 != index) {
                return Err(io::Error::other(format!(
                    "entry {index} does not follow {last:?}"
                )));
            }
            if has_no_news(&entry) {
                self.0.calm_from.fetch_min(index, Ordering::Relaxed);
            } else {
                self.0.calm_from.store(u64::MAX, Ordering::Relaxed);
            }
            let body = wire::entry_to_proto(&entry).encode_to_vec();
            let record = format::write_record(index, &hash, &body);
            (last, hash) = (Some(entry.log_id), format::chain(&hash, &body));
            recent.push(RecentEntry {
                entry,
                hash,
                bytes: record.len(),
            });
            records.push((index, record));
        }
        let Some(end) = last.filter(|_| !records.is_empty()) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        let committed = self.tail().committed.next_index();
        self.recent()
            .append(recent, self.0.writer.inserted(), committed);
        {
            let mut tail = self.tail();
            (tail.last, tail.last_hash) = (last, hash);
        }
        self.0.writer.send(Job::Append {
            records,
            last: end,
            hash,
            done: callback,
        })
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let (purged, base, end) = {
            let tail = self.tail();
            (tail.purged, tail.base_hash, tail.end().0)
        };
        if last_log_id >= end {
            return Ok(());
        }
        let (last, hash) = match last_log_id {
            Some(id) if Some(id) > purged => {
                let missing = || {
                    io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!("entry {} is missing", id.index()),
                    )
                };
                let (found, hash) = self.at(id.index()).await?.ok_or_else(missing)?;
                (Some(found), hash)
            }
            _ => (purged, if purged.is_some() { base } else { NO_HASH }),
        };
        // The new end is durable first. If the removal below fails, the next opening of the store removes the entries.
        self.0
            .writer
            .change(Change::Truncated { last, hash })
            .await?;
        {
            let mut tail = self.tail();
            (tail.last, tail.last_hash) = (last, hash);
        }
        self.recent().keep(0..last.next_index());
        let store = self.clone();
        run_blocking(move || store.0.engine.remove(last.next_index(), None)).await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let (first, end, base) = {
            let tail = self.tail();
            (
                tail.purged.map_or(0, |id| id.index() + 1),
                tail.end().0,
                tail.base_hash,
            )
        };
        if log_id.index() < first {
            return Ok(());
        }
        let is_in_log = end >= Some(log_id);
        let base = if is_in_log {
            match self.at(log_id.index()).await? {
                Some((_, hash)) => hash,
                // The log begins later. The hash before its first entry does not change.
                None => base,
            }
        } else {
            // The snapshot is newer than the log. A new chain of hashes begins at its last entry.
            format::chain(&NO_HASH, &wire::log_id_to_proto(log_id).encode_to_vec())
        };
        // Readers learn of the purge before the first entry is removed.
        {
            let mut tail = self.tail();
            (tail.purged, tail.base_hash) = (Some(log_id), base);
        }
        let change = Change::Purged {
            purged: log_id,
            base,
        };
        if is_in_log {
            // Heartbeats would wait with this call. If a crash undoes the purge, the log only has entries that it does not need.
            self.0.writer.change_later(change)?;
        } else {
            self.0.writer.change(change).await?;
        }
        self.recent().keep(log_id.index() + 1..u64::MAX);
        Ok(())
    }
}
