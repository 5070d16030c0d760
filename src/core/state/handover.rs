//! To which node a leader that cannot write hands over.

use std::{collections::BTreeMap, time::Duration};

use crate::model::names::NodeId;
use crate::sabotage::Sabotage;
use crate::state::State;
use crate::state::audit::{Actor, AuditEntry};

/// The least time between two handovers. Nodes that each lack something else would otherwise pass leadership around.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(30);

impl State {
    /// The node that should lead instead of `leader`, which cannot write to `zone`.
    ///
    /// A table counts as a zone here. `own` has the leader's zones, each with the error of its last check. The new leader must be able to write to `zone`, and to
    /// every zone that the old one can write to. So no service loses by a handover.
    pub fn handover_target(
        &self,
        leader: NodeId,
        own: &BTreeMap<String, Option<String>>,
        zone: &str,
    ) -> Option<NodeId> {
        let mut handovers = self
            .audit
            .entries
            .iter()
            .filter(|entry| entry.by == Actor::cluster());
        let is_recent = |entry: &AuditEntry| self.log_time < entry.at.at.after(HANDOVER_INTERVAL);
        if handovers.any(is_recent) || Sabotage::NoHandover.active() {
            return None;
        }
        let needed = || {
            own.iter()
                .filter(|(name, error)| *name == zone || error.is_none())
        };
        let mut able = vec![];
        for node in self.voters.keys().filter(|node| **node != leader) {
            let Some(observations) = self.current_observations(*node) else {
                continue;
            };
            let Some(check) = &observations.self_check else {
                continue;
            };
            if needed().all(|(name, _)| check.zones.get(name) == Some(&None)) {
                able.push((observations.received_at, *node));
            }
        }
        // Choose the node that reported last: it is the most likely to be alive.
        able.into_iter().max().map(|(_, node)| node)
    }
}
