//! Raft as the log that a leader works with.

use tokio::sync::watch;

use crate::core::{Command, Position, Refusal, Response, State};
use crate::leader::{LeadershipLost, Lease, Log};
use crate::raft::{ProposeError, Raft};

impl Log for Raft {
    fn with_state<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        Self::with_state(self, read)
    }

    fn applied(&self) -> watch::Receiver<Position> {
        Self::applied(self)
    }

    async fn propose(
        &self,
        term: u64,
        command: Command,
    ) -> Result<(Position, Response), LeadershipLost> {
        match Self::propose(self, term, command).await {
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
        let confirmed = Self::confirm(self).await.map_err(|_| LeadershipLost)?;
        Ok(Lease {
            term: confirmed.term,
            until: confirmed.lease_until,
        })
    }
}
