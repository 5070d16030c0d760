//! Raft as the log that a leader works with.

use tokio::sync::watch;

use quorate_leader::{LeadershipLost, Lease, Log};
use quorate_raft::{ProposeError, Raft};
use quorate_rules::{Command, Position, Refusal, Response};
use quorate_telling::ClusterState;

/// Neither consensus nor the leader knows the other, so the node connects them.
pub(super) struct RaftLog(pub(super) Raft);

impl Log for RaftLog {
    fn with_state<R>(&self, read: impl FnOnce(&ClusterState) -> R) -> R {
        self.0.with_machine(read)
    }

    fn applied(&self) -> watch::Receiver<Position> {
        self.0.applied()
    }

    async fn propose(
        &self,
        term: u64,
        command: Command,
    ) -> Result<(Position, Response), LeadershipLost> {
        match self.0.propose(term, command).await {
            Ok(committed) => Ok(committed),
            // Nothing was proposed, and the leader goes on.
            Err(ProposeError::TooLong { length, max: limit }) => Ok((
                *self.applied().borrow(),
                Response::Refused(Refusal::TooLong { length, limit }),
            )),
            Err(ProposeError::NotLeader { .. }) => Err(LeadershipLost),
            Err(why) => {
                tracing::warn!("a proposal was not confirmed: {why}");
                Err(LeadershipLost)
            }
        }
    }

    async fn confirm(&self) -> Result<Lease, LeadershipLost> {
        let confirmed = self.0.confirm().await.map_err(|_| LeadershipLost)?;
        Ok(Lease {
            term: confirmed.term,
            until: confirmed.lease_until,
        })
    }
}
