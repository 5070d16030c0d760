//! The replicated state and its snapshots, behind openraft's state machine traits.
//!
//! The state lives in memory. After a restart it is rebuilt from the last snapshot and the log.
//!
//! openraft calls this module on the thread of the heartbeats. That thread never waits for the state's lock: entries are applied on
//! another one, and peers are checked against the [`Roster`]. Snapshots and hashes are made from a copy of the state.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{
    Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
};
use std::{fs::File, io, mem};

use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use tokio::sync::{Notify, Semaphore, watch};
use tracing::info;

use super::applied::AppliedState;
use super::snapshot::{Snapshot, SnapshotData, SnapshotStorage, invalid_data};
use super::store::{self, OpenError};
use super::types::{
    Entry, LogId, LoggedCommand, SnapshotMeta, StoredMembership, TypeConfig, position,
};
use quorate_base::runtime::run_blocking;
use quorate_rules::{
    Action, Holder, Machine, MachineType, NodeId, Position, Response, State, StoreMark,
};
use quorate_stored::recording::Recorder;
use quorate_stored::upgrade::FORMAT;

/// The longest snapshot that a peer may send, in bytes.
pub(crate) const MAX_SNAPSHOT: u64 = 256 * 1024 * 1024;
pub(super) const FILE: &str = "snapshot";
/// Nodes compare their states after entries whose index is a multiple of this: about twice a minute.
const HASH_INTERVAL: u64 = 100;
/// With more services than this the interval grows with them, so that hashes take the same share of the time.
const HASHED_SERVICES: usize = 250;
/// How many entries are applied before their proposers hear of them.
const APPLY_BATCH: usize = 64;
/// How many of these hashes a node remembers, because its peers may be a little behind.
pub(super) const HASHES: usize = 16;

/// The state machine. Clones share the state.
#[derive(Clone)]
pub(crate) struct StateMachine(Arc<Shared>);

struct Shared {
    applied: RwLock<AppliedState>,
    machine_type: MachineType,
    roster: Mutex<Roster>,
    /// The bytes of all commands that this process has applied.
    applied_bytes: AtomicU64,
    /// Taken while a hash for the peers is computed.
    hashing: Semaphore,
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

/// What the applied entries say about peers.
#[derive(Default)]
struct Roster {
    removed: BTreeSet<NodeId>,
    revoked: BTreeSet<NodeId>,
    stores: BTreeMap<NodeId, StoreMark>,
    has_commands: bool,
}

impl StateMachine {
    /// Starts from the snapshot in `dir`, if there is one. `purged` is the last entry that the log no longer contains.
    pub(crate) fn open(
        dir: &Path,
        purged: Option<LogId>,
        machine_type: MachineType,
    ) -> Result<Self, OpenError> {
        let path = dir.join(FILE);
        let io = |source| OpenError::Io {
            dir: dir.to_owned(),
            source,
        };
        let (applied, current) = match File::open(&path).and_then(SnapshotData::of_file) {
            Ok(snapshot) => {
                let applied =
                    AppliedState::decode(&snapshot.read(0, usize::MAX).map_err(io)?, machine_type)
                        .map_err(|why| store::unreadable(&path, None, why))?;
                applied.state().version().check()?;
                let meta = applied.meta();
                (applied, Some(Snapshot { meta, snapshot }))
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                (AppliedState::new(machine_type), None)
            }
            Err(e) => return Err(io(e)),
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
        Ok(Self::new(applied, SnapshotStorage::file(path, current)))
    }

    /// Starts from the snapshot on a simulated disk.
    #[cfg(feature = "testing")]
    pub(super) fn simulated(
        snapshot: super::simulated::SimulatedSnapshot,
        machine_type: MachineType,
    ) -> Self {
        let applied = match snapshot.read() {
            Some(bytes) => AppliedState::decode(&bytes, machine_type)
                .expect("a simulated disk does not damage files"),
            None => AppliedState::new(machine_type),
        };
        Self::new(applied, SnapshotStorage::Simulated(snapshot, machine_type))
    }

    fn new(applied: AppliedState, snapshots: SnapshotStorage) -> Self {
        let machine = Self(Arc::new(Shared {
            machine_type: applied.machine_type,
            applied: RwLock::new(applied),
            roster: Mutex::default(),
            applied_bytes: AtomicU64::new(0),
            hashing: Semaphore::new(1),
            position: watch::Sender::default(),
            snapshots,
            hash: Mutex::new(None),
            compared_hashes: Mutex::default(),
            recorder: OnceLock::new(),
            conversion: Notify::new(),
        }));
        machine.publish();
        machine
    }

    /// Records all entries that are applied from now on. The first recorder stays.
    pub(crate) fn set_recorder(&self, recorder: Arc<Recorder>) {
        let _ = self.0.recorder.set(recorder);
    }

    /// Reads the applied state. No entry is applied while `read` runs.
    pub(crate) fn with_state<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        self.with_machine(|machine| read(machine.rules()))
    }

    pub(crate) fn machine_type(&self) -> MachineType {
        self.0.machine_type
    }

    pub(crate) fn with_machine<R>(&self, read: impl FnOnce(&dyn Machine) -> R) -> R {
        loop {
            let applied = self.read();
            if !applied.is_view_stale() {
                return read(applied.machine.as_ref());
            }
            drop(applied);
            self.write().refresh_view();
        }
    }

    /// Whether a command of any format was applied.
    pub(super) fn has_commands(&self) -> bool {
        self.roster().has_commands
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
        self.roster().removed.contains(&id)
    }

    /// Whether this node's certificates are revoked.
    pub(super) fn is_revoked(&self, id: NodeId) -> bool {
        self.roster().revoked.contains(&id)
    }

    /// The bytes of all commands that this process has applied.
    pub(super) fn applied_bytes(&self) -> u64 {
        self.0.applied_bytes.load(Ordering::Relaxed)
    }

    /// The last mark of a node's store in the log.
    pub(crate) fn logged_store(&self, id: NodeId) -> Option<StoreMark> {
        self.roster().stores.get(&id).copied()
    }

    /// The position of the last applied entry.
    pub(crate) fn position(&self) -> watch::Receiver<Position> {
        self.0.position.subscribe()
    }

    /// SHA-256 over the state's CBOR, in hex, and the last entry that it contains. Cached until the next entry is applied.
    pub(crate) fn hash(&self) -> (Option<LogId>, String) {
        let (last, hash) = {
            let applied = self.applied();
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

    async fn remember_hash(self, copy: AppliedState) {
        // Peers compare only the hashes that they share, so a busy node may leave one out.
        let Ok(_hashing) = self.0.hashing.try_acquire() else {
            return;
        };
        let (last, hash) = run_blocking(move || (copy.last, copy.hash())).await;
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

    fn roster(&self) -> MutexGuard<'_, Roster> {
        self.0.roster.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the roster and then the position, so that a task that waits for an entry finds its effect in both.
    fn publish(&self) {
        let revoked = self.with_state(|state| {
            let nodes = state.revocations().filter_map(|revocation| {
                if let Holder::Node(id) = revocation.holder {
                    Some(id)
                } else {
                    None
                }
            });
            nodes.collect()
        });
        let applied = self.read();
        *self.roster() = Roster {
            removed: applied.removed.clone(),
            revoked,
            stores: applied.stores.clone(),
            has_commands: applied.has_commands(),
        };
        let last = applied.last;
        drop(applied);
        if let Some(last) = last {
            self.0.position.send_replace(position(last));
        }
    }

    /// Applies entries and answers their proposers. Blocks.
    fn apply_batch(&self, entries: Vec<io::Result<EntryResponder<TypeConfig>>>) -> io::Result<()> {
        let mut answers = Vec::new();
        for next in entries {
            let (entry, responder) = next?;
            let response = self.apply_entry(entry)?;
            answers.extend(responder.map(|responder| (responder, response)));
        }
        self.publish();
        for (responder, response) in answers {
            responder.send(response);
        }
        Ok(())
    }

    fn apply_entry(&self, entry: Entry) -> io::Result<Response> {
        if let EntryPayload::Normal(LoggedCommand::Current(logged)) = &entry.payload {
            self.0
                .applied_bytes
                .fetch_add(logged.cbor.len() as u64, Ordering::Relaxed);
        }
        let mut applied = self.write();
        let index = entry.log_id.index();
        let is_compared = is_compared(&entry, applied.state().services().len());
        let was_legacy = applied.is_legacy();
        let response = applied
            .apply(entry, self.0.recorder.get().map(Arc::as_ref))
            .map_err(invalid_data)?;
        if was_legacy && !applied.is_legacy() {
            info!(index, "the cluster's state is converted to format {FORMAT}");
            self.0.conversion.notify_one();
        }
        // This node must stop before it applies entries by rules that it does not know.
        applied
            .state()
            .version()
            .check()
            .map_err(io::Error::other)?;
        if is_compared {
            tokio::spawn(self.clone().remember_hash(applied.clone()));
        }
        Ok(response)
    }
}

/// Whether the nodes compare their states after this entry.
///
/// A hash reads every service. When many leave a region, users wait for thousands of entries, so those of a switch have none.
fn is_compared(entry: &Entry, services: usize) -> bool {
    let is_of_switch = match &entry.payload {
        EntryPayload::Normal(LoggedCommand::Current(logged)) => matches!(
            logged.command.action,
            Action::Authorise(_) | Action::BeginLeaseWait { .. } | Action::Delivery { .. }
        ),
        _ => false,
    };
    // With powers of two, nodes that disagree on the number of services still share indexes.
    let factor = services.div_ceil(HASHED_SERVICES).next_power_of_two() as u64;
    entry.log_id.index().is_multiple_of(HASH_INTERVAL * factor) && !is_of_switch
}

/// A copy of the state, which is written while further entries are applied.
pub(crate) struct SnapshotBuilder {
    machine: StateMachine,
    copy: Option<AppliedState>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        // The copy may be the last owner of much, so the thread that writes it frees it too.
        let copy = self
            .copy
            .take()
            .ok_or_else(|| io::Error::other("the snapshot is built already"))?;
        self.machine.0.snapshots.write_state(copy).await
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let applied = self.read();
        Ok((applied.last, applied.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(APPLY_BATCH);
        while let Some(batch) = batches.next().await {
            let machine = self.clone();
            run_blocking(move || machine.apply_batch(batch)).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let machine = self.clone();
        run_blocking(move || SnapshotBuilder {
            copy: Some(machine.applied()),
            machine,
        })
        .await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let machine_type = self.machine_type();
        let (bytes, applied) = run_blocking(move || snapshot.into_decoded(machine_type)).await?;
        if applied.meta() != *meta {
            return Err(invalid_data(
                "the content of the snapshot does not match its metadata",
            ));
        }
        applied
            .state()
            .version()
            .check()
            .map_err(io::Error::other)?;
        self.0.snapshots.write_bytes(meta.clone(), bytes).await?;
        if let (Some(recorder), Some(last)) = (self.0.recorder.get(), applied.last) {
            recorder.snapshot_installed(position(last));
        }
        let machine = self.clone();
        run_blocking(move || {
            // The old state is freed outside the lock.
            let _old = mem::replace(&mut *machine.write(), applied);
            machine.publish();
        })
        .await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.0.snapshots.current().await
    }
}

#[cfg(all(test, feature = "testing"))]
mod tests;
