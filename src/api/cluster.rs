//! What the API needs from the cluster, as one trait for each concern. `node` implements them, and so do tests.

use std::time::Duration;
use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::{mpsc, watch};

use crate::forwarding::Forwarders;
use crate::lease_holders::LeaseHolders;
use crate::reads::{compute, survey};
use crate::standing::Standing;
use quorate_base::tls::Identity;
use quorate_inspect::{InspectionRequest, NodeAnswer};
use quorate_leader::{
    FenceOutcome, ProviderTest, ProviderTestError, ProviderTestReport, TestProgress,
};
use quorate_proto::errors::Violation;
use quorate_proto::raft::EndpointChecks;
use quorate_proto::v1::{self, ReadInfo};
use quorate_providers::inspect;
use quorate_rules::{
    Action, Actor, EndpointId, Holder, LogTime, MembershipChange, NodeId, Position, ProviderName,
    Record, Response, RrSet, Service, ServiceName,
};
use quorate_setup_checks::Checker;
use quorate_stored::recording::Recorder;
use quorate_telling::ClusterState;

/// Why the cluster did not do what it was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    #[error(
        "this node is in no cluster yet: to add it to one, run `quoratectl member add ID=SITE@HOST:PORT` at that cluster's nodes; for a new cluster, \
         run `quoratectl member init ID=SITE@HOST:PORT`"
    )]
    NotInitialised,
    #[error("the cluster is initialised already")]
    AlreadyInitialised,
    /// Nothing was changed; another node may know more, or the same one later.
    #[error("{why}")]
    Unavailable {
        /// Such as: no leader is known, the leader does not answer, no quorum confirms it.
        why: String,
        /// Who leads as far as this node knows, and where.
        leader: Option<(NodeId, String)>,
    },
    #[error("the leader changed, or no quorum answered in time: the outcome is unknown")]
    OutcomeUnknown,
    /// A membership change that the state forbids, or a test that a provider cannot have. Nothing was changed.
    #[error("{description}")]
    Forbidden {
        /// `UPPER_SNAKE_CASE`, for programs.
        reason: &'static str,
        description: String,
    },
    #[error("there is no member {0}")]
    NoMember(NodeId),
    #[error("{} in the request", if .0.len() == 1 { "1 problem".into() } else { format!("{} problems", .0.len()) })]
    Invalid(Vec<Violation>),
    /// This node is broken, and the outcome is unknown.
    #[error("{0}")]
    Internal(String),
}

impl From<ProviderTestError> for ClusterError {
    fn from(error: ProviderTestError) -> Self {
        let description = error.to_string();
        let reason = match error {
            ProviderTestError::NoProvider(_) => "UNKNOWN_PROVIDER",
            ProviderTestError::Unsupported(_) => "UNSUPPORTED",
            ProviderTestError::LeadershipLost(_) => {
                return Self::Unavailable {
                    why: format!("{description}: nothing was written"),
                    leader: None,
                };
            }
        };
        Self::Forbidden {
            reason,
            description,
        }
    }
}

/// What to do about the cluster version of this release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VersionChange {
    Take,
    /// Only if its trial is over, and nobody holds it off.
    TakeIfDue,
    Hold {
        reason: String,
    },
}

/// How old the state may be that a read sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// Not older than the call.
    Linearizable,
    /// Whatever this node has applied.
    Stale,
}

/// The cluster, from one node. Every call ends within a bounded time, whatever the peers do.
///
/// The methods return boxes themselves. With `#[async_trait]`, the compiler would prove a whole node `Send` again for each shape of method.
pub trait Cluster:
    StateReader
    + Proposer
    + Membership
    + ProviderCatalog
    + Inspector
    + Diagnostics
    + Archive
    + PageHost
    + 'static
{
}

impl<T> Cluster for T where
    T: StateReader
        + Proposer
        + Membership
        + ProviderCatalog
        + Inspector
        + Diagnostics
        + Archive
        + PageHost
        + 'static
{
}

/// The applied state, and what it is worth.
pub trait StateReader: Send + Sync {
    /// Waits until this node's state is as new as `consistency` asks for: for [`Consistency::Linearizable`] until the
    /// leader's read index is applied (`ReadIndex`). A retired node always fails.
    fn catch_up(&self, consistency: Consistency) -> BoxFuture<'_, Result<(), ClusterError>>;

    /// The same for a caller that reads only where traffic and writes go. A quorum that cannot store knows no health any more, but it
    /// still proves that nothing has switched. So leases go on.
    fn catch_up_with_decisions(&self) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.catch_up(Consistency::Linearizable)
    }

    /// Whether this node can speak for the cluster. Do not call it from within [`Self::with_state`].
    fn standing(&self) -> Standing {
        Standing::Current
    }

    /// Waits until this node has looked at the service's fences, which may retire it. Returns `false` if that takes long.
    fn wait_for_fences<'a>(&'a self, _: &'a ServiceName) -> BoxFuture<'a, bool> {
        Box::pin(async move { true })
    }

    /// Calls `look` with the applied state. The state is locked meanwhile, so `look` copies what it needs and returns.
    fn with_state(&self, look: &mut dyn FnMut(&ClusterState, ReadInfo));

    /// The position of the last applied entry. It changes after the state does, and closes when the node stops.
    fn applied(&self) -> watch::Receiver<Position>;
}

/// Adds entries to the log. Only the leader can.
pub trait Proposer: Send + Sync {
    /// Commits an action, if this node leads, and waits until it is applied. Other nodes name the leader, because it must check the
    /// caller's certificate itself.
    ///
    /// # Errors
    /// [`ClusterError::NotInitialised`], [`ClusterError::Unavailable`] (not proposed), [`ClusterError::OutcomeUnknown`].
    /// A refusal by the state is not an error here but [`Response::Refused`].
    fn propose(&self, action: Action) -> BoxFuture<'_, Result<Response, ClusterError>>;

    /// Takes or holds off the cluster version. Only the leader can.
    fn change_version(
        &self,
        by: Actor,
        change: VersionChange,
    ) -> BoxFuture<'_, Result<Response, ClusterError>>;

    /// The log time that an entry would get now, if this node leads.
    fn time_as_leader(&self) -> Option<LogTime> {
        None
    }

    /// Fails and names the leader, if another node leads. While there is a leader, only it may ask other nodes for an inspection.
    fn redirect_to_leader(&self) -> Result<(), ClusterError> {
        Ok(())
    }
}

/// The nodes of the cluster.
pub trait Membership: Send + Sync {
    /// The members as this node sees them, without the hash of the state.
    fn membership(&self) -> v1::ListMembersResponse;

    /// Where the members answer gRPC.
    fn member_addresses(&self) -> Vec<String> {
        vec![]
    }

    /// Whether this node was a member and was removed.
    fn is_removed(&self, _: NodeId) -> bool {
        false
    }

    /// Changes the membership, and waits until that is done. Only the leader can, but any node forms a new cluster.
    fn change_members(&self, change: MembershipChange) -> BoxFuture<'_, Result<(), ClusterError>>;
}

/// What this node's configuration says about its DNS providers. No method calls a provider.
pub trait ProviderCatalog: Send + Sync {
    /// Whether this node's configuration has the provider.
    fn has_provider(&self, _: &ProviderName) -> bool {
        true
    }

    /// What the providers' limits of calls would take from the services, with this one.
    fn call_limit_warnings(&self, _: &Service) -> Vec<String> {
        vec![]
    }

    /// Whether the nodes can preview many services at this one's providers at a time.
    fn allows_batches(&self, _: &Service) -> bool {
        true
    }

    /// Whether the record's provider can give a part of the traffic other values.
    fn supports_weights(&self, _: &Record) -> bool {
        true
    }

    /// What the provider of the record makes of these values: some raise a TTL.
    fn published(&self, _: &Record, wanted: &RrSet) -> RrSet {
        wanted.clone()
    }

    /// Where the record's fence is, in words.
    fn fence_place(&self, record: &Record) -> String {
        record.fence_place()
    }

    /// Whether the record's provider can delete that.
    fn deletes_fence(&self, _: &Record) -> bool {
        true
    }

    /// How long the record's provider usually needs to publish.
    fn publication_time(&self, _: &Record) -> Option<Duration> {
        None
    }
}

/// Asks the other nodes and the DNS providers.
pub trait Inspector: Send + Sync {
    /// Asks every member to inspect something without changing it, and sends each answer to the channel. Ends within
    /// [`inspect::INSPECTION_TIMEOUT`](quorate_inspect::INSPECTION_TIMEOUT), or when the receiver is dropped.
    fn inspect(&self, _: InspectionRequest, _: mpsc::Sender<NodeAnswer>) -> BoxFuture<'_, ()> {
        Box::pin(async move {})
    }

    /// A provider of this node, which can only be read.
    fn provider(&self, _: &ProviderName) -> Option<inspect::Inspector> {
        None
    }

    /// Makes the checks of a set-up from this node.
    fn setup_checker(&self) -> Option<&Checker> {
        None
    }

    /// What a wildcard answers for a record that does not exist, in words, if these are other values than `wanted`.
    fn wildcard_answer<'a>(
        &'a self,
        _: &'a Record,
        _wanted: &'a RrSet,
    ) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move { None })
    }

    /// Deletes the fence of a record, if this node leads and the log allows that.
    fn delete_fence<'a>(
        &'a self,
        _: &'a ServiceName,
        _: &'a Record,
    ) -> BoxFuture<'a, Result<FenceOutcome, ClusterError>> {
        Box::pin(async move { Ok(FenceOutcome::Failed("this node has no provider".to_owned())) })
    }

    /// Tests a provider on a scratch name, if this node leads. The caller must not drop the future.
    fn test_provider<'a>(
        &'a self,
        _: Actor,
        test: &'a ProviderTest,
        _: &'a TestProgress,
    ) -> BoxFuture<'a, Result<ProviderTestReport, ClusterError>> {
        Box::pin(
            async move { Err(ProviderTestError::NoProvider(test.record.provider.clone()).into()) },
        )
    }
}

/// What nodes have observed and the log does not hold.
pub trait Diagnostics: Send + Sync {
    /// The last checks of every member that answers, by its id.
    fn recent_checks(&self) -> BoxFuture<'_, BTreeMap<NodeId, Vec<EndpointChecks>>> {
        Box::pin(async move { BTreeMap::new() })
    }

    /// Whether this node's own last check of each endpoint passed. It needs no quorum.
    fn own_checks(&self) -> BTreeMap<EndpointId, bool> {
        BTreeMap::new()
    }

    /// Who has asked this node for a lease.
    fn lease_holders(&self) -> Option<&LeaseHolders> {
        None
    }

    /// The web servers that ask this node where their visitors belong.
    fn forwarders(&self) -> Option<&Forwarders> {
        None
    }

    fn has_forwarders(&self) -> bool {
        self.forwarders().is_some_and(Forwarders::exist)
    }
}

/// Copies of the state and of its history.
pub trait Archive: Send + Sync {
    /// This node's recorder; `None` when it records nothing.
    fn history(&self) -> Option<Arc<Recorder>> {
        None
    }

    /// This node's state as a backup file.
    fn backup(&self) -> Bytes;

    /// The index of the last applied entry, and the hash of the state after it. This reads the whole state.
    fn state_hash(&self) -> (u64, String);
}

/// What the status page needs beside the state.
pub trait PageHost: Send + Sync {
    /// Where people open the pages of the members, each address once.
    fn page_urls(&self) -> Vec<String>;

    /// Whether this certificate, in DER, is valid now, and its CA is still the cluster's.
    fn trusts(&self, certificate: &[u8]) -> bool;

    /// Has the leader run a browser's errand, and returns its outcome.
    fn relay_to_leader(&self, _: Bytes) -> BoxFuture<'_, Result<Bytes, ClusterError>> {
        Box::pin(async move { Err(ClusterError::OutcomeUnknown) })
    }
}

impl dyn Cluster {
    /// Whether the certificates of this identity are revoked.
    pub fn is_revoked(&self, identity: &Identity) -> bool {
        let holder = match identity {
            Identity::Node { id, .. } => Holder::Node(*id),
            Identity::Person { name, .. } => Holder::Person(name.clone()),
        };
        let mut is_revoked = false;
        self.with_state(&mut |state, _| {
            is_revoked = state.revocations_of(&holder).next().is_some()
        });
        is_revoked
    }

    /// The id of this node.
    pub fn node_id(&self) -> NodeId {
        self.membership().answered_by
    }

    /// The leader, as far as this node knows.
    pub fn leader_id(&self) -> Option<NodeId> {
        self.membership().leader
    }

    /// The first record that a member cannot write, with the reason.
    pub fn first_write_error(&self, id: NodeId) -> Option<String> {
        let mut members = self.membership().members.into_iter();
        let member = members.find(|member| member.id == id)?;
        member.write_errors.into_iter().next()
    }

    /// A copy of the applied state. It shares the services with the original, so it is cheap.
    pub fn copy(&self) -> (ClusterState, ReadInfo) {
        let mut copy = None;
        self.with_state(&mut |state, read| copy = Some((state.clone(), read)));
        copy.expect("`with_state` calls its argument")
    }

    /// As `read`, for work that grows with the services. It runs aside, on a copy.
    pub async fn read_all<T: Send + 'static>(
        &self,
        consistency: Consistency,
        look: impl FnOnce(&ClusterState) -> T + Send + 'static,
    ) -> Result<(T, ReadInfo), ClusterError> {
        self.catch_up(consistency).await?;
        let (seen, mut read) = survey(|| self.copy(), |(state, read)| (look(&state), read)).await;
        if consistency != Consistency::Stale {
            read.age_ms = None;
        }
        Ok((seen, read))
    }

    /// Reads from the state, as new as asked for. No entry is applied meanwhile, so `look` must be short.
    pub async fn read<T>(
        &self,
        consistency: Consistency,
        look: impl FnOnce(&ClusterState) -> T,
    ) -> Result<(T, ReadInfo), ClusterError> {
        self.catch_up(consistency).await?;
        let mut look = Some(look);
        let mut seen = None;
        let mut see = |state: &ClusterState, mut info: ReadInfo| {
            if consistency != Consistency::Stale {
                info.age_ms = None;
            }
            if let Some(look) = look.take() {
                seen = Some((look(state), info));
            }
        };
        compute(|| self.with_state(&mut see)).await;
        seen.ok_or_else(|| ClusterError::Internal("the state was not shown".into()))
    }
}
