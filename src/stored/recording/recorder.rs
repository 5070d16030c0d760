//! The recording side: a front that never waits, and the thread that writes.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use tracing::warn;

use super::format::{self, encode, encode_command};
use super::record::{Record, SegmentHeader};
use super::segments;
use quorate_base::runtime;
use quorate_rules::{ClusterId, NodeId, Position, State, millis};

/// How many records may wait for the disk: as many as a thousand services cause when they leave a region.
const QUEUE: usize = 4_096;
/// How many bytes are written at once.
const BUFFER: usize = 64 * 1024;
/// How long a record waits for others at most.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
/// A segment is limited to the configured size divided by this, and to [`SEGMENT_BYTES`], unless its state needs more.
const SEGMENT_PART: u64 = 8;
const SEGMENT_BYTES: u64 = 8 * 1024 * 1024;
/// The time that a segment covers for each MiB of its state. Damage makes the rest of a segment useless, because each entry
/// needs the state before it.
const SEGMENT_SPAN: Duration = Duration::from_hours(1);
/// The name of a segment until its state is complete. Readers do not list it.
const UNFINISHED: &str = "next-segment";
/// Below this much free space nothing is recorded: the log and its snapshots need it.
const RESERVED_BYTES: u64 = 64 * 1024 * 1024;
/// How long the recording pauses after the disk refused a write.
const PAUSE: Duration = Duration::from_mins(1);

/// How much of the past this node keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// The age at which records are deleted.
    pub keep: Duration,
    /// The most bytes on disk.
    pub bytes: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            keep: Duration::from_hours(7 * 24),
            bytes: 256 * 1024 * 1024,
        }
    }
}

/// Records what a node applies. Dropping it writes what still waits.
#[derive(Debug)]
pub struct Recorder {
    dir: PathBuf,
    queue: Mutex<Option<SyncSender<Request>>>,
    thread: Mutex<Option<JoinHandle<()>>>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// The index of the last recorded entry: a restart applies entries again, but does not record them again.
    last_index: AtomicU64,
    /// The next record needs the state before it.
    needs_state: AtomicBool,
    queued: AtomicUsize,
}

#[derive(Debug)]
enum Request {
    Write(Queued),
    Flush(SyncSender<()>),
}

#[derive(Debug)]
enum Queued {
    Record(Box<Record>),
    /// The CBOR of a command.
    Command(Position, Arc<[u8]>),
}

impl Recorder {
    /// Starts recording; creates the directory if it is missing.
    pub fn start(
        dir: &Path,
        settings: Retention,
        cluster: ClusterId,
        node: NodeId,
    ) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let header = SegmentHeader::new(cluster, node, 0);
        let segments = segments::list(dir)?;
        let last_index = segments
            .last()
            .and_then(|last| segments::last_index(&last.path, &header));
        let shared = Arc::new(Shared {
            last_index: AtomicU64::new(last_index.unwrap_or(0)),
            needs_state: AtomicBool::new(true),
            queued: AtomicUsize::new(0),
        });
        let (sender, receiver) = sync_channel(QUEUE);
        let writer = Writer {
            dir: dir.to_owned(),
            settings,
            header,
            shared: shared.clone(),
            next_number: segments.last().map_or(1, |last| last.number + 1),
            segment: None,
            paused_until: None,
        };
        let thread = thread::Builder::new()
            .name("quorate-history".to_owned())
            .spawn(move || writer.run(&receiver))?;
        Ok(Self {
            dir: dir.to_owned(),
            queue: Mutex::new(Some(sender)),
            thread: Mutex::new(Some(thread)),
            shared,
        })
    }

    /// The directory of the segments.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Call it before the entry at `position` is applied to `state`. Returns whether to call [`Self::record`] afterwards. Now
    /// and then it copies the state.
    pub fn prepare(&self, position: Position, state: &State) -> bool {
        if position.index <= self.shared.last_index.load(Ordering::Relaxed) {
            return false;
        }
        if self.shared.queued.load(Ordering::Relaxed) >= QUEUE - 1 {
            self.miss();
            return false;
        }
        if self.shared.needs_state.swap(false, Ordering::Relaxed) {
            self.enqueue(Queued::Record(Box::new(Record::State {
                wall: millis(runtime::unix_time()),
                state: Box::new(state.clone()),
            })));
        }
        true
    }

    /// Records what was applied. Never waits: if the queue is full, the record is lost, and the next one brings the state.
    pub fn record(&self, record: Record) {
        if let Some(position) = record.position() {
            self.shared
                .last_index
                .store(position.index, Ordering::Relaxed);
        }
        self.enqueue(Queued::Record(Box::new(record)));
    }

    /// The same for a [`Record::Entry`] whose command is CBOR already.
    pub fn record_command(&self, position: Position, command: Arc<[u8]>) {
        self.shared
            .last_index
            .store(position.index, Ordering::Relaxed);
        self.enqueue(Queued::Command(position, command));
    }

    /// A snapshot replaced the state: entries are missing between the last record and the next.
    pub fn snapshot_installed(&self, at: Position) {
        if at.index > self.shared.last_index.load(Ordering::Relaxed) {
            self.shared.last_index.store(at.index, Ordering::Relaxed);
            self.shared.needs_state.store(true, Ordering::Relaxed);
        }
    }

    /// The state of an earlier release was converted: the next record needs the new state before it.
    pub fn state_converted(&self) {
        self.shared.needs_state.store(true, Ordering::Relaxed);
    }

    /// Waits until everything recorded so far was written, or could not be. Blocks.
    pub fn flush(&self) {
        let (done, flushed) = sync_channel(1);
        let queue = self
            .queue
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        if let Some(queue) = queue
            && queue.send(Request::Flush(done)).is_ok()
        {
            // An error means that the thread is gone.
            let _ = flushed.recv();
        }
    }

    fn enqueue(&self, record: Queued) {
        let queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(queue) = queue.as_ref() else { return };
        if queue.try_send(Request::Write(record)).is_ok() {
            self.shared.queued.fetch_add(1, Ordering::Relaxed);
        } else {
            self.miss();
        }
    }

    fn miss(&self) {
        self.shared.needs_state.store(true, Ordering::Relaxed);
        metrics::counter!("quorate_history_missed_total").increment(1);
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        drop(
            self.queue
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .take(),
        );
        if let Some(thread) = self
            .thread
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take()
        {
            // A panic there was already reported.
            let _ = thread.join();
        }
    }
}

struct Writer {
    dir: PathBuf,
    settings: Retention,
    header: SegmentHeader,
    shared: Arc<Shared>,
    next_number: u64,
    segment: Option<OpenSegment>,
    paused_until: Option<Instant>,
}

struct OpenSegment {
    file: File,
    opened: Instant,
    limits: SegmentLimits,
    flushed: Instant,
    bytes: u64,
    /// It is full: the next record will bring the state and open another segment.
    is_full: bool,
    buffer: Vec<u8>,
}

/// When a segment is full.
#[derive(Clone, Copy)]
struct SegmentLimits {
    bytes: u64,
    span: Duration,
}

impl SegmentLimits {
    /// A large state gets a large segment. Otherwise the recording would consist of copies of the state.
    fn new(settings: Retention, state_bytes: u64) -> Self {
        let part = settings.bytes / SEGMENT_PART;
        let mib = u32::try_from(state_bytes >> 20).unwrap_or(u32::MAX);
        Self {
            bytes: SEGMENT_BYTES
                .min(part)
                .max(state_bytes + state_bytes.min(part)),
            // Old records are deleted a segment at a time.
            span: (SEGMENT_SPAN * mib)
                .min(settings.keep / 8)
                .max(SEGMENT_SPAN),
        }
    }
}

impl Writer {
    fn run(mut self, queue: &Receiver<Request>) {
        loop {
            let request = queue.recv_timeout(FLUSH_INTERVAL);
            let written = match &request {
                Ok(Request::Write(record)) => {
                    self.shared.queued.fetch_sub(1, Ordering::Relaxed);
                    self.write(record)
                }
                Ok(Request::Flush(_)) | Err(_) => self.flush(),
            };
            if let Err(error) = written {
                self.pause(&error);
            }
            match request {
                Ok(Request::Flush(done)) => drop(done.send(())),
                Err(RecvTimeoutError::Disconnected) => return,
                Ok(Request::Write(_)) | Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }

    fn write(&mut self, queued: &Queued) -> io::Result<()> {
        if self
            .paused_until
            .is_some_and(|until| until <= Instant::now())
        {
            self.paused_until = None;
            self.shared.needs_state.store(true, Ordering::Relaxed);
        }
        if let Queued::Record(record) = queued
            && let Record::State { wall, .. } = **record
            && self.paused_until.is_none()
        {
            return self.open_segment(wall, record);
        }
        let Some(segment) = &mut self.segment else {
            metrics::counter!("quorate_history_missed_total").increment(1);
            return Ok(());
        };
        segment.buffer.extend(match queued {
            Queued::Record(record) => encode(record),
            Queued::Command(position, command) => encode_command(*position, command),
        });
        let bytes = segment.bytes + segment.buffer.len() as u64;
        if !segment.is_full
            && (bytes >= segment.limits.bytes || segment.opened.elapsed() >= segment.limits.span)
        {
            segment.is_full = true;
            self.shared.needs_state.store(true, Ordering::Relaxed);
        }
        let must_flush =
            segment.buffer.len() >= BUFFER || segment.flushed.elapsed() >= FLUSH_INTERVAL;
        if must_flush { self.flush() } else { Ok(()) }
    }

    /// Opens the next segment with its state, and removes old ones.
    fn open_segment(&mut self, wall: u64, state: &Record) -> io::Result<()> {
        self.flush()?;
        self.segment = None;
        check_free_space(&self.dir)?;
        let unfinished = self.dir.join(UNFINISHED);
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&unfinished)?;
        let header = Record::Header(SegmentHeader {
            wall,
            ..self.header.clone()
        });
        let bytes = file
            .write_all(&encode(&header))
            .and_then(|()| format::stream(state, &mut file))
            // The disk may be full.
            .inspect_err(|_| drop(fs::remove_file(&unfinished)))?;
        fs::rename(unfinished, segments::path(&self.dir, self.next_number))?;
        self.next_number += 1;
        metrics::counter!("quorate_history_bytes_total").increment(bytes);

        // There must be room for the rest of this segment, and for the state of the next.
        let limits = SegmentLimits::new(self.settings, bytes);
        segments::prune(
            &self.dir,
            self.settings.keep,
            self.settings.bytes.saturating_sub(limits.bytes),
        )?;
        let now = Instant::now();
        self.segment = Some(OpenSegment {
            file,
            opened: now,
            flushed: now,
            limits,
            bytes,
            is_full: false,
            buffer: Vec::new(),
        });
        metrics::gauge!("quorate_history_recording").set(1.0);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        let Some(segment) = self
            .segment
            .as_mut()
            .filter(|segment| !segment.buffer.is_empty())
        else {
            return Ok(());
        };
        check_free_space(&self.dir)?;
        segment.file.write_all(&segment.buffer)?;
        segment.bytes += segment.buffer.len() as u64;
        segment.flushed = Instant::now();
        metrics::counter!("quorate_history_bytes_total").increment(segment.buffer.len() as u64);
        segment.buffer.clear();
        // Long records are rare.
        segment.buffer.shrink_to(BUFFER);
        Ok(())
    }

    /// Stops recording for a while. The segment keeps what it has; the next one begins with the state.
    fn pause(&mut self, error: &io::Error) {
        warn!(dir = %self.dir.display(), %error, "cannot write the history: recording pauses for a minute, the node is not affected");
        metrics::gauge!("quorate_history_recording").set(0.0);
        self.segment = None;
        self.paused_until = Some(Instant::now() + PAUSE);
    }
}

fn check_free_space(dir: &Path) -> io::Result<()> {
    let free = runtime::disk_space(dir)?.free;
    if free >= RESERVED_BYTES {
        return Ok(());
    }
    let why = format!(
        "{} MiB are free, and {} MiB are reserved for the log",
        free >> 20,
        RESERVED_BYTES >> 20
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_has_room_for_entries_whatever_the_size_of_its_state() {
        for mib in [0, 7, 8, 30, 200] {
            let state = mib << 20;
            let limits = SegmentLimits::new(Retention::default(), state);
            assert!(limits.bytes >= state + SEGMENT_BYTES / 2, "{mib} MiB");
        }
    }
}
