//! The replicated state and its snapshots, behind openraft's state machine traits.
//!
//! The state lives in memory. After a restart it is rebuilt from the last snapshot and the log. A snapshot is one file with
//! a checksum, synced before it is renamed into place. Damaged snapshots are never installed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::{fs, io};

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use tokio::sync::{Notify, watch};
use tracing::info;

use super::applied::AppliedState;
use super::store::format::Unreadable;
use super::store::{self, OpenError, files};
use super::types::{
    Entry, LogId, LoggedCommand, Snapshot, SnapshotMeta, StoredMembership, TypeConfig, position,
};
use quorate_core::{Action, NodeId, Position, State, StoreMark};
use quorate_stored::recording::Recorder;
use quorate_stored::upgrade::FORMAT;

/// The longest snapshot that a peer may send, in bytes.
pub(crate) const MAX_SNAPSHOT: u64 = 256 * 1024 * 1024;
pub(super) const FILE: &str = "snapshot";
/// Nodes compare their states after entries whose index is a multiple of this: about twice a minute.
const HASH_INTERVAL: u64 = 100;
/// How many of these hashes a node remembers, because its peers may be a little behind.
const HASHES: usize = 16;

/// The state machine. Clones share the state.
#[derive(Clone)]
pub(crate) struct StateMachine(Arc<Shared>);

struct Shared {
    applied: RwLock<AppliedState>,
    /// Held while entries are applied, or a snapshot is encoded. A wait for `applied` would block threads that heartbeats need.
    turn: tokio::sync::Mutex<()>,
    position: watch::Sender<Position>,
    snapshots: SnapshotStorage,
    /// The last computed hash of the state, and the entry after which it was computed.
    hash: Mutex<Option<(Option<LogId>, String)>>,
    /// The last hashes that peers compare, by index.
    compared_hashes: Mutex<BTreeMap<u64, String>>,
    recorder: OnceLock<Arc<Recorder>>,
    /// Notified when an entry converts the state of an earlier release.
    conversion: Notify,
}

impl StateMachine {
    /// Starts from the snapshot in `dir`, if there is one. `purged` is the last entry that the log no longer contains.
    pub(crate) fn open(dir: &Path, purged: Option<LogId>) -> Result<Self, OpenError> {
        let path = dir.join(FILE);
        let applied = match fs::read(&path) {
            Ok(bytes) => {
                let applied = AppliedState::decode(&bytes)
                    .map_err(|why| store::unreadable(&path, None, why))?;
                applied.state.version().check()?;
                applied
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => AppliedState::default(),
            Err(source) => {
                return Err(OpenError::Io {
                    dir: dir.to_owned(),
                    source,
                });
            }
        };
        if applied.last < purged {
            let why = match applied.last {
                None => "it is missing, and the log no longer contains its entries".to_owned(),
                Some(last) => format!(
                    "it ends at entry {}, and the log begins later",
                    last.index()
                ),
            };
            return Err(store::corrupt(&path, purged.map(|id| id.index()), why));
        }
        Ok(Self::new(
            applied,
            SnapshotStorage::File {
                path,
                writing: Arc::default(),
            },
        ))
    }

    /// Starts from the snapshot on a simulated disk.
    #[cfg(feature = "testing")]
    pub(super) fn simulated(snapshot: super::simulated::SimulatedSnapshot) -> Self {
        let applied = match snapshot.read() {
            Some(bytes) => {
                AppliedState::decode(&bytes).expect("a simulated disk does not damage files")
            }
            None => AppliedState::default(),
        };
        Self::new(applied, SnapshotStorage::Simulated(snapshot))
    }

    fn new(applied: AppliedState, snapshots: SnapshotStorage) -> Self {
        let at = applied
            .last
            .map_or(Position { term: 0, index: 0 }, position);
        Self(Arc::new(Shared {
            applied: RwLock::new(applied),
            turn: tokio::sync::Mutex::default(),
            position: watch::Sender::new(at),
            snapshots,
            hash: Mutex::new(None),
            compared_hashes: Mutex::default(),
            recorder: OnceLock::new(),
            conversion: Notify::new(),
        }))
    }

    /// Records all entries that are applied from now on. The first recorder stays.
    pub(crate) fn set_recorder(&self, recorder: Arc<Recorder>) {
        let _ = self.0.recorder.set(recorder);
    }

    /// Reads the applied state. No entry is applied while `read` runs.
    pub(crate) fn with_state<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        loop {
            let applied = self.read();
            if !applied.is_view_stale() {
                return read(&applied.state);
            }
            drop(applied);
            self.write().refresh_view();
        }
    }

    /// Whether the log has a command that no earlier release can read.
    pub(super) fn is_current(&self) -> bool {
        self.read().is_current()
    }

    /// Waits until an entry has converted the state of an earlier release. Only one caller may wait.
    pub(super) async fn converted(&self) {
        self.0.conversion.notified().await;
    }

    /// A copy of the applied state.
    pub(super) fn applied(&self) -> AppliedState {
        self.read().clone()
    }

    /// Whether this node was a member and was removed.
    pub(crate) fn is_removed(&self, id: NodeId) -> bool {
        self.read().removed.contains(&id)
    }

    /// The last mark of a node's store in the log.
    pub(crate) fn logged_store(&self, id: NodeId) -> Option<StoreMark> {
        self.read().stores.get(&id).copied()
    }

    /// The position of the last applied entry.
    pub(crate) fn position(&self) -> watch::Receiver<Position> {
        self.0.position.subscribe()
    }

    /// SHA-256 over the state's CBOR, in hex, and the last entry that it contains. Cached until the next entry is applied.
    pub(crate) fn hash(&self) -> (Option<LogId>, String) {
        let (last, hash) = {
            let applied = self.read();
            let cache = self.0.hash.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some((at, hash)) = cache.as_ref()
                && *at == applied.last
            {
                return (*at, hash.clone());
            }
            (applied.last, applied.hash())
        };
        *self.0.hash.lock().unwrap_or_else(PoisonError::into_inner) = Some((last, hash.clone()));
        (last, hash)
    }

    /// The last hashes that peers compare, by index.
    pub(super) fn compared_hashes(&self) -> BTreeMap<u64, String> {
        self.0
            .compared_hashes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn remember_hash(&self) {
        let (last, hash) = self.hash();
        let mut hashes = self
            .0
            .compared_hashes
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        hashes.extend(last.map(|last| (last.index(), hash)));
        if hashes.len() > HASHES {
            hashes.pop_first();
        }
    }

    fn read(&self) -> RwLockReadGuard<'_, AppliedState> {
        // `State::apply` never panics. If it did, openraft would stop this node before anything reads the state again.
        self.0
            .applied
            .read()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, AppliedState> {
        self.0
            .applied
            .write()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn publish_position(&self) {
        if let Some(last) = self.read().last {
            self.0.position.send_replace(position(last));
        }
    }
}

/// Where the last snapshot is stored.
#[derive(Clone)]
enum SnapshotStorage {
    File {
        path: PathBuf,
        /// Held during a write, because openraft may build one snapshot while it installs another.
        writing: Arc<Mutex<()>>,
    },
    #[cfg(feature = "testing")]
    Simulated(super::simulated::SimulatedSnapshot),
}

impl SnapshotStorage {
    /// Stores a snapshot, durable when it returns. An older snapshot never replaces a newer one.
    async fn write(&self, bytes: Bytes) -> io::Result<()> {
        let (path, writing) = match self {
            Self::File { path, writing } => (path.clone(), writing.clone()),
            #[cfg(feature = "testing")]
            Self::Simulated(snapshot) => return snapshot.write(bytes).await,
        };
        let write = move || {
            let _writing = writing.lock().unwrap_or_else(PoisonError::into_inner);
            let stored = fs::read(&path)
                .ok()
                .and_then(|bytes| AppliedState::last_of(&bytes.into()).ok()?);
            debug_assert!(AppliedState::decode(&bytes).is_ok());
            let last = AppliedState::last_of(&bytes).map_err(invalid_data)?;
            if stored > last {
                return Ok(());
            }
            files::replace(&path, &bytes)
        };
        tokio::task::spawn_blocking(write)
            .await
            .map_err(io::Error::other)?
    }

    async fn read(&self) -> io::Result<Option<Bytes>> {
        let path = match self {
            Self::File { path, .. } => path.clone(),
            #[cfg(feature = "testing")]
            Self::Simulated(snapshot) => return Ok(snapshot.read()),
        };
        match tokio::task::spawn_blocking(move || fs::read(path))
            .await
            .map_err(io::Error::other)?
        {
            Ok(bytes) => Ok(Some(bytes.into())),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(e),
        }
    }
}

/// Checks a snapshot as its installation would, and returns its metadata.
pub(crate) fn check_snapshot(bytes: &[u8]) -> Result<SnapshotMeta, Unreadable> {
    AppliedState::decode(bytes).map(|applied| applied.meta())
}

/// Whether the nodes compare their states after this entry.
///
/// A hash reads every service. When many leave a region, users wait for thousands of entries, so those of a switch have none.
fn is_compared(entry: &Entry) -> bool {
    let is_of_switch = match &entry.payload {
        EntryPayload::Normal(LoggedCommand::Current(command)) => matches!(
            command.action,
            Action::Authorise(_) | Action::BeginLeaseWait { .. } | Action::Delivery { .. }
        ),
        _ => false,
    };
    entry.log_id.index().is_multiple_of(HASH_INTERVAL) && !is_of_switch
}

fn invalid_data(why: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_string())
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        // No entry is applied meanwhile, as during a hash. A copy would double the memory of the state.
        let turn = self.0.turn.lock().await;
        let machine = self.clone();
        let encode = move || {
            let applied = machine.read();
            (applied.meta(), applied.encode())
        };
        let (meta, bytes) = match &self.0.snapshots {
            SnapshotStorage::File { .. } => tokio::task::spawn_blocking(encode)
                .await
                .map_err(io::Error::other)?,
            // A thread would make the simulation depend on the speed of the machine.
            #[cfg(feature = "testing")]
            SnapshotStorage::Simulated(_) => encode(),
        };
        drop(turn);
        self.0.snapshots.write(bytes.clone()).await?;
        Ok(Snapshot {
            meta,
            snapshot: bytes,
        })
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let applied = self.read();
        Ok((applied.last, applied.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let _turn = self.0.turn.lock().await;
        while let Some((entry, responder)) = entries.try_next().await? {
            let index = entry.log_id.index();
            let is_compared = is_compared(&entry);
            let was_earlier = self.read().is_earlier();
            let response = self
                .write()
                .apply(entry, self.0.recorder.get().map(Arc::as_ref))
                .map_err(invalid_data)?;
            if was_earlier && self.is_current() {
                info!(
                    index,
                    "the cluster's state is converted to format {FORMAT}: the rules of this release apply"
                );
                self.0.conversion.notify_one();
            }
            // This node must stop before it applies entries by rules that it does not know.
            self.read()
                .state
                .version()
                .check()
                .map_err(io::Error::other)?;
            if is_compared {
                self.remember_hash();
            }
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        self.publish_position();
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Bytes,
    ) -> Result<(), io::Error> {
        let applied = AppliedState::decode(&snapshot).map_err(invalid_data)?;
        if applied.meta() != *meta {
            return Err(invalid_data(
                "the content of the snapshot does not match its metadata",
            ));
        }
        applied.state.version().check().map_err(io::Error::other)?;
        self.0.snapshots.write(snapshot).await?;
        if let (Some(recorder), Some(last)) = (self.0.recorder.get(), applied.last) {
            recorder.snapshot_installed(position(last));
        }
        *self.write() = applied;
        self.publish_position();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let Some(bytes) = self.0.snapshots.read().await? else {
            return Ok(None);
        };
        let meta = check_snapshot(&bytes).map_err(invalid_data)?;
        Ok(Some(Snapshot {
            meta,
            snapshot: bytes,
        }))
    }
}
