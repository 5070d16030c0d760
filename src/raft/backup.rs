//! Backup and restore: a single node continues a cluster whose other nodes are lost.
//!
//! A backup is the whole state as one node had it. A surviving node has such a state itself. Either becomes the snapshot in the store
//! of a node that does not run. This node is then the only member, and others are added as usual.
//!
//! A restored cluster is a new [`Incarnation`](quorate_rules::Incarnation). Nodes of the old one may come back:
//!
//! * Its epochs begin above theirs, so DNS providers refuse their writes.
//! * Its terms begin above theirs, so it refuses their messages. They refuse its own, because no honest term rises so far.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use openraft::{EntryPayload, RaftLogReader, storage::RaftLogStorage};
use prost::Message;

use super::applied::{AppliedState, downcast};
use super::store::format::{self, FormatError, Kind, Unreadable};
use super::store::{LogStore, OpenError, PendingUpgrade, files};
use super::types::{Entry, Membership, Vote, log_id, position};
use super::{Member, OpenedStore, state_machine};
use quorate_proto::raft as pb;
use quorate_rules::{
    Action, Actor, AuditAction, ClusterId, Command, Holder, Machine, MachineType, NodeId, Position,
    Response, Stamp, State,
};
use quorate_stored::checksummed::Written;

/// The number of `BackupFile::snapshot`, its last field.
const SNAPSHOT_FIELD: u32 = 4;

/// The whole state of a cluster, as one node had it. It has no secrets: those are in the nodes' own files.
#[derive(Clone)]
pub struct Backup {
    pub cluster: ClusterId,
    /// The node that had this state.
    pub node: NodeId,
    /// The wall time in ms since 1970.
    pub written_at: u64,
    applied: AppliedState,
}

/// Why a file cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("this file is not a backup of Quorate")]
    OtherFile,
    #[error("this backup cannot be used: {0}")]
    Unusable(String),
}

impl Backup {
    pub(super) fn new(
        cluster: ClusterId,
        node: NodeId,
        written_at: u64,
        applied: AppliedState,
    ) -> Self {
        Self {
            cluster,
            node,
            written_at,
            applied,
        }
    }

    /// As a file with a checksum.
    pub fn encode(&self) -> Bytes {
        let Self {
            cluster,
            node,
            written_at,
            applied,
        } = self;
        let file = pb::BackupFile {
            cluster: cluster.to_string(),
            node: *node,
            written_at: *written_at,
            snapshot: Bytes::new(),
        };
        // The snapshot has megabytes, so the rest is put in front of it in the same buffer.
        let mut bytes = Vec::from(applied.encode());
        let mut snapshot = Written::default();
        snapshot.add(&bytes);
        let mut head = file.encode_to_vec();
        format::begin_field(&mut head, SNAPSHOT_FIELD, snapshot.length);
        bytes.splice(
            ..0,
            format::frame_start(Kind::Backup, Kind::Backup.version(), &head, snapshot),
        );
        bytes.into()
    }

    /// Whether a file with this start can be a backup.
    pub fn begins(start: &[u8]) -> bool {
        start.starts_with(&Kind::Backup.magic())
    }

    /// Reads a file of any released format, and checks all of it.
    pub fn decode(file: &[u8], machine_type: MachineType) -> Result<Self, BackupError> {
        if !Self::begins(file) {
            return Err(BackupError::OtherFile);
        }
        let payload = format::read_frame(Kind::Backup, file).map_err(|error| match error {
            FormatError::Length { .. } => {
                BackupError::Unusable(format!("it is incomplete: {error}"))
            }
            error => BackupError::Unusable(error.to_string()),
        })?;
        let read = || -> Result<Self, Unreadable> {
            let file = pb::BackupFile::decode(payload).map_err(Unreadable::damaged)?;
            let cluster = file.cluster.parse().map_err(Unreadable::damaged)?;
            let mut applied = AppliedState::decode(&file.snapshot, machine_type)?;
            applied.convert()?;
            applied
                .state()
                .version()
                .check()
                .map_err(Unreadable::unknown)?;
            Ok(Self::new(cluster, file.node, file.written_at, applied))
        };
        read().map_err(|why| BackupError::Unusable(why.to_string()))
    }

    /// What the cluster had agreed on.
    pub fn state(&self) -> &State {
        self.applied.state()
    }

    /// The same with all that follows the rules. Panics unless `M` is the type that it was read with.
    pub fn machine<M: Machine>(&self) -> &M {
        downcast(self.applied.machine.as_ref())
    }

    /// The last entry that it contains.
    pub fn position(&self) -> Position {
        self.applied.last.map(position).unwrap_or_default()
    }

    /// The members that the cluster had.
    pub fn members(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.applied.membership.nodes()
    }

    /// The highest id that a member has had.
    pub fn last_id(&self) -> NodeId {
        let ids = self
            .members()
            .map(|(id, _)| id)
            .chain(&self.applied.removed);
        ids.copied().max().unwrap_or(0)
    }

    /// Whether the node was a member and was removed.
    pub fn is_removed(&self, id: NodeId) -> bool {
        self.applied.removed.contains(&id)
    }

    /// Continues the log with a revocation in the name of `by`. `now` is the wall time in ms since 1970.
    pub fn revoke(&mut self, holder: Holder, by: &str, reason: &str, now: u64) -> io::Result<()> {
        let action = Action::Audited {
            by: Actor {
                name: by.to_owned(),
                role: "restore".to_owned(),
            },
            action: Box::new(Action::Revoke {
                holder,
                by: by.to_owned(),
                reason: reason.to_owned(),
            }),
        };
        let (last, at) = (self.position(), self.state().log_time());
        let entry = Entry {
            log_id: log_id(last.term, last.index + 1),
            payload: EntryPayload::Normal(
                Command {
                    at,
                    wall: now,
                    action,
                }
                .into(),
            ),
        };
        match self.applied.apply(entry, None).map_err(io::Error::other)? {
            Response::Refused(refusal) => Err(io::Error::other(refusal.to_string())),
            _ => Ok(()),
        }
    }

    /// The vote and the state with which a node continues alone. `voted` is the last term in which it has voted.
    pub(super) fn continue_on(
        self,
        id: NodeId,
        voted: u64,
        restoration: Restoration,
    ) -> io::Result<(Vote, AppliedState)> {
        let last = self.position();
        let mut applied = self.applied;
        let Restoration {
            member,
            by,
            source,
            reason,
            now,
        } = restoration;
        let incarnation = applied.state().next_incarnation(now);
        let term = incarnation.start().max(voted).max(last.term) + 1;
        let at = log_id(term, last.index + 1);
        let stamp = Stamp {
            at: applied.state().log_time(),
            wall: now,
            term,
            index: at.index(),
        };
        applied.machine.restore(
            incarnation,
            stamp,
            &by,
            AuditAction::RestoreCluster {
                node: id,
                source,
                reason,
            },
        );
        let alone = Membership::new(vec![[id].into()], BTreeMap::from([(id, member)]))
            .expect("the voter is a member");
        applied
            .apply(
                Entry {
                    log_id: at,
                    payload: EntryPayload::Membership(alone),
                },
                None,
            )
            .map_err(io::Error::other)?;
        // The node may have a new store now. The old marks would make the new members refuse it.
        applied.stores.clear();
        Ok((Vote::new(term, id), applied))
    }
}

/// The store of a node that does not run.
pub struct StoppedNode {
    pub cluster: ClusterId,
    pub id: NodeId,
    dir: PathBuf,
    log: LogStore,
    applied: AppliedState,
    upgrade: Option<PendingUpgrade>,
}

/// Who restores a cluster, and from where.
#[derive(Debug, Clone)]
pub struct Restoration {
    /// The site and address of this node.
    pub member: Member,
    /// The person at the machine.
    pub by: Actor,
    /// Where the state came from, in words.
    pub source: String,
    pub reason: String,
    /// The wall time in ms since 1970.
    pub now: u64,
}

impl StoppedNode {
    /// Opens and checks the store. No other process may use it until this value is dropped.
    pub fn open(dir: &Path, machine_type: MachineType) -> Result<Self, OpenError> {
        let OpenedStore {
            cluster,
            node,
            log,
            state_machine,
            upgrade,
        } = OpenedStore::open(dir, machine_type)?;
        Ok(Self {
            cluster,
            id: node,
            dir: dir.to_owned(),
            log,
            applied: state_machine.applied(),
            upgrade,
        })
    }

    /// What this node knows of its cluster; `None` if it was never in one. `now` is the wall time in ms since 1970.
    ///
    /// Applies every entry of the log: the last ones may be committed although only the lost nodes knew that.
    pub async fn own_state(&mut self, now: u64) -> io::Result<Option<Backup>> {
        let mut applied = self.applied.clone();
        let next = applied.last.map_or(0, |last| last.index() + 1);
        for entry in self.log.try_get_log_entries(next..).await? {
            applied.apply(entry, None).map_err(io::Error::other)?;
        }
        applied.convert().map_err(io::Error::other)?;
        Ok(applied
            .last
            .is_some()
            .then(|| Backup::new(self.cluster.clone(), self.id, now, applied)))
    }

    /// Makes this node the only member of a cluster that continues from this state.
    pub async fn restore(mut self, backup: Backup, restoration: Restoration) -> io::Result<()> {
        let voted = self
            .log
            .read_vote()
            .await?
            .map_or(0, |vote| vote.leader_id.term);
        let (vote, applied) = backup.continue_on(self.id, voted, restoration)?;
        if let Some(upgrade) = self.upgrade {
            upgrade.finish().map_err(io::Error::other)?;
        }
        // The vote alone changes no state. So the restore takes effect atomically, when the snapshot is renamed into place.
        self.log.save_vote(&vote).await?;
        files::replace(&self.dir.join(state_machine::FILE), &applied.encode())
    }
}

#[cfg(test)]
mod tests {
    use crate::rules_only::RULES_ONLY;
    use openraft::storage::RaftLogStorageExt;

    use super::*;
    use crate::create_store;
    use crate::store::StoreDir;
    use crate::types::LoggedCommand;
    use quorate_rules::{Freeze, Incarnation, LogTime};

    fn restoration(now: u64) -> Restoration {
        let member = Member {
            site: "paris".parse().unwrap(),
            address: "192.0.2.1:7700".to_owned(),
        };
        let by = Actor {
            name: "alice".to_owned(),
            role: "admin".to_owned(),
        };
        Restoration {
            member,
            by,
            source: "a test".to_owned(),
            reason: String::new(),
            now,
        }
    }

    #[tokio::test]
    async fn a_surviving_node_keeps_what_only_the_lost_ones_knew_to_be_committed() {
        let dir = tempfile::tempdir().unwrap();
        let cluster = "test".parse().unwrap();
        create_store(dir.path(), &cluster, 1).unwrap();
        assert!(
            StoppedNode::open(dir.path(), RULES_ONLY)
                .unwrap()
                .own_state(0)
                .await
                .unwrap()
                .is_none(),
            "a new node"
        );
        let mut log = LogStore::open(StoreDir::open(dir.path()).unwrap()).unwrap();
        let member = |id| (id, restoration(0).member);
        let members = Membership::new(
            vec![[1, 2, 3].into()],
            BTreeMap::from([1, 2, 3].map(member)),
        )
        .unwrap();
        let freeze = Freeze {
            by: "bob".to_owned(),
            reason: "tests".into(),
            until: None,
        };
        let action = Action::Freeze {
            service: None,
            freeze,
        };
        let command = LoggedCommand::from(Command {
            at: LogTime(1),
            wall: 1,
            action,
        });
        let payloads = [
            EntryPayload::Membership(members),
            EntryPayload::Normal(command),
        ];
        let entries = (0..).zip(payloads).map(|(index, payload)| Entry {
            log_id: log_id(7, index),
            payload,
        });
        log.blocking_append(entries.collect::<Vec<_>>())
            .await
            .unwrap();
        drop(log);

        let mut first = Incarnation(0);
        // The second time, the clock is wrong.
        for now in [1_766_440_123_456, 1_000] {
            let mut node = StoppedNode::open(dir.path(), RULES_ONLY).unwrap();
            let own = node.own_state(now).await.unwrap().unwrap();
            assert!(
                own.state()
                    .freeze()
                    .unwrap()
                    .reason
                    .to_string()
                    .contains("tests"),
                "{:?}",
                own.state().freeze()
            );
            node.restore(own, restoration(now)).await.unwrap();
            let restored = StoppedNode::open(dir.path(), RULES_ONLY)
                .unwrap()
                .own_state(now)
                .await
                .unwrap()
                .unwrap();
            let incarnation = restored.state().incarnation();
            assert!(incarnation > first && restored.position().term > incarnation.start());
            assert_eq!(
                restored.members().map(|(id, _)| *id).collect::<Vec<_>>(),
                [1]
            );
            assert!(restored.is_removed(2) && restored.is_removed(3));
            first = incarnation;
        }
    }
}
