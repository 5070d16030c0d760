//! Changes of the membership. Only the leader makes them, one at a time. A node id is never reused.

use std::{collections::BTreeSet, time::Duration};

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use tokio::sync::MutexGuard;
use tonic::Code;
use tracing::{info, warn};

use super::types::TypeConfig;
use super::{
    ANSWER_TIMEOUT, BATCH, Member, MemberError, MemberStatus, NotLeader, OUTCOME_TIMEOUT, Raft,
    known_leader,
};
use quorate_rules::{MembershipChange, NodeId, Sabotage};

/// How long a replacement waits for the new member to catch up.
const CATCH_UP: Duration = Duration::from_secs(45);
/// The pause between two attempts at the second half of a change.
const RETRY: Duration = Duration::from_secs(1);

impl Raft {
    /// Makes a change. Only the leader can.
    pub async fn change(&self, change: MembershipChange) -> Result<(), MemberError> {
        match change {
            MembershipChange::Init { .. } => Err(MemberError::Refused(
                "the cluster is formed already".to_owned(),
            )),
            MembershipChange::Add { id, site, address } => {
                self.add_learner(id, Member { site, address }).await
            }
            MembershipChange::Promote { id } => self.promote(id).await,
            MembershipChange::Remove { id } => self.remove(id).await,
            MembershipChange::Replace {
                old,
                id,
                site,
                address,
            } => {
                self.replace(old, id, Member { site, address }, CATCH_UP)
                    .await
            }
            MembershipChange::Transfer { to, .. } => self.transfer_leader(to).await,
        }
    }

    /// Adds a node that receives the log and does not vote. It must run.
    pub async fn add_learner(&self, id: NodeId, member: Member) -> Result<(), MemberError> {
        if self.member(id).is_some() || self.is_removed(id) {
            // The certificate of a removed node must not become valid again.
            let why = format!(
                "node {id} is or was a member, and ids are never used again: set up the node under a new id"
            );
            return Err(MemberError::Refused(why));
        }
        self.voters()?;
        self.greet(id, &member).await?;
        let _alone = self.begin_change().await?;
        self.outcome_of(Box::pin(self.0.openraft.add_learner(id, member, false)))
            .await
    }

    /// Makes a learner a voter. It must have nearly the whole log.
    pub async fn promote(&self, id: NodeId) -> Result<(), MemberError> {
        self.check_caught_up(id)?;
        self.change_voters(None, Some(id)).await
    }

    /// Removes a member for good.
    pub async fn remove(&self, id: NodeId) -> Result<(), MemberError> {
        let is_voter = self.voters()?.contains(&id);
        if self.member(id).is_none() {
            return Err(MemberError::Refused(format!("node {id} is not a member")));
        }
        if is_voter {
            return self.change_voters(Some(id), None).await;
        }
        let _alone = self.begin_change().await?;
        self.commit_change(ChangeMembers::RemoveNodes(BTreeSet::from([id])))
            .await
    }

    /// Replaces the voter `old` by the node `id` in one step, after the new node has caught up as a learner.
    ///
    /// If that takes longer than `timeout`, call it again.
    pub async fn replace(
        &self,
        old: NodeId,
        id: NodeId,
        member: Member,
        timeout: Duration,
    ) -> Result<(), MemberError> {
        let voters = self.voters()?;
        if !voters.contains(&old) {
            return Err(MemberError::Refused(format!("node {old} is not a voter")));
        }
        match self.member(id) {
            None => self.add_learner(id, member).await?,
            Some(known) if known == member && !voters.contains(&id) => {}
            Some(_) => {
                return Err(MemberError::Refused(format!(
                    "node {id} is already a voter, or has another site or address"
                )));
            }
        }
        let mut metrics = self.0.openraft.metrics();
        let progress = async {
            while self.check_caught_up(id).is_err() {
                if metrics.changed().await.is_err() {
                    break;
                }
            }
        };
        if tokio::time::timeout(timeout, progress).await.is_err() {
            self.check_caught_up(id)?;
        }
        self.change_voters(Some(old), Some(id)).await
    }

    async fn change_voters(
        &self,
        leaving: Option<NodeId>,
        joining: Option<NodeId>,
    ) -> Result<(), MemberError> {
        let _alone = self.begin_change().await?;
        let membership = self.membership();
        let mut voters = (membership.get_joint_config().last().cloned()).unwrap_or_default();
        voters.retain(|id| Some(*id) != leaving);
        voters.extend(joining);
        if !Sabotage::UncheckedMembers.active() {
            self.check_quorum(&voters).await?;
        }
        self.commit_change(ChangeMembers::ReplaceAllVoters(voters))
            .await
    }

    /// Transfers the leadership to the voter `to`, and waits until it leads.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), MemberError> {
        if !self.voters()?.contains(&to) {
            return Err(MemberError::Refused(format!("node {to} is not a voter")));
        }
        if let Some(advice) = self.peers().statuses().needs_upgrade(to) {
            return Err(MemberError::Refused(advice));
        }
        if to == self.id() {
            // openraft would step down, and another node would be elected.
            return Ok(());
        }
        if let Some(why) = self.absence(to).await {
            self.voters()?;
            return Err(MemberError::Refused(format!("{why}, so it cannot lead")));
        }
        let trigger = self.0.openraft.trigger();
        trigger
            .transfer_leader(to)
            .await
            .map_err(|e| MemberError::Fatal(e.to_string()))?;
        let mut leadership = self.leadership();
        let led = leadership.wait_for(|l| l.leader.as_ref().is_some_and(|(id, _)| *id == to));
        let max_wait = OUTCOME_TIMEOUT.max(self.peers().max_wait(to) * 2);
        match tokio::time::timeout(max_wait, led).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(MemberError::Fatal(
                "it ended during the transfer".to_owned(),
            )),
            Err(_) => Err(MemberError::Unknown(format!(
                "node {to} is not the leader yet"
            ))),
        }
    }

    /// The other voter that could lead and has applied most, if this node leads.
    pub fn best_successor(&self) -> Option<NodeId> {
        let status = self.status();
        let can_lead = |member: &&MemberStatus| {
            let takes_part = member.refused.is_none() && member.needs_upgrade.is_none();
            let works = member.silent < ANSWER_TIMEOUT && member.stall.is_none();
            member.id != self.id() && member.voter && takes_part && works
        };
        let successors = status.members.iter().filter(can_lead);
        let broken = self.broken_links();
        let rank = |member: &&MemberStatus| {
            let has_broken_link = broken
                .iter()
                .any(|link| [link.from, link.to].contains(&member.id));
            (
                !has_broken_link,
                member.clock_error.is_none(),
                member.applied,
            )
        };
        let best = successors.max_by_key(rank)?;
        self.leadership().borrow().is_leader.then_some(best.id)
    }

    /// Transfers the leadership, if this node has it. A node that stops does so first: the others need not notice its silence then.
    pub async fn hand_over(&self) {
        let Some(to) = self.best_successor() else {
            return;
        };
        match self.transfer_leader(to).await {
            Ok(()) => info!("this node stops: node {to} leads now"),
            Err(why) => warn!("this node stops without handing over to node {to}: {why}"),
        }
    }

    /// The voters. Fails if this node knows that it is not the leader.
    pub(super) fn voters(&self) -> Result<BTreeSet<NodeId>, MemberError> {
        let leadership = self.leadership().borrow().clone();
        if !leadership.is_leader {
            return Err(NotLeader {
                leader: leadership.leader,
            }
            .into());
        }
        Ok(self.membership().voter_ids().collect())
    }

    fn check_caught_up(&self, id: NodeId) -> Result<(), MemberError> {
        self.voters()?;
        if self.member(id).is_none() {
            return Err(MemberError::Refused(format!(
                "node {id} is not a member: add it as a learner first"
            )));
        }
        let metrics = self.0.openraft.metrics().borrow_watched().clone();
        let matched = metrics
            .replication
            .and_then(|peers| peers.get(&id).copied().flatten())
            .map(|at| at.index());
        // One more batch brings the rest.
        let last = metrics.last_log_index;
        match matched {
            Some(matched) if matched + BATCH >= last.unwrap_or(0) => Ok(()),
            matched => Err(MemberError::NotCaughtUp { id, matched, last }),
        }
    }

    /// Fails unless a new node answers. After a typing error in its address, the id would be used up.
    pub async fn greet(&self, id: NodeId, member: &Member) -> Result<(), MemberError> {
        let version = self.version_for_members();
        let Err(status) = self.peers().greet(id, member, &version).await else {
            return Ok(());
        };
        let (address, why) = (&member.address, status.message());
        Err(MemberError::Refused(
            if status.code() == Code::FailedPrecondition {
                format!("node {id} at {address} cannot be added: {why}")
            } else {
                format!(
                    "node {id} does not answer at {address} ({why}): start it there, or correct the address"
                )
            },
        ))
    }

    /// Waits for the end of other changes. The next begins when the result is dropped.
    async fn begin_change(&self) -> Result<MutexGuard<'_, ()>, MemberError> {
        let Ok(alone) = tokio::time::timeout(OUTCOME_TIMEOUT, self.0.member_change.lock()).await
        else {
            return Err(MemberError::Refused(
                "another change of the members is under way: try again when it has ended"
                    .to_owned(),
            ));
        };
        // A leader that has removed itself leads a moment longer, and openraft would let it append another membership.
        if self.is_removed(self.id()) || self.member(self.id()).is_none() {
            return Err(NotLeader { leader: None }.into());
        }
        if self.is_leaving() {
            // The first half of any other change would end its membership, and the second would meet the same trouble.
            self.second_half().await?;
            return Err(NotLeader { leader: None }.into());
        }
        Ok(alone)
    }

    /// Until consensus stops: completes each change whose caller has given up, or whose leader was lost, after its first half.
    ///
    /// Old and new voters both need a majority then, so the cluster would bear fewer losses than its members suggest.
    pub(super) async fn complete_changes(self) {
        let mut metrics = self.0.openraft.server_metrics();
        loop {
            while self.leads_halfway() {
                let alone = self.0.member_change.lock().await;
                if self.leads_halfway()
                    && let Err(MemberError::Fatal(_)) = self.second_half().await
                {
                    return;
                }
                drop(alone);
                if self.leads_halfway() {
                    tokio::time::sleep(RETRY).await;
                }
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    fn leads_halfway(&self) -> bool {
        let metrics = self.0.openraft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.state.is_leader() && metrics.membership_config.get_joint_config().len() > 1
    }

    async fn second_half(&self) -> Result<(), MemberError> {
        self.commit_change(ChangeMembers::AddVoterIds(BTreeSet::new()))
            .await
    }

    async fn commit_change(
        &self,
        change: ChangeMembers<NodeId, Member>,
    ) -> Result<(), MemberError> {
        self.outcome_of(Box::pin(self.0.openraft.change_membership(change, false)))
            .await
    }

    /// Whether a change that removes this node has stopped halfway, with the old and the new voters both in force.
    fn is_leaving(&self) -> bool {
        let membership = self.membership();
        matches!(&membership.get_joint_config()[..], [_, .., new] if !new.contains(&self.id()))
    }

    async fn outcome_of<T>(
        &self,
        change: impl Future<Output = Result<T, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>>,
    ) -> Result<(), MemberError> {
        match self.while_heard(change).await {
            Some(Ok(_)) => Ok(()),
            Some(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to)))) => {
                let leader = known_leader(to);
                Err(NotLeader { leader }.into())
            }
            Some(Err(RaftError::APIError(e @ ClientWriteError::LogEntryDiscarded(_)))) => {
                Err(MemberError::Unknown(e.to_string()))
            }
            Some(Err(RaftError::APIError(e))) => Err(MemberError::Refused(e.to_string())),
            Some(Err(RaftError::Fatal(e))) => Err(MemberError::Fatal(e.to_string())),
            None => Err(MemberError::Unknown(
                "no quorum answered in time".to_owned(),
            )),
        }
    }
}
