//! Stores bytes by index and syncs them. The only file that names sled.
//!
//! sled 0.34.7 never calls fsync: `flush` only passes its buffers to the kernel. So we sync the database file through a
//! descriptor of our own.
//!
//! Entries are stored in small pieces. A leaf of sled's tree that outgrows a segment (512 KiB) goes to a separate file in
//! `blobs/`, which sled does not sync; that lost acknowledged entries in the power-cut test. A leaf has at most 17 pieces,
//! so there should be no blobs. If there are, they are synced too.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use nix::{dir::Dir, fcntl::OFlag, sys::stat::Mode};

use super::files;

/// The longest value given to sled, in bytes. Longer ones are read too. However small its cache, sled keeps a few leaves in each of
/// 256 shards, so this is what bounds its memory.
const PIECE: usize = 1024;
/// sled's page cache, in bytes. It is small, because the log is rarely read, and then near its end.
const CACHE: u64 = 1024 * 1024;
/// How long a closed database may stay locked.
const RELEASE: Duration = Duration::from_secs(5);
/// About how many pieces are removed in one batch.
const BATCH: usize = 1024;

/// A sled database with a second descriptor for syncing.
///
/// After an error it is neither used nor dropped: sled's `drop` would wait for ever for failed writes.
pub(crate) struct Engine {
    /// `None` only during `drop`.
    db: Option<sled::Db>,
    file: File,
    blobs: PathBuf,
    /// Open all the time, so that a sync needs no new descriptor.
    blobs_dir: Mutex<Dir>,
    failed: AtomicBool,
    #[cfg(test)]
    pub(crate) skip_sync: bool,
}

impl Engine {
    /// Creates an empty database, durable when it returns.
    pub(crate) fn create(dir: &Path) -> io::Result<()> {
        let engine = Self::open_any(dir)?;
        engine.sync()?;
        files::sync_file(&dir.join("conf"))?;
        files::sync_dir(dir)
    }

    /// Opens an existing database; never creates one.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        for name in ["db", "conf"] {
            if !dir.join(name).is_file() {
                return Err(io::Error::new(
                    io::ErrorKind::NotFound,
                    format!("{name} is missing"),
                ));
            }
        }
        remove_unfinished_snapshots(dir)?;
        Self::open_any(dir)
    }

    fn open_any(dir: &Path) -> io::Result<Self> {
        let config = sled::Config::new()
            .path(dir)
            .cache_capacity(CACHE)
            .flush_every_ms(None);
        let began = Instant::now();
        let db = loop {
            // sled panics on some kinds of damage.
            let opened = catch_unwind(AssertUnwindSafe(|| config.open())).map_err(|_| {
                io::Error::new(
                    io::ErrorKind::InvalidData,
                    "the storage engine cannot read it",
                )
            })?;
            match opened.map_err(to_io) {
                Ok(db) => break db,
                // Threads of sled may lock a database for a moment after it was closed.
                Err(e) if is_locked(&e) && began.elapsed() < RELEASE => {
                    thread::sleep(Duration::from_millis(10))
                }
                Err(e) if is_locked(&e) => {
                    return Err(io::Error::new(io::ErrorKind::WouldBlock, e));
                }
                Err(e) => return Err(e),
            }
        };
        let (file, blobs) = (File::open(dir.join("db"))?, dir.join("blobs"));
        let blobs_dir = Dir::open(
            &blobs,
            OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC,
            Mode::empty(),
        )?;
        Ok(Self {
            db: Some(db),
            file,
            blobs,
            blobs_dir: Mutex::new(blobs_dir),
            failed: AtomicBool::new(false),
            #[cfg(test)]
            skip_sync: false,
        })
    }

    /// Stores records. They are durable after the next [`Engine::sync`].
    pub(crate) fn insert(&self, records: &[(u64, Vec<u8>)]) -> io::Result<()> {
        let mut batch = sled::Batch::default();
        for (index, record) in records {
            for (part, piece) in record.chunks(PIECE).enumerate() {
                let part =
                    u16::try_from(part).map_err(|_| io::Error::other("the entry is too long"))?;
                batch.insert(&key(*index, part)[..], piece);
            }
        }
        self.write(|db| db.apply_batch(batch))
    }

    /// Calls `visit` with each record from `from` on, in order, until it returns `false`.
    pub(crate) fn scan(
        &self,
        from: u64,
        mut visit: impl FnMut(u64, Vec<u8>) -> bool,
    ) -> io::Result<()> {
        let mut current: Option<(u64, Vec<u8>, u16)> = None;
        for item in self.db().range(key(from, 0)..) {
            let (k, piece) = item.map_err(to_io)?;
            let (index, part) = parse_key(&k)?;
            match &mut current {
                Some((at, record, next)) if *at == index && *next == part => {
                    record.extend_from_slice(&piece);
                    *next += 1;
                }
                _ if part != 0 => {
                    let why = format!("entry {index} lacks the piece before piece {part}");
                    return Err(io::Error::new(io::ErrorKind::InvalidData, why));
                }
                _ => {
                    if let Some((at, record, _)) = current.replace((index, piece.to_vec(), 1))
                        && !visit(at, record)
                    {
                        return Ok(());
                    }
                }
            }
        }
        if let Some((at, record, _)) = current {
            visit(at, record);
        }
        Ok(())
    }

    /// The record at `index`.
    pub(crate) fn get(&self, index: u64) -> io::Result<Option<Vec<u8>>> {
        let mut found = None;
        self.scan(index, |at, record| {
            if at == index {
                found = Some(record);
            }
            false
        })?;
        Ok(found)
    }

    /// Removes the records from `from` up to, but not including, `until`.
    pub(crate) fn remove(&self, from: u64, until: Option<u64>) -> io::Result<()> {
        while self.remove_some(from, until)? {}
        Ok(())
    }

    /// Removes the first few of these records. Returns whether there were any.
    pub(crate) fn remove_some(&self, from: u64, until: Option<u64>) -> io::Result<bool> {
        let mut batch = sled::Batch::default();
        let mut has_any = false;
        let range = match until {
            Some(until) => self.db().range(key(from, 0)..key(until, 0)),
            None => self.db().range(key(from, 0)..),
        };
        for (count, item) in range.enumerate() {
            let (key, _) = item.map_err(to_io)?;
            // After a crash between two batches, the rest of a record would look like damage.
            if count >= BATCH && parse_key(&key)?.1 == 0 {
                break;
            }
            batch.remove(key);
            has_any = true;
        }
        if has_any {
            self.write(|db| db.apply_batch(batch))?;
        }
        Ok(has_any)
    }

    /// Makes everything that was stored before durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.write(|db| db.flush().map(drop))?;
        #[cfg(test)]
        if self.skip_sync {
            return Ok(());
        }
        let synced = self.file.sync_data().and_then(|()| self.sync_blobs());
        synced.inspect_err(|_| self.failed.store(true, Ordering::Release))
    }

    fn sync_blobs(&self) -> io::Result<()> {
        let mut has_blobs = false;
        let mut dir = self
            .blobs_dir
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        for blob in dir.iter() {
            let blob = blob?;
            let name = OsStr::from_bytes(blob.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }
            match files::sync_file(&self.blobs.join(name)) {
                // sled removes unneeded blobs in the background.
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                other => other?,
            }
            has_blobs = true;
        }
        if has_blobs {
            files::sync_dir(&self.blobs)
        } else {
            Ok(())
        }
    }

    /// Behaves from now on as after a failed write.
    #[cfg(test)]
    pub(crate) fn fail(&self) {
        self.failed.store(true, Ordering::Release);
    }

    fn db(&self) -> &sled::Db {
        self.db.as_ref().expect("only `drop` takes it")
    }

    fn write(&self, write: impl FnOnce(&sled::Db) -> sled::Result<()>) -> io::Result<()> {
        if self.failed.load(Ordering::Acquire) {
            return Err(io::Error::other("an earlier write failed"));
        }
        write(self.db()).map_err(|e| {
            self.failed.store(true, Ordering::Release);
            to_io(e)
        })
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        let db = self.db.take();
        // The disk may have died since the last write, and sled's `drop` panics if it cannot sync.
        if self.failed.load(Ordering::Acquire) || self.file.sync_all().is_err() {
            mem::forget(db);
        }
    }
}

/// Each opening makes sled write a snapshot of its page table. If a kill or a full disk interrupts that, sled takes the fragment
/// for its newest snapshot, and calls the database corrupt. The snapshot before it is still there.
fn remove_unfinished_snapshots(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "generating") {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn key(index: u64, part: u16) -> [u8; 10] {
    let mut key = [0; 10];
    key[..8].copy_from_slice(&index.to_be_bytes());
    key[8..].copy_from_slice(&part.to_be_bytes());
    key
}

fn parse_key(key: &[u8]) -> io::Result<(u64, u16)> {
    let wrong = || io::Error::new(io::ErrorKind::InvalidData, "a key of the wrong length");
    let (index, part) = key.split_at_checked(8).ok_or_else(wrong)?;
    let index = u64::from_be_bytes(index.try_into().map_err(|_| wrong())?);
    Ok((
        index,
        u16::from_be_bytes(part.try_into().map_err(|_| wrong())?),
    ))
}

/// Whether another process or thread uses the database, which is not damage.
fn is_locked(error: &io::Error) -> bool {
    error.to_string().contains("could not acquire lock")
}

fn to_io(error: sled::Error) -> io::Error {
    match error {
        sled::Error::Io(e) => e,
        sled::Error::Corruption { .. } => {
            io::Error::new(io::ErrorKind::InvalidData, error.to_string())
        }
        other => io::Error::other(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_that_stops_early_leaves_whole_records() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open_any(dir.path()).unwrap();
        let record = |index| (index, vec![7; PIECE * (BATCH / 2 + 1)]);
        engine.insert(&[0, 1, 2, 3].map(record)).unwrap();
        assert!(engine.remove_some(1, None).unwrap());

        let mut left = vec![];
        let keep = |index, bytes| {
            left.push((index, bytes));
            true
        };
        engine.scan(0, keep).unwrap();
        assert!(left == [0, 3].map(record));
    }

    #[test]
    fn sled_is_closed_only_while_its_disk_can_sync() {
        let stays_open = |can_sync: bool| {
            let dir = tempfile::tempdir().unwrap();
            let mut engine = Engine::open_any(dir.path()).unwrap();
            if !can_sync {
                engine.file = File::open("/dev/null").unwrap();
            }
            drop(engine);
            Engine::open(dir.path()).is_err_and(|e| e.kind() == io::ErrorKind::WouldBlock)
        };
        assert!(!stays_open(true));
        assert!(stays_open(false));
    }
}
