//! When a leader's snapshot may be given to openraft.
//!
//! A leader sends a snapshot when it has purged what it believes a peer to lack. If the peer's disk or the network is slow, entries may
//! still be under way then. openraft 0.10.0-alpha.37 mishandles three such cases, all of which 0.10.2 mends:
//!
//! * The snapshot ends before the last entry that this leader sent. openraft moves its mark of the submitted writes back, which one
//!   of its assertions forbids.
//! * The snapshot has only entries that are committed here. openraft confirms it before they are durable.
//! * The installation waits in openraft's queue behind an earlier write. openraft may then apply entries that it has already purged.
//!
//! So a snapshot is installed only when no write is under way, and only if the log lacks its last entry.

use std::sync::Arc;

use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::sync::Mutex;

use super::server::OpenRaft;
use super::snapshot::Snapshot;
use super::types::{TypeConfig, Vote};

/// Keeps snapshots and entries apart. Clones share the lock, which is held for one snapshot.
#[derive(Clone, Default)]
pub(super) struct Installer(Arc<Mutex<()>>);

impl Installer {
    /// Returns when the request may go to openraft. Heartbeats never wait: they add nothing to the log, and renew the leader's lease.
    pub(super) async fn admit(&self, request: &AppendEntriesRequest<TypeConfig>) {
        if !request.entries.is_empty() {
            drop(self.0.lock().await);
        }
    }

    /// Returns this node's vote. If that is the sender's `vote`, all that the snapshot contains is durable and committed here.
    pub(super) async fn install(
        &self,
        openraft: &OpenRaft,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<Vote, RaftError<TypeConfig>> {
        let _alone = self.0.lock().await;
        let last = snapshot.meta.last_log_id;
        // The snapshot shows that its sender has committed `last`, so these are heartbeats that it could have sent itself.
        let heartbeat = |prev_log_id| AppendEntriesRequest {
            vote,
            prev_log_id,
            entries: vec![],
            leader_commit: last,
        };
        // This one fits every log. openraft answers it when all earlier writes are durable.
        openraft.append_entries(heartbeat(None)).await?;
        if let AppendEntriesResponse::Success = openraft.append_entries(heartbeat(last)).await? {
            return Ok(vote);
        }
        Ok(openraft.install_full_snapshot(vote, snapshot).await?.vote)
    }
}

#[cfg(all(test, feature = "testing"))]
mod tests;
