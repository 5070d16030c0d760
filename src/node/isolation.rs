//! A node without a leader alerts people itself, because nothing can be logged then.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Node;
use quorate_api::cluster::Membership;
use quorate_api::findings;
use quorate_base::runtime::WallClock;
use quorate_notify::{Channel, Message};
use quorate_rules::{Brief, NodeId, Priority, Site, millis};
use quorate_telling::FindingKind;

const INTERVAL: Duration = Duration::from_secs(2);
/// How long a node may be without a leader before its log says so. An election takes less.
const LONG_ELECTION: Duration = Duration::from_secs(4);
/// How long it may be without one before it alerts people.
const WITHOUT_LEADER: Duration = Duration::from_mins(1);

impl Node {
    /// Runs until dropped. Retries a channel that fails.
    pub(super) async fn report_isolation(self: Arc<Self>, site: Site, channels: Arc<Vec<Channel>>) {
        let (mut since, mut has_warned) = (None, false);
        // The term in which each channel got the beginning.
        let mut reported: BTreeMap<&str, u64> = BTreeMap::new();
        let pagers = channels
            .iter()
            .filter(|it| it.is_pager() && self.was_long_without_leader());
        let mut in_doubt: BTreeSet<_> = pagers.map(|it| it.name.as_str()).collect();
        loop {
            sleep(INTERVAL).await;
            let is_alone = !self.is_retired()
                && (self.raft.live_leader().is_none() || !self.raft.has_storing_majority())
                && !self.raft.status().members.is_empty();
            since = is_alone.then(|| since.unwrap_or_else(Instant::now));
            let alone_for = since.map_or(Duration::ZERO, |since| since.elapsed());
            match (has_warned, alone_for >= LONG_ELECTION) {
                (false, true) => warn!(
                    "this node has no leader, so nothing can switch: see `quoratectl member list`"
                ),
                (true, false) if !self.is_retired() => info!("this node has a leader again"),
                _ => {}
            }
            has_warned = alone_for >= LONG_ELECTION;

            for channel in channels.iter().filter(|channel| !channel.is_heartbeat()) {
                let name = channel.name.as_str();
                let (term, mut message) = match reported.get(name) {
                    None if alone_for > WITHOUT_LEADER => {
                        let term = self.raft.status().term;
                        (term, self.isolation_message(&site, term, false))
                    }
                    Some(term) if !is_alone => (*term, self.isolation_message(&site, *term, true)),
                    None if self.raft.live_leader().is_some() && in_doubt.contains(name) => {
                        (0, self.end_of_isolation())
                    }
                    _ => continue,
                };
                // With one key for all nodes and terms, another node can end the alert.
                if channel.is_pager() {
                    message.subject = self.end_of_isolation().subject;
                }
                if self.send(channel, message).await.is_ok() {
                    in_doubt.remove(name);
                    if is_alone {
                        reported.insert(name, term);
                    } else {
                        reported.remove(name);
                    }
                }
            }
        }
    }

    /// Whether this node may have sent the alert before it was started again.
    fn was_long_without_leader(&self) -> bool {
        let last_entry = self.raft.with_state(|state| state.moment().wall);
        last_entry > 0
            && millis(WallClock::default().now()).saturating_sub(last_entry)
                > millis(WITHOUT_LEADER)
    }

    fn end_of_isolation(&self) -> Message {
        Message::end_of_alert(self.raft.cluster(), FindingKind::NO_LEADER.word())
    }

    fn isolation_message(&self, site: &Site, term: u64, is_over: bool) -> Message {
        let id = self.raft.id();
        let subject = format!("{}-no-leader-{term}", self.raft.cluster());
        let what = match (is_over, self.is_retired()) {
            (false, _) if !self.raft.has_storing_majority() || !self.raft.can_store(id) => {
                &format!(
                    "has had no quorum for a minute: {}",
                    findings::what_is_missing(&self.membership())
                )
            }
            (false, _) => {
                "has had no leader for a minute, so no region can be switched: see `quoratectl member list`"
            }
            (true, false) => "has a leader again",
            (true, true) => "is no member of the cluster any more",
        };
        let users = if is_over {
            ""
        } else {
            "users may not be moved in an outage; "
        };
        Message {
            key: format!("{subject}-{id}-{}", !is_over),
            subject,
            is_over,
            // Without a leader no service is protected, so this uses the same topic.
            topic: "not-protected",
            finding: Some(FindingKind::NO_LEADER.word().to_owned()),
            text: format!("{users}node {id} ({site}) {what}"),
            brief: Some(isolation_brief(id, site, is_over.then_some(what))),
            at_ms: millis(WallClock::default().now()),
            ..Message::default()
        }
    }
}

/// The node cannot tell whether it is cut off, or the others are gone.
fn isolation_brief(id: NodeId, site: &Site, end: Option<&str>) -> Brief {
    if let Some(end) = end {
        let title = format!("Node {id} ({site}) {end}");
        return Brief::new(title, ["Nothing to do.".to_owned()], Priority::Good);
    }
    let lines = [
        "DNS stays as it is. This node cannot tell what users get.",
        "Unless the other nodes go on without it, nothing can fail over.",
        "Act now: check the nodes, and the network between them.",
    ];
    let title = format!("Node {id} ({site}) has had no leader for a minute");
    Brief::new(title, lines.map(str::to_owned), Priority::Act)
}
