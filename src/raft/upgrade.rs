//! How a cluster of an earlier release becomes one of this release, one node after the other.
//!
//! ```text
//!  log:   … entries of the earlier format …  │ the first command of format 2 │ … entries of format 2 …
//!  nodes: apply them by the earlier rules    │ convert the state             │ apply them by today's rules
//! ```
//! Until that command, a node of this release follows the earlier release's leader: it votes, stores, probes and reports. It never
//! does a leader's work, because that needs today's rules. If it is elected, it hands over to a node of the earlier release. Once
//! none of those is left to lead, it commits the command. Raft then makes every node convert the same state at the same index.
//!
//! The earlier release refuses an entry of format 2. So that entry can only be committed by a majority of upgraded voters, and no
//! entry of the earlier format can ever follow it.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::{Raft, types::position};
use quorate_rules::{Action, Command, NodeId, State};
use quorate_stored::upgrade::FORMAT;

/// A leader that stops hands over first, and answers for a moment longer. It must not get the leadership back.
const STOPPING_TIME: Duration = Duration::from_millis(300);
/// How long a peer may take to say which release it runs.
const STATUS_DEADLINE: Duration = Duration::from_secs(1);
/// If this node is elected again so soon after it handed over, the earlier release cannot lead: it may be unable to write DNS.
const HANDOVER_TRIAL: Duration = Duration::from_mins(2);

/// What a leader of this release does while the log has an earlier format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Convert,
    HandOver(NodeId),
    Wait,
}

/// What such a leader knows of the voters.
#[derive(Debug, Default)]
struct Voters {
    /// One set, or two while the membership changes.
    sets: Vec<BTreeSet<NodeId>>,
    /// Those that answer and run this release, with this node.
    upgraded: BTreeSet<NodeId>,
    /// Those that answer and run an earlier release.
    earlier: BTreeSet<NodeId>,
    /// Those that have this leader's whole log.
    caught_up: BTreeSet<NodeId>,
}

impl Voters {
    fn next_step(&self, has_just_handed_over: bool) -> Step {
        let has_majority =
            |set: &BTreeSet<NodeId>| set.intersection(&self.upgraded).count() * 2 > set.len();
        let can_convert = self.sets.iter().all(has_majority);
        // A conversion leaves the other voters out until they are upgraded. So it waits while one of them can lead.
        let successor = self.earlier.intersection(&self.caught_up).next();
        match successor {
            Some(successor) if !can_convert || !has_just_handed_over => Step::HandOver(*successor),
            _ if can_convert => Step::Convert,
            // Nodes of format 1a answer no question about their status.
            _ => self
                .caught_up
                .difference(&self.upgraded)
                .next()
                .map_or(Step::Wait, |id| Step::HandOver(*id)),
        }
    }
}

/// The part that one node has in an upgrade.
#[derive(Debug, Default)]
pub struct Upgrade {
    handed_over_at: Option<Instant>,
}

impl Upgrade {
    /// Takes one step as the leader of `term`, whose state is provisional. `wall` is the time in ms since 1970.
    pub async fn lead(&mut self, raft: &Raft, term: u64, wall: u64) {
        sleep(STOPPING_TIME).await;
        // After a confirmation, all that earlier terms committed is applied. That may include the conversion.
        if raft.confirm().await.is_err() || !raft.with_state(State::is_provisional) {
            return;
        }
        let voters = raft.ask_voters().await;
        let has_just_handed_over = self
            .handed_over_at
            .is_some_and(|at| at.elapsed() < HANDOVER_TRIAL);
        match voters.next_step(has_just_handed_over) {
            Step::Wait => {}
            Step::HandOver(to) => {
                info!(
                    "the upgrade is not complete: this node hands over to node {to}, which runs the earlier release"
                );
                self.handed_over_at = Some(Instant::now());
                if let Err(why) = raft.transfer_leader(to).await {
                    warn!("the handover to node {to} failed: {why}");
                }
            }
            Step::Convert => {
                let at = raft.with_state(State::log_time);
                if let Err(why) = raft
                    .append(
                        term,
                        Command {
                            at,
                            wall,
                            action: Action::Tick,
                        },
                    )
                    .await
                {
                    warn!("the conversion to format {FORMAT} is not committed yet: {why}");
                }
            }
        }
    }
}

impl Raft {
    async fn ask_voters(&self) -> Voters {
        let answered = self.ask_peers(STATUS_DEADLINE).await;
        let metrics = self.0.openraft.metrics().borrow_watched().clone();
        let mut voters = Voters {
            sets: metrics.membership_config.get_joint_config().clone(),
            ..Voters::default()
        };
        for id in metrics.membership_config.voter_ids() {
            if self.peers().statuses().refusal(id).is_some() {
                continue;
            }
            if id == self.id() || answered.get(&id) == Some(&true) {
                if self.peers().statuses().program(id).is_earlier() {
                    voters.earlier.insert(id);
                } else {
                    voters.upgraded.insert(id);
                }
            }
            let matched = metrics
                .replication
                .as_ref()
                .and_then(|peers| *peers.get(&id)?);
            if matched.map(|id| position(id).index) == metrics.last_log_index {
                voters.caught_up.insert(id);
            }
        }
        voters
    }

    /// Writes a snapshot once the state is converted, so that no later release has to convert it again. Ends with consensus.
    pub(super) async fn store_conversion(self) {
        tokio::select! {
            _ = self.stopped() => {}
            () = self.0.state_machine.converted() => {
                // An error means that consensus has ended.
                let _ = self.0.openraft.trigger().snapshot().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(
        upgraded: &[NodeId],
        earlier: &[NodeId],
        caught_up: &[NodeId],
        has_just_handed_over: bool,
    ) -> Step {
        let set = |ids: &[NodeId]| ids.iter().copied().collect();
        let sets = vec![set(&[1, 2, 3])];
        Voters {
            sets,
            upgraded: set(upgraded),
            earlier: set(earlier),
            caught_up: set(caught_up),
        }
        .next_step(has_just_handed_over)
    }

    #[test]
    fn the_earlier_release_leads_as_long_as_it_can() {
        assert_eq!(step(&[1], &[2, 3], &[1, 3], false), Step::HandOver(3));
        assert_eq!(
            step(&[1], &[2, 3], &[1, 3], true),
            Step::HandOver(3),
            "a minority never converts"
        );
        assert_eq!(
            step(&[1], &[2], &[1, 2, 3], true),
            Step::HandOver(2),
            "node 3 does not answer"
        );
        assert_eq!(
            step(&[1], &[], &[1, 3], false),
            Step::HandOver(3),
            "format 1a"
        );
        assert_eq!(step(&[1], &[2, 3], &[1], false), Step::Wait);
        assert_eq!(step(&[1, 2], &[3], &[1, 2, 3], false), Step::HandOver(3));
    }

    #[test]
    fn a_majority_converts_when_no_other_node_can_lead() {
        assert_eq!(step(&[1, 2, 3], &[], &[1, 2, 3], false), Step::Convert);
        assert_eq!(
            step(&[1, 2], &[], &[1, 2, 3], false),
            Step::Convert,
            "node 3 has stopped"
        );
        assert_eq!(
            step(&[1, 2], &[3], &[1, 2, 3], true),
            Step::Convert,
            "node 3 gave the leadership back"
        );
        let sets = vec![[1, 2, 3].into(), [2, 3, 4].into()];
        let joint = Voters {
            sets,
            upgraded: [1, 2].into(),
            ..Voters::default()
        };
        assert_eq!(
            joint.next_step(false),
            Step::Wait,
            "each set of voters needs its majority"
        );
    }
}
