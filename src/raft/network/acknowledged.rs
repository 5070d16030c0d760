//! What each peer has acknowledged to this leader, so that openraft never learns of a log that became shorter.
//!
//! A node that returns with an older copy of its store is refused as soon as it answers a status request. But entries may reach it
//! first. Its answer then contradicts an earlier one, which an assertion of openraft forbids.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::raft::AppendError;

use crate::types::LogId;
use crate::wire::AppendResult;
use quorate_rules::NodeId;

/// For each peer, the last term in which it acknowledged entries, and the highest index then. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Acknowledged(Arc<Mutex<BTreeMap<NodeId, (u64, u64)>>>);

/// The peer lacks an entry that it had acknowledged in the same term.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("its store lacks entry {0}, which it had acknowledged")]
pub(super) struct LostEntry(u64);

impl Acknowledged {
    /// Notes that the peer has all entries of the leader of `term` up to `last`.
    pub(super) fn note(&self, peer: NodeId, term: u64, last: Option<LogId>) {
        if let Some(last) = last {
            let mut peers = self.peers();
            let known = peers.entry(peer).or_default();
            *known = (term, last.index()).max(*known);
        }
    }

    /// Notes an answer to entries, or refuses it if it takes an earlier one back.
    pub(super) fn check(
        &self,
        peer: NodeId,
        term: u64,
        answer: AppendResult,
    ) -> Result<AppendResult, LostEntry> {
        match &answer {
            Ok(last) => self.note(peer, term, *last),
            Err(AppendError::Conflict {
                log_id: lacking, ..
            }) => {
                // What an earlier leader sent may have been replaced since.
                let was_acknowledged =
                    |(then, index): &(u64, u64)| *then == term && lacking.index() <= *index;
                if self.peers().get(&peer).is_some_and(was_acknowledged) {
                    return Err(LostEntry(lacking.index()));
                }
            }
            Err(AppendError::HigherVote(_)) => {}
        }
        Ok(answer)
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, (u64, u64)>> {
        // Nothing panics while it holds the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    #[test]
    fn a_peer_cannot_take_back_what_it_acknowledged_in_this_term() {
        let acknowledged = Acknowledged::default();
        let lacks = |peer, term, index| {
            acknowledged
                .check(
                    peer,
                    term,
                    Err(AppendError::Conflict {
                        log_id: log_id(3, index),
                        hint: None,
                    }),
                )
                .err()
        };
        assert_eq!(
            lacks(2, 3, 7),
            None,
            "a new leader searches for the end of its log"
        );
        assert!(acknowledged.check(2, 3, Ok(Some(log_id(3, 7)))).is_ok());
        assert!(
            acknowledged.check(2, 3, Ok(Some(log_id(3, 5)))).is_ok(),
            "a late answer"
        );

        assert_eq!(
            (lacks(2, 3, 7), lacks(2, 3, 6)),
            (Some(LostEntry(7)), Some(LostEntry(6)))
        );
        assert_eq!(lacks(2, 3, 8), None, "it never had this one");
        assert_eq!(
            (lacks(2, 4, 7), lacks(3, 3, 7)),
            (None, None),
            "another term, another peer"
        );
    }
}
