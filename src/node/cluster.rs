//! The cluster as the public API sees it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::future::{join_all, try_join_all};
use prost_types::Timestamp;
use tokio::sync::{mpsc, watch};

use super::Node;
use super::member_health::Health;
use quorate_api::cluster::{
    Archive, ClusterError, Consistency, Diagnostics, Inspector, Membership, Proposer,
    ProviderCatalog, StateReader, VersionChange,
};
use quorate_api::forwarding::Forwarders;
use quorate_api::lease_holders::LeaseHolders;
use quorate_api::standing::Standing;
use quorate_base::runtime::WallClock;
use quorate_inspect::allowance::is_unmetered;
use quorate_inspect::{InspectionRequest, NodeAnswer};
use quorate_leader::{FenceOutcome, ProviderTest, ProviderTestReport, TestProgress};
use quorate_proto::raft::EndpointChecks;
use quorate_proto::v1;
use quorate_proto::v1::ReadInfo;
use quorate_providers::budget::Plan;
use quorate_raft::{InitError, Member, MemberError, MemberStatus, PeerHandler};
use quorate_rules::{
    Action, Actor, AuditOutcome, EndpointId, LogTime, MembershipChange, NodeId, Position,
    ProviderName, Record, Response, RrSet, Sabotage, Service, ServiceName, ServiceState, Site,
    millis,
};
use quorate_setup_checks::Checker;
use quorate_stored::recording::Recorder;
use quorate_telling::ClusterState;

impl StateReader for Node {
    fn catch_up(&self, consistency: Consistency) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            if consistency == Consistency::Stale {
                return self.initialised().and_then(|()| self.refuse_if_retired());
            }
            self.catch_up_with_decisions().await?;
            self.require_storing_majority()
        })
    }

    fn catch_up_with_decisions(&self) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            self.initialised()?;
            self.refuse_if_retired()?;
            if Sabotage::StaleReads.active() {
                return Ok(());
            }
            self.confirm_state().await
        })
    }

    fn standing(&self) -> Standing {
        self.current_standing()
    }

    fn wait_for_fences<'a>(&'a self, service: &'a ServiceName) -> BoxFuture<'a, bool> {
        Box::pin(self.wait_for_fences_of(service))
    }

    fn with_state(&self, read: &mut dyn FnMut(&ClusterState, ReadInfo)) {
        let age_ms = self.age_of_state().map(millis);
        self.raft.with_machine(|state: &ClusterState| {
            let (
                Position {
                    index: applied_index,
                    term,
                },
                answered_by,
            ) = (state.position(), self.raft.id());
            read(
                state,
                ReadInfo {
                    applied_index,
                    term,
                    log_time_ms: state.log_time().0,
                    age_ms,
                    answered_by,
                },
            );
        });
    }

    fn applied(&self) -> watch::Receiver<Position> {
        self.raft.applied()
    }
}

impl Proposer for Node {
    fn propose(&self, action: Action) -> BoxFuture<'_, Result<Response, ClusterError>> {
        Box::pin(async move {
            self.initialised()?;
            // Superseded nodes may have a quorum of their own. A change there would be reported as done, and have no effect.
            if self.superseded_at().is_some() {
                self.refuse_if_retired()?;
            }
            self.commit(action).await
        })
    }

    fn change_version(
        &self,
        by: Actor,
        change: VersionChange,
    ) -> BoxFuture<'_, Result<Response, ClusterError>> {
        Box::pin(async move {
            self.initialised()?;
            self.refuse_if_retired()?;
            self.commit_version_change(by, change).await
        })
    }

    fn time_as_leader(&self) -> Option<LogTime> {
        Some(self.local_leader.borrow().as_ref()?.now())
    }

    fn redirect_to_leader(&self) -> Result<(), ClusterError> {
        match self.raft.live_leader() {
            Some((id, _)) if id != self.raft.id() => Err(self.no_leader()),
            _ => Ok(()),
        }
    }
}

impl Membership for Node {
    fn membership(&self) -> v1::ListMembersResponse {
        let status = self.raft.status();
        let newest = median_applied(&status.members);
        let write_errors = |id: NodeId| {
            self.raft.with_state(|state| {
                let check = state
                    .observations()
                    .get(&id)
                    .and_then(|observations| observations.self_check.as_ref());
                check
                    .into_iter()
                    .flat_map(|check| check.zones.values().flatten().cloned())
                    .collect()
            })
        };
        let certificate_expires = |id: NodeId| {
            let expires = self.raft.with_state(|state| {
                state
                    .observations()
                    .get(&id)?
                    .self_check
                    .as_ref()?
                    .certificate_expires
            })?;
            Some(Timestamp {
                seconds: i64::try_from(expires).ok()?,
                nanos: 0,
            })
        };
        let healths = self.health_of(&status.members, newest);
        let members = healths.into_iter().zip(status.members);
        let members = members.map(
            |(
                Health {
                    health,
                    problem,
                    warnings,
                },
                seen,
            )| v1::MemberStatus {
                warnings,
                health: health.into(),
                problem,
                write_errors: write_errors(seen.id),
                certificate_expires: certificate_expires(seen.id),
                id: seen.id,
                site: seen.member.site.to_string(),
                address: seen.member.address,
                role: if seen.voter {
                    v1::MemberRole::Voter
                } else {
                    v1::MemberRole::Learner
                }
                .into(),
                leader: Some(seen.id) == status.leader,
                applied_index: seen.applied,
                matched_index: seen.matched,
                release: seen.program.release,
                silent_ms: (seen.id != self.raft.id()).then(|| millis(seen.silent)),
            },
        );
        v1::ListMembersResponse {
            cluster: self.raft.cluster().to_string(),
            members: members.collect(),
            leader: status.leader,
            term: status.term,
            last_log_index: status.last_log.unwrap_or_default(),
            applied_index: status.applied.index,
            state_hash: String::new(),
            answered_by: self.raft.id(),
            version: self.version_status(),
            lease_holders: vec![],
        }
    }

    fn member_addresses(&self) -> Vec<String> {
        let members = self.raft.status().members.into_iter();
        members.map(|seen| seen.member.address).collect()
    }

    fn is_removed(&self, id: NodeId) -> bool {
        self.raft.is_removed(id)
    }

    fn change_members(&self, change: MembershipChange) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            if let MembershipChange::Init { members } = change {
                return self.init(members).await;
            }
            self.initialised()?;
            if let MembershipChange::Promote { id }
            | MembershipChange::Remove { id }
            | MembershipChange::Replace { old: id, .. }
            | MembershipChange::Transfer { to: id, .. } = change
                && self.raft.member(id).is_none()
            {
                return Err(ClusterError::NoMember(id));
            }
            self.raft
                .change(change)
                .await
                .map_err(|error| self.member_error(error))
        })
    }
}

impl ProviderCatalog for Node {
    fn has_provider(&self, name: &ProviderName) -> bool {
        self.inspect_context.providers.get(name).is_some()
    }

    fn fence_place(&self, record: &Record) -> String {
        let txt = record.fence_place();
        let Some(provider) = self.inspect_context.providers.get(&record.provider) else {
            return txt;
        };
        let place = provider.fence_place(record);
        // Only a person's own program or webhook knows where it keeps the fence of a DNS record.
        if place != txt && record.rtype.is_in_dns() && !provider.keeps_fence_in_record() {
            format!("{place} (in DNS: {txt})")
        } else {
            place
        }
    }

    fn deletes_fence(&self, record: &Record) -> bool {
        let provider = self.inspect_context.providers.get(&record.provider);
        provider.is_some_and(|provider| provider.deletes_fence(record))
    }

    fn call_limit_warnings(&self, new: &Service) -> Vec<String> {
        let plans = self.raft.with_state(|state| {
            let services = state.services().values().map(ServiceState::config);
            let others = services.filter(|other| other.name != new.name);
            self.inspect_context.providers.plans(others.chain([new]))
        });
        let is_used = |plan: &&Plan| {
            new.records
                .iter()
                .any(|record| plan.providers.contains(&record.provider))
        };
        plans
            .iter()
            .filter(is_used)
            .flat_map(Plan::warnings)
            .collect()
    }

    fn allows_batches(&self, service: &Service) -> bool {
        is_unmetered(&self.inspect_context.providers, &service.records)
    }

    fn supports_weights(&self, record: &Record) -> bool {
        self.inspect_context
            .providers
            .get(&record.provider)
            .is_some_and(|provider| provider.supports_weights(record))
    }

    fn published(&self, record: &Record, wanted: &RrSet) -> RrSet {
        let provider = self.inspect_context.providers.get(&record.provider);
        provider.map_or_else(|| wanted.clone(), |provider| provider.normalize(wanted))
    }

    fn publication_time(&self, record: &Record) -> Option<Duration> {
        let provider = self.inspect_context.providers.get(&record.provider)?;
        provider.publication_time(record)
    }
}

impl Inspector for Node {
    fn inspect(
        &self,
        inspection: InspectionRequest,
        to: mpsc::Sender<NodeAnswer>,
    ) -> BoxFuture<'_, ()> {
        Box::pin(self.inspect_everywhere(inspection, to))
    }

    fn provider(&self, name: &ProviderName) -> Option<quorate_providers::inspect::Inspector> {
        self.inspect_context.providers.get(name)
    }

    fn setup_checker(&self) -> Option<&Checker> {
        Some(&self.setup_checker)
    }

    fn wildcard_answer<'a>(
        &'a self,
        record: &'a Record,
        wanted: &'a RrSet,
    ) -> BoxFuture<'a, Option<String>> {
        Box::pin(self.inspect_context.wildcard_answer(record, wanted))
    }

    fn delete_fence<'a>(
        &'a self,
        service: &'a ServiceName,
        record: &'a Record,
    ) -> BoxFuture<'a, Result<FenceOutcome, ClusterError>> {
        Box::pin(async move {
            let leader = self.local_leader().await.ok_or_else(|| self.no_leader())?;
            let outcome = leader.delete_fence(service, record).await;
            outcome.map_err(|_| ClusterError::OutcomeUnknown)
        })
    }

    fn test_provider<'a>(
        &'a self,
        by: Actor,
        test: &'a ProviderTest,
        progress: &'a TestProgress,
    ) -> BoxFuture<'a, Result<ProviderTestReport, ClusterError>> {
        Box::pin(async move {
            self.initialised()?;
            let leader = self.local_leader().await.ok_or_else(|| self.no_leader())?;
            Ok(leader.test_provider(by, test, progress).await?)
        })
    }
}

impl Diagnostics for Node {
    fn recent_checks(&self) -> BoxFuture<'_, BTreeMap<NodeId, Vec<EndpointChecks>>> {
        Box::pin(async move {
            let ask = async |member: MemberStatus| {
                let checks = if member.id == self.raft.id() {
                    PeerHandler::recent_checks(self)
                } else {
                    self.raft
                        .peers()
                        .recent_checks(member.id, &member.member)
                        .await
                        .ok()?
                };
                Some((member.id, checks))
            };
            join_all(self.raft.status().members.into_iter().map(ask))
                .await
                .into_iter()
                .flatten()
                .collect()
        })
    }

    fn own_checks(&self) -> BTreeMap<EndpointId, bool> {
        let tracker = self.prober.tracker();
        tracker
            .recent_checks()
            .filter_map(|(id, checks)| Some((id, checks.back()?.passed)))
            .collect()
    }

    fn lease_holders(&self) -> Option<&LeaseHolders> {
        Some(&self.lease_holders)
    }

    fn forwarders(&self) -> Option<&Forwarders> {
        Some(&self.forwarders)
    }
}

impl Archive for Node {
    fn history(&self) -> Option<Arc<Recorder>> {
        self.history.clone()
    }

    fn backup(&self) -> Bytes {
        self.raft
            .backup(millis(WallClock::default().now()))
            .encode()
    }

    fn state_hash(&self) -> (u64, String) {
        let (position, hash) = self.raft.state_hash();
        (position.map_or(0, |position| position.index), hash)
    }
}

impl Node {
    /// When this node becomes leader, it logs how the membership changes ended that earlier leaders announced. What they did not
    /// commit in their own term is never committed.
    pub(super) async fn log_membership_outcomes(self: Arc<Self>) {
        let mut leaders = self.local_leader.clone();
        loop {
            let leader = leaders.borrow_and_update().clone();
            if let Some(leader) = leader {
                for (started, change) in self
                    .raft
                    .with_state(|state| state.audit().unfinished_changes(leader.term()))
                {
                    let outcome = if self.is_in_effect(&change) {
                        AuditOutcome::Done
                    } else {
                        AuditOutcome::Unknown(
                            "the leader changed meanwhile: see `quoratectl member list`".to_owned(),
                        )
                    };
                    if leader
                        .propose(Action::MembershipChangeEnded { started, outcome })
                        .await
                        .is_err()
                    {
                        break;
                    }
                }
            }
            if leaders.changed().await.is_err() {
                return;
            }
        }
    }

    /// Whether the members are as this change wanted them.
    fn is_in_effect(&self, change: &MembershipChange) -> bool {
        let members = self.raft.status().members;
        let is_member = |id: NodeId| members.iter().any(|member| member.id == id);
        let is_voter = |id: NodeId| members.iter().any(|member| member.id == id && member.voter);
        match change {
            MembershipChange::Init { .. } => true,
            MembershipChange::Add { id, .. } => is_member(*id),
            MembershipChange::Promote { id } => is_voter(*id),
            MembershipChange::Remove { id } => !is_member(*id),
            MembershipChange::Replace { old, id, .. } => is_voter(*id) && !is_member(*old),
            MembershipChange::Transfer { to, .. } => *to == self.raft.id(),
        }
    }

    /// Forms a cluster with this node among its members. All of them must answer: a wrong address could not be corrected later.
    async fn init(&self, members: Vec<(NodeId, Site, String)>) -> Result<(), ClusterError> {
        let members: BTreeMap<_, _> = members
            .into_iter()
            .map(|(id, site, address)| (id, Member { site, address }))
            .collect();
        if self.initialised().is_err() {
            let others = members.iter().filter(|(id, _)| **id != self.raft.id());
            let greetings = others.map(|(id, member)| self.raft.greet(*id, member));
            try_join_all(greetings)
                .await
                .map_err(|why| self.member_error(why))?;
        }
        self.raft
            .init_cluster(members)
            .await
            .map_err(|why| match why {
                InitError::AlreadyInitialised => ClusterError::AlreadyInitialised,
                InitError::NotAMember(_) => ClusterError::Forbidden {
                    reason: "NOT_A_MEMBER",
                    description: why.to_string(),
                },
                InitError::Fatal(_) => ClusterError::Internal(why.to_string()),
            })
    }

    fn initialised(&self) -> Result<(), ClusterError> {
        let status = self.raft.status();
        if status.members.is_empty() {
            Err(ClusterError::NotInitialised)
        } else {
            Ok(())
        }
    }

    fn member_error(&self, why: MemberError) -> ClusterError {
        let description = why.to_string();
        match why {
            MemberError::NotLeader(not) => self.unavailable(description, not.leader),
            MemberError::Refused(_) => ClusterError::Forbidden {
                reason: "MEMBERSHIP",
                description,
            },
            MemberError::NotCaughtUp { .. } => ClusterError::Forbidden {
                reason: "NOT_CAUGHT_UP",
                description,
            },
            MemberError::Unknown(_) => ClusterError::OutcomeUnknown,
            MemberError::Fatal(_) => ClusterError::Internal(description),
        }
    }
}

/// The last entry that half of the voters have applied. A single member may claim anything.
fn median_applied(members: &[MemberStatus]) -> u64 {
    let mut applied: Vec<_> = members
        .iter()
        .filter(|member| member.voter)
        .filter_map(|member| member.applied)
        .collect();
    applied.sort_unstable();
    applied.get(applied.len() / 2).copied().unwrap_or_default()
}
