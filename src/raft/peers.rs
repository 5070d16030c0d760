//! The connections to the other nodes, and the calls that are not consensus.
//!
//! A connection is opened at its first use and kept until it breaks or a call gets no answer in time: after a fault of the
//! network, a new connection works at once, an old one perhaps seconds later. The other end must have the certificate of exactly
//! that node.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::{runtime::Handle, sync::watch, time::Instant};
use tonic::metadata::MetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{GrpcMethod, Request, Status};

use super::pace::LONGEST_WAIT;
use super::read_index::Acknowledgements;
use super::{
    ANSWER_TIMEOUT, election::LeaderContact, lease, peer_status::PeerStatuses, store::StoreKey,
    types::Member, wire,
};
use quorate_base::runtime;
use quorate_base::tls::{PeerTls, node_name};
use quorate_proto::raft as pb;
use quorate_proto::raft::peer_service_client::PeerServiceClient;
use quorate_rules::{NodeId, Position, Report};

/// The longest message between nodes, in bytes: more than a batch of entries plus one entry of the greatest length.
pub(crate) const MAX_MESSAGE: usize = 4 * 1024 * 1024;
/// The header with the key of the caller's store.
pub(super) const STORE_KEY: &str = "quorate-store-bin";
/// How often an idle connection is checked.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// The least time that a peer gets for an answer. It may have become slow a moment ago.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The leader's answer to a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportAnswer {
    /// Whether the next report must be full, because the state does not have the base of this one.
    pub needs_full: bool,
    /// The number of the last accepted report. The next one needs a higher number.
    pub last_seq: u64,
}

/// A client whose calls prove that they come from this node.
pub(crate) type PeerStub = PeerServiceClient<InterceptedService<Channel, StoreAuth>>;

/// Adds the key of this node's store to its calls. Anybody with a certificate may ask for the status, and most calls do that.
#[derive(Clone)]
pub(crate) struct StoreAuth(StoreKey);

impl Interceptor for StoreAuth {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let method = request.extensions().get::<GrpcMethod<'_>>();
        if method.is_some_and(|called| called.method() == "GetStatus") {
            return Ok(request);
        }
        let mut key = MetadataValue::from_bytes(&self.0.0);
        key.set_sensitive(true);
        request.metadata_mut().insert_bin(STORE_KEY, key);
        Ok(request)
    }
}

/// Calls to other nodes. Clones share the connections.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

struct Inner {
    /// Where consensus runs. Connections run there too, also if another runtime opens them.
    runtime: Handle,
    tls: watch::Receiver<PeerTls>,
    routes: BTreeMap<NodeId, String>,
    connections: Mutex<BTreeMap<NodeId, Connection>>,
    contact: LeaderContact,
    acknowledgements: Acknowledgements,
    statuses: PeerStatuses,
}

struct Connection {
    address: String,
    /// The certificate that this node shows.
    tls: PeerTls,
    opened: Instant,
    channel: Channel,
}

impl Peers {
    pub(super) fn new(
        tls: watch::Receiver<PeerTls>,
        routes: BTreeMap<NodeId, String>,
        statuses: PeerStatuses,
    ) -> Self {
        Self(Arc::new(Inner {
            runtime: Handle::current(),
            tls,
            routes,
            connections: Mutex::default(),
            contact: LeaderContact::default(),
            acknowledgements: Acknowledgements::default(),
            statuses,
        }))
    }

    pub(super) fn acknowledgements(&self) -> &Acknowledgements {
        &self.0.acknowledgements
    }

    pub(super) fn contact(&self) -> &LeaderContact {
        &self.0.contact
    }

    pub(super) fn statuses(&self) -> &PeerStatuses {
        &self.0.statuses
    }

    /// Fails if this node cannot work with the peer's release.
    pub(super) fn require_release(&self, peer: NodeId) -> Result<(), Status> {
        let advice = self.statuses().needs_upgrade(peer);
        advice.map_or(Ok(()), |advice| Err(Status::permission_denied(advice)))
    }

    /// Sends a report to the leader, which answers when it is committed.
    pub async fn report(
        &self,
        to: NodeId,
        member: &Member,
        report: &Report,
    ) -> Result<ReportAnswer, Status> {
        self.require_release(to)?;
        let mut client = self.client(to, member)?;
        let request = pb::ReportRequest {
            report: wire::to_cbor(report).into(),
        };
        let max_wait =
            || LONGEST_WAIT.min(ANSWER_TIMEOUT + self.statuses().pace_of_quorum().step());
        let call = client.report(Request::new(request));
        let answer = self.answer_within(to, max_wait, call).await?;
        Ok(ReportAnswer {
            needs_full: answer.needs_full,
            last_seq: answer.last_seq,
        })
    }

    /// Asks the leader for the read index, which this node must have applied before it answers a linearizable read.
    pub async fn read_index(
        &self,
        to: NodeId,
        member: &Member,
        deadline: Duration,
    ) -> Result<Position, Status> {
        self.require_release(to)?;
        let mut client = self.client(to, member)?;
        let answer = self
            .answer(
                to,
                deadline,
                client.read_index(Request::new(pb::ReadIndexRequest {})),
            )
            .await?;
        Ok(Position {
            term: answer.term,
            index: answer.index,
        })
    }

    /// Asks a node to run an inspection. Request and result are CBOR.
    pub async fn inspect(
        &self,
        to: NodeId,
        member: &Member,
        inspection: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, Status> {
        let mut client = self.client(to, member)?;
        let request = pb::InspectRequest { inspection };
        Ok(self
            .answer(to, deadline, client.inspect(Request::new(request)))
            .await?
            .inspected)
    }

    /// Asks a node for its last checks.
    pub async fn recent_checks(
        &self,
        to: NodeId,
        member: &Member,
    ) -> Result<Vec<pb::EndpointChecks>, Status> {
        let mut client = self.client(to, member)?;
        let call = client.get_recent_checks(Request::new(pb::GetRecentChecksRequest {}));
        Ok(self.answer(to, ANSWER_TIMEOUT, call).await?.endpoints)
    }

    /// Asks a node for its channels to people.
    pub async fn channels(&self, to: NodeId, member: &Member) -> Result<Vec<pb::Channel>, Status> {
        let mut client = self.client(to, member)?;
        let call = client.list_channels(Request::new(pb::ListChannelsRequest {}));
        Ok(self.answer(to, ANSWER_TIMEOUT, call).await?.channels)
    }

    /// Asks a node to send a channel its next notices. Returns the index of the last one that the channel is done with.
    pub async fn send_notices(
        &self,
        to: NodeId,
        member: &Member,
        request: pb::SendNoticesRequest,
        deadline: Duration,
    ) -> Result<u64, Status> {
        let mut client = self.client(to, member)?;
        let call = client.send_notices(Request::new(request));
        Ok(self.answer(to, deadline, call).await?.up_to)
    }

    /// Has the leader do what a browser has asked for.
    pub async fn relay_errand(
        &self,
        to: NodeId,
        member: &Member,
        errand: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, Status> {
        let mut client = self.client(to, member)?;
        let call = client.relay_errand(Request::new(pb::RelayErrandRequest { errand }));
        Ok(self.answer(to, deadline, call).await?.outcome)
    }

    /// A client on the connection to this node. A new one is opened after its address or this node's certificate has changed.
    pub(crate) fn client(&self, id: NodeId, member: &Member) -> Result<PeerStub, Status> {
        let address = self.address_of(id, member);
        let tls = self.0.tls.borrow().clone();
        let mut connections = self
            .0
            .connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let channel = match connections.get(&id) {
            Some(kept) if kept.address == *address && kept.tls.is_same(&tls) => {
                kept.channel.clone()
            }
            _ => {
                let endpoint = endpoint(id, address, &tls)?
                    .http2_keep_alive_interval(KEEPALIVE)
                    .keep_alive_timeout(ANSWER_TIMEOUT)
                    .keep_alive_while_idle(true);
                let channel = self.open(&endpoint);
                let (address, opened) = (address.clone(), Instant::now());
                connections.insert(
                    id,
                    Connection {
                        address,
                        tls,
                        opened,
                        channel: channel.clone(),
                    },
                );
                channel
            }
        };
        Ok(self.stub(channel))
    }

    /// A client on a connection that no other call shares. Nothing keeps it alive between calls.
    pub(super) fn separate_client(&self, id: NodeId, member: &Member) -> Result<PeerStub, Status> {
        let tls = self.0.tls.borrow().clone();
        let endpoint = endpoint(id, self.address_of(id, member), &tls)?;
        Ok(self.stub(self.open(&endpoint)))
    }

    fn address_of<'a>(&'a self, id: NodeId, member: &'a Member) -> &'a String {
        self.0.routes.get(&id).unwrap_or(&member.address)
    }

    fn stub(&self, channel: Channel) -> PeerStub {
        PeerServiceClient::with_interceptor(channel, StoreAuth(self.statuses().own_key()))
            .max_decoding_message_size(MAX_MESSAGE)
            .max_encoding_message_size(MAX_MESSAGE)
    }

    fn open(&self, endpoint: &Endpoint) -> Channel {
        let _there = self.0.runtime.enter();
        runtime::channel(endpoint)
    }

    /// Waits for a node's answer to a call. Fails with `DEADLINE_EXCEEDED` after `deadline`.
    pub(crate) async fn answer<T>(
        &self,
        from: NodeId,
        deadline: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Status> {
        self.answer_within(from, || deadline, call).await
    }

    /// The same for a call that may need the node's disk.
    pub(super) async fn await_answer<T>(
        &self,
        from: NodeId,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Status> {
        self.answer_within(from, || self.max_wait(from), call).await
    }

    /// How long an answer may take that needs the node's disk. It grows while that disk is busy with one sync.
    pub(super) fn max_wait(&self, with: NodeId) -> Duration {
        self.statuses().pace(with).step().max(MIN_TIMEOUT)
    }

    /// How long the answer to a heartbeat may take.
    pub(super) fn max_wait_for_heartbeat(&self, with: NodeId) -> Duration {
        lease(self.statuses().pace(with).round_trip).max(MIN_TIMEOUT)
    }

    /// `max_wait` is asked again whenever it has run out.
    pub(super) async fn answer_within<T>(
        &self,
        from: NodeId,
        max_wait: impl Fn() -> Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Status> {
        let (mut call, began) = (pin!(call), Instant::now());
        loop {
            let limit = max_wait();
            match tokio::time::timeout_at(began + limit, &mut call).await {
                Ok(answer) => return answer.map(tonic::Response::into_inner),
                Err(_) if max_wait() > limit => {}
                Err(_) => return Err(self.no_answer(from, limit)),
            }
        }
    }

    /// The next call opens a new connection, unless one was opened since the unanswered call.
    pub(super) fn no_answer(&self, from: NodeId, within: Duration) -> Status {
        self.statuses().links().suspect(from);
        let mut connections = self
            .0
            .connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if connections
            .get(&from)
            .is_some_and(|connection| connection.opened.elapsed() >= within)
        {
            connections.remove(&from);
        }
        Status::deadline_exceeded(format!("no answer within {} ms", within.as_millis()))
    }
}

fn endpoint(id: NodeId, address: &str, tls: &PeerTls) -> Result<Endpoint, Status> {
    let endpoint = Endpoint::from_shared(format!("https://{address}"))
        .and_then(|plain| plain.tls_config(tls.client(&node_name(id))))
        .map_err(|e| {
            Status::invalid_argument(format!("node {id} cannot be reached at `{address}`: {e}"))
        })?;
    Ok(endpoint.connect_timeout(ANSWER_TIMEOUT).tcp_nodelay(true))
}
