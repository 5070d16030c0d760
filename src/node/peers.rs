//! What this node does for its peers while it leads, and what it asks the leader for while it does not.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use tracing::{debug, warn};

use super::channels::ChannelId;
use super::{Node, RaftLog};
use quorate_api::cluster::{ClusterError, Membership};
use quorate_api::findings;
use quorate_leader::{Leader, LeadershipLost, ReportReply};
use quorate_probe::RecentCheck;
use quorate_proto::raft as pb;
use quorate_raft::{
    ANSWER_TIMEOUT, ConfirmedLeadership, Member, NotLeader, PeerHandler, Raft, ReportAnswer,
};
use quorate_rules::{Action, NodeId, Position, Report, Response, millis};

/// The pause before peers are asked for their status again.
const PEER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Node {
    /// The leader's work, if this node leads. A new leader has to be confirmed by a quorum first: this waits for it.
    pub(super) async fn local_leader(&self) -> Option<Arc<Leader<RaftLog>>> {
        let (mut leader, mut leadership) = (self.local_leader.clone(), self.raft.leadership());
        tokio::select! {
            biased;
            Ok(leader) = leader.wait_for(Option::is_some) => leader.clone(),
            _ = leadership.wait_for(|leadership| !leadership.is_leader) => None,
            () = sleep(ANSWER_TIMEOUT) => None,
        }
    }

    /// The leader, if it is another node.
    pub(super) fn other_leader(&self) -> Option<(NodeId, Member)> {
        self.raft
            .leadership()
            .borrow()
            .leader
            .clone()
            .filter(|(id, _)| *id != self.raft.id())
    }

    /// Why this node changes nothing. It names the leader, because a change is made where the person's certificate is checked.
    pub(super) fn no_leader(&self) -> ClusterError {
        let own_id = self.raft.id();
        let live = self.raft.live_leader().filter(|(id, _)| *id != own_id);
        let is_alive = live.is_some();
        let leader = live.or_else(|| self.raft.leadership().borrow().leader.clone());
        let why = match &leader {
            Some((id, _)) if is_alive => format!("node {id} leads, and only the leader does this"),
            _ if !self.raft.can_store(own_id) => findings::what_is_missing(&self.membership()),
            Some((id, _)) if *id == own_id => {
                "this node was elected last, but no quorum confirms it".to_owned()
            }
            Some((id, _)) => {
                format!("the last leader, node {id}, is silent, and no new one is elected yet")
            }
            None => {
                let missing = findings::what_is_missing(&self.membership());
                format!("no leader is known: {missing}")
            }
        };
        self.unavailable(why, leader)
    }

    pub(super) fn require_storing_majority(&self) -> Result<(), ClusterError> {
        if self.raft.has_storing_majority() {
            return Ok(());
        }
        Err(ClusterError::Unavailable {
            why: findings::what_is_missing(&self.membership()),
            leader: None,
        })
    }

    /// Nothing was changed. `leader` is who leads, if somebody knows it better than this node.
    pub(super) fn unavailable(
        &self,
        why: String,
        leader: Option<(NodeId, Member)>,
    ) -> ClusterError {
        let leader = leader.or_else(|| self.raft.leadership().borrow().leader.clone());
        ClusterError::Unavailable {
            why,
            leader: leader.map(|(id, member)| (id, member.address)),
        }
    }

    /// Sends a report to the leader.
    pub(super) async fn send_report(&self, report: Report) -> Result<ReportReply, String> {
        let received = Instant::now();
        if let Some(leader) = self.local_leader().await {
            return self
                .log_report(&leader, report, received)
                .await
                .map_err(|lost| lost.to_string());
        }
        let (id, member) = self
            .other_leader()
            .ok_or_else(|| self.no_leader().to_string())?;
        match self.raft.peers().report(id, &member, &report).await {
            Ok(answer) => Ok(ReportReply {
                needs_full: answer.needs_full.then_some(answer.last_seq),
            }),
            Err(status) => Err(describe(id, &member, &status)),
        }
    }

    /// Logs a report, with what this node knows of the reporting node's store.
    async fn log_report(
        &self,
        leader: &Leader<RaftLog>,
        mut report: Report,
        received: Instant,
    ) -> Result<ReportReply, LeadershipLost> {
        // The wait for a confirmed leader makes a report older, too.
        report.waited = millis(received.elapsed());
        report.store = self.raft.known_store(report.node);
        leader.report(report).await
    }

    /// Commits an action, if this node leads.
    pub(super) async fn commit(&self, action: Action) -> Result<Response, ClusterError> {
        let leader = self.local_leader().await.ok_or_else(|| self.no_leader())?;
        // Reports queue for the disks, and move the log time on. A watchdog's reports must queue among them, or it would seem silent.
        if !matches!(action, Action::WatchdogReport { .. }) {
            self.require_storing_majority()?;
        }
        leader.propose(action).await.map_err(|LeadershipLost| {
            warn!("this node lost its leadership: the outcome of a change is unknown");
            ClusterError::OutcomeUnknown
        })
    }

    /// Has a quorum confirm this leader, once it has raised the version. So no read, and no lease, comes from a state of old rules.
    async fn confirm_for_reads(&self) -> Result<ConfirmedLeadership, NotLeader> {
        if self.raft.needs_version() && self.local_leader().await.is_none() {
            return Err(NotLeader { leader: None });
        }
        self.raft.confirm().await
    }

    /// An index at or above that of everything committed before this call.
    pub(super) async fn read_index(&self) -> Result<u64, ClusterError> {
        if self.raft.leadership().borrow().is_leader {
            let confirmed = self.confirm_for_reads().await.map_err(|not_leader| {
                let leader = not_leader.leader.map(|(id, member)| (id, member.address));
                ClusterError::Unavailable {
                    why: "no quorum confirms this node's leadership".to_owned(),
                    leader,
                }
            })?;
            return Ok(confirmed.index);
        }
        let (id, member) = self.other_leader().ok_or_else(|| self.no_leader())?;
        match self
            .raft
            .peers()
            .read_index(id, &member, ANSWER_TIMEOUT)
            .await
        {
            Ok(position) => Ok(position.index),
            // A read changes nothing, however the call ended.
            Err(status) => {
                Err(self.unavailable(describe(id, &member, &status), Some((id, member))))
            }
        }
    }

    /// Serves once the peers have had their chance to say that this node was removed while it was off. Clients wait meanwhile.
    pub(super) async fn after_asking_peers(self: Arc<Self>, serving: impl Future<Output = ()>) {
        if self.raft.with_state(|state| state.voters().len() > 1) {
            let mut peers = self.reachable_peers.clone();
            let _ = timeout(ANSWER_TIMEOUT, peers.wait_for(|asked| !asked.is_empty())).await;
        }
        serving.await;
    }

    /// Asks every peer for its status, again and again. This is the node's own control: if fewer than half of the peers answer,
    /// the node may be cut off. `reached` says which peers did, can store and have a whole link: only those count for readiness.
    pub(super) async fn watch_peers(
        raft: Raft,
        control_works: watch::Sender<bool>,
        reached: watch::Sender<BTreeMap<NodeId, bool>>,
    ) {
        loop {
            let mut results = raft.ask_peers(ANSWER_TIMEOUT).await;
            let works =
                results.values().filter(|is_reached| **is_reached).count() * 2 >= results.len();
            if *control_works.borrow() != works {
                control_works.send_replace(works);
            }
            let broken = raft.broken_links();
            for (peer, is_reached) in &mut results {
                let ends = [(raft.id(), *peer), (*peer, raft.id())];
                let is_broken = broken
                    .iter()
                    .any(|link| ends.contains(&(link.from, link.to)));
                *is_reached &= raft.can_store(*peer) && !is_broken;
            }
            reached.send_replace(results);
            sleep(PEER_CHECK_INTERVAL).await;
        }
    }
}

impl PeerHandler for Node {
    fn report(&self, _: NodeId, report: Report) -> BoxFuture<'_, Result<ReportAnswer, Status>> {
        Box::pin(async move {
            let received = Instant::now();
            let leader = self.local_leader().await.ok_or_else(not_leading)?;
            let reply = self
                .log_report(&leader, report, received)
                .await
                .map_err(|LeadershipLost| not_leading())?;
            Ok(ReportAnswer {
                needs_full: reply.needs_full.is_some(),
                last_seq: reply.needs_full.unwrap_or_default(),
            })
        })
    }

    fn inspect(&self, from: NodeId, request: Bytes) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            // Without a leader every node may ask, because an operator wants to know why there is none.
            if let Some((leader, _)) = self
                .raft
                .live_leader()
                .filter(|(leader, _)| *leader != from)
            {
                let why = format!("node {from} may not ask for an inspection: node {leader} leads");
                return Err(Status::permission_denied(why));
            }
            debug!(from, "a peer requests an inspection");
            self.inspect_for_peer(request).await
        })
    }

    fn channels(&self) -> Vec<pb::Channel> {
        let channels = self.own_channels().iter().map(ChannelId::of);
        channels.map(ChannelId::into_proto).collect()
    }

    fn send_notices(
        &self,
        from: NodeId,
        request: pb::SendNoticesRequest,
    ) -> BoxFuture<'_, Result<u64, Status>> {
        Box::pin(async move {
            // A call of the dead man's switch says that the cluster has a leader.
            if self
                .raft
                .live_leader()
                .is_none_or(|(leader, _)| leader != from)
            {
                let why = format!("node {from} does not lead, so it may not have alerts sent");
                return Err(Status::permission_denied(why));
            }
            self.send_for_leader(request).await
        })
    }

    fn run_errand(&self, errand: Bytes) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            let node = self.this.upgrade().ok_or_else(not_leading)?;
            let outcome = quorate_api::page::run_relayed_errand(node, &errand).await;
            outcome.ok_or_else(|| Status::invalid_argument("this is no errand"))
        })
    }

    fn recent_checks(&self) -> Vec<pb::EndpointChecks> {
        let tracker = self.prober.tracker();
        let check = |check: &RecentCheck| pb::Check {
            passed: check.passed,
            took_ms: check.took_ms,
        };
        let endpoints = tracker.recent_checks();
        endpoints
            .map(|(id, checks)| pb::EndpointChecks {
                endpoint: id.0,
                checks: checks.iter().map(check).collect(),
            })
            .collect()
    }

    fn read_index(&self, _: NodeId) -> BoxFuture<'_, Result<Position, Status>> {
        Box::pin(async move {
            let confirmed = self.confirm_for_reads().await.map_err(|_| not_leading())?;
            Ok(Position {
                term: confirmed.term,
                index: confirmed.index,
            })
        })
    }
}

fn describe(id: NodeId, member: &Member, status: &Status) -> String {
    format!(
        "asking the leader, node {id} at {}: {}",
        member.address,
        status.message()
    )
}

fn not_leading() -> Status {
    Status::failed_precondition(LeadershipLost.to_string())
}
