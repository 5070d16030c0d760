//! The server side of the peer protocol. It checks the caller and the message, and calls openraft or the [`PeerHandler`].
//!
//! The caller must have a certificate of a node of this cluster, and may speak only for itself: votes and reports must name
//! it. It cannot hand on the request of a person: only the leader makes changes, and it checks the person's certificate itself.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, TransferLeaderError, VoteResponse};
use prost::Message;
use tokio::{sync::oneshot, time::Instant};
use tonic::{Request, Response, Status, Streaming};

use super::guard::contradict;
use super::peers::{MAX_MESSAGE, ReportAnswer};
use super::types::{LogId, TypeConfig, Vote};
use super::wire::{self, WireError};
use super::{Raft, lease, snapshot, state_machine};
use quorate_base::runtime::run_blocking;
use quorate_base::tls::{Identity, caller_identity};
use quorate_proto::raft as pb;
use quorate_proto::raft::peer_service_server::{PeerService, PeerServiceServer};
use quorate_proto::{Messages, Reply};
use quorate_rules::{NodeId, Position, Report, millis};

/// How long the next part of a snapshot may take.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);

/// A longer message is decoded on another thread than that of the heartbeats.
const QUICK_BYTES: usize = 16 * 1024;

/// How far the number of a report may be above that of the last one: more reports than a node sends in its life.
const REPORT_STEP: u64 = 1 << 32;

/// Handles the calls of peers that are not consensus. The caller's certificate and membership are checked already.
pub trait PeerHandler: Send + Sync + 'static {
    /// Handles a report of the node `from`, about itself.
    fn report(&self, from: NodeId, report: Report) -> BoxFuture<'_, Result<ReportAnswer, Status>>;
    /// Returns the read index, confirmed by a quorum.
    fn read_index(&self, from: NodeId) -> BoxFuture<'_, Result<Position, Status>>;
    /// Runs an inspection, which changes nothing. Request and result are CBOR.
    fn inspect(&self, _: NodeId, _: Bytes) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            Err(Status::unimplemented(
                "this node does not support inspections",
            ))
        })
    }
    /// Returns this node's last checks.
    fn recent_checks(&self) -> Vec<pb::EndpointChecks> {
        vec![]
    }
    /// Returns this node's channels to people.
    fn channels(&self) -> Vec<pb::Channel> {
        vec![]
    }
    /// Sends a channel its next notices. Returns the index of the last one that the channel is done with.
    fn send_notices(
        &self,
        _: NodeId,
        _: pb::SendNoticesRequest,
    ) -> BoxFuture<'_, Result<u64, Status>> {
        Box::pin(async move { Err(Status::unimplemented("this node has no channels")) })
    }
    /// Does what a browser has asked another node's page for.
    fn run_errand(&self, _: Bytes) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move { Err(Status::unimplemented("this node has no page")) })
    }
}

/// The gRPC service.
pub(crate) struct PeerServer {
    raft: Raft,
    handler: Arc<dyn PeerHandler>,
}

impl PeerServer {
    pub(crate) fn service(raft: Raft, handler: Arc<dyn PeerHandler>) -> PeerServiceServer<Self> {
        PeerServiceServer::new(Self { raft, handler })
            .max_decoding_message_size(MAX_MESSAGE)
            .max_encoding_message_size(MAX_MESSAGE)
    }

    /// The calling node, which proved to have its certificate and its store. Its vote and membership are checked later.
    fn caller<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let id = self.certified(request)?;
        self.raft
            .peers()
            .statuses()
            .check_store_auth(id, request.metadata())?;
        Ok(id)
    }

    /// The node that the caller's certificate names.
    fn certified<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        match caller_identity(request)? {
            Identity::Node { cluster, id } if cluster == *self.raft.cluster() => Ok(id),
            other => Err(Status::permission_denied(format!(
                "{other} is not a node of this cluster"
            ))),
        }
    }

    fn vote_response(&self, caller: NodeId, answer: &VoteResponse<TypeConfig>) -> pb::VoteResponse {
        let stores = Some(self.raft.peers().statuses().marks_for(caller));
        pb::VoteResponse {
            stores,
            ..wire::vote_response_to_proto(answer)
        }
    }

    /// The answer to a candidate while this node hears its leader.
    fn refusal(&self) -> VoteResponse<TypeConfig> {
        let openraft = self.raft.openraft();
        let vote = openraft.server_metrics().borrow_watched().vote;
        let last_log = openraft.data_metrics().borrow_watched().last_log;
        VoteResponse::new(vote, last_log, false)
    }

    /// The calling node, which must be a member. Only for calls to the leader, whose membership is current.
    fn member<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let id = self.caller(request)?;
        self.raft.check_peer(id)?;
        if self.raft.member(id).is_some() {
            Ok(id)
        } else {
            Err(Status::permission_denied(format!(
                "node {id} is not a member of this cluster"
            )))
        }
    }
}

fn invalid(error: impl Into<WireError>) -> Status {
    Status::invalid_argument(error.into().to_string())
}

async fn decode_entries(
    message: pb::AppendEntriesRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, WireError> {
    if message.encoded_len() <= QUICK_BYTES {
        return wire::append_request_from_proto(message);
    }
    run_blocking(move || wire::append_request_from_proto(message)).await
}

/// The requests of one stream. openraft accepts only valid ones, so the first invalid one ends them.
struct Appends {
    raft: Raft,
    caller: NodeId,
    messages: Streaming<pb::AppendEntriesRequest>,
    /// What the next request is promised.
    promise: Duration,
    committed: Option<LogId>,
    refused: oneshot::Sender<Status>,
}

impl Appends {
    async fn next(mut self) -> Option<(AppendEntriesRequest<TypeConfig>, Self)> {
        match self.receive().await {
            Ok(request) => Some((request?, self)),
            Err(status) => {
                let _ = self.refused.send(status);
                None
            }
        }
    }

    async fn receive(&mut self) -> Result<Option<AppendEntriesRequest<TypeConfig>>, Status> {
        let Some(message) = self.messages.message().await? else {
            return Ok(None);
        };
        let request = decode_entries(message).await.map_err(invalid)?;
        // A stream may last for days, so only its first request gets the measured time. On a slow link, each heartbeat has its own stream.
        let promise = std::mem::replace(&mut self.promise, lease(self.raft.0.round_trip));
        self.raft
            .check_leader(self.caller, &request.vote, promise)?;
        self.raft.check_entries(&request, &mut self.committed)?;
        Ok(Some(request))
    }
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("this node's consensus stopped: {error}"))
}

#[async_trait]
impl PeerService for PeerServer {
    type StreamAppendStream = Messages<pb::AppendEntriesResponse>;

    async fn stream_append(
        &self,
        request: Request<Streaming<pb::AppendEntriesRequest>>,
    ) -> Reply<Self::StreamAppendStream> {
        let caller = self.caller(&request)?;
        let promise = lease(self.raft.peers().statuses().pace(caller).round_trip);
        let (refused, refusal) = oneshot::channel();
        let appends = Appends {
            raft: self.raft.clone(),
            caller,
            messages: request.into_inner(),
            promise,
            committed: None,
            refused,
        };
        let requests = futures::stream::unfold(appends, Appends::next);
        let mut promise = Some(promise);
        let answers = self.raft.openraft().stream_append(requests);
        let answers = answers.map(move |answer| {
            Ok(pb::AppendEntriesResponse {
                promise_ms: promise.take().map_or(0, millis),
                ..wire::append_result_to_proto(&answer.map_err(stopped)?)
            })
        });
        let refusal = futures::stream::once(refusal).filter_map(|r| async move { r.ok().map(Err) });
        Ok(Response::new(Box::pin(answers.chain(refusal))))
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> Reply<pb::VoteResponse> {
        let caller = self.caller(&request)?;
        let mut rpc = wire::vote_request_from_proto(request.into_inner()).map_err(invalid)?;
        self.raft.check_vote(caller, &rpc.vote)?;
        if !self.raft.may_vote_for(caller).await {
            return Ok(Response::new(self.vote_response(caller, &self.refusal())));
        }
        // Only the successor that the leader named may get votes while that leader is alive.
        let contact = self.raft.contact();
        rpc.leadership_transfer_from = self.raft.named_by(&contact.last(), caller);
        if rpc.vote.leader_id.term > self.raft.leadership().borrow().term {
            contact.hear_candidate(rpc.vote.leader_id.term);
        }
        let answer = self.raft.openraft().vote(rpc).await.map_err(stopped)?;
        Ok(Response::new(self.vote_response(caller, &answer)))
    }

    async fn pre_vote(&self, request: Request<pb::VoteRequest>) -> Reply<pb::VoteResponse> {
        let caller = self.caller(&request)?;
        let rpc = wire::vote_request_from_proto(request.into_inner()).map_err(invalid)?;
        self.raft.check_vote(caller, &rpc.vote)?;
        if !self.raft.may_vote_for(caller).await {
            return Ok(Response::new(self.vote_response(caller, &self.refusal())));
        }
        let log_end = rpc.last_log_id;
        let answer = self.raft.openraft().pre_vote(rpc).await.map_err(stopped)?;
        if answer.last_log_id > log_end {
            self.raft.contact().outrank_candidate();
        }
        Ok(Response::new(self.vote_response(caller, &answer)))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotChunk>>,
    ) -> Reply<pb::SnapshotResponse> {
        let caller = self.caller(&request)?;
        let (vote, bytes) = receive_snapshot(request.into_inner(), |vote| {
            self.raft.check_snapshot_sender(caller, vote)
        })
        .await?;
        let machine_type = self.raft.0.state_machine.machine_type();
        let snapshot = run_blocking(move || snapshot::decode(bytes, machine_type))
            .await
            .map_err(|e| Status::data_loss(format!("the snapshot: {e}")))?;
        let last = snapshot
            .meta
            .last_log_id
            .ok_or_else(|| Status::invalid_argument("the snapshot contains no entry"))?;
        let contradicts_log =
            (self.raft.committed()).is_some_and(|id| last > id && contradict(last, id));
        if last.committed_leader_id().term > vote.leader_id.term || contradicts_log {
            return Err(Status::failed_precondition(
                "the snapshot does not match this log",
            ));
        }
        let installed = self.raft.openraft().install_full_snapshot(vote, snapshot);
        let answer = installed.await.map_err(stopped)?.vote;
        Ok(Response::new(pb::SnapshotResponse {
            vote: Some(wire::vote_to_proto(&answer)),
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Reply<pb::TransferLeaderResponse> {
        let caller = self.caller(&request)?;
        let rpc = wire::transfer_request_from_proto(request.into_inner()).map_err(invalid)?;
        let leader = self.raft.leadership().borrow().leader.clone();
        if leader.is_none_or(|(leader, _)| leader != caller)
            || rpc.from_leader().leader_id.voted_for != caller
        {
            return Err(Status::permission_denied(format!(
                "node {caller} does not lead, so it cannot hand over"
            )));
        }
        // This node takes over only with a durable log, and openraft waits for that no longer than for a heartbeat.
        let give_up_at = Instant::now() + self.raft.peers().max_wait(self.raft.id());
        loop {
            (self.raft.contact()).hear_handover(*rpc.from_leader(), *rpc.to_node_id());
            let answer = self.raft.openraft().handle_transfer_leader(rpc.clone());
            let answer = answer.await.map_err(stopped)?;
            let is_early = matches!(answer, Err(TransferLeaderError::LogNotFlushed { .. }));
            if !is_early || Instant::now() >= give_up_at {
                return Ok(Response::new(wire::transfer_result_to_proto(&answer)));
            }
        }
    }

    async fn get_status(
        &self,
        request: Request<pb::GetStatusRequest>,
    ) -> Reply<pb::GetStatusResponse> {
        // A refused node may ask, so that it can say why it is refused.
        let caller = self.certified(&request)?;
        // But a release that is too old would take any answer for the sign of a working member.
        self.raft.peers().require_release(caller)?;
        let statuses = self.raft.peers().statuses();
        Ok(Response::new(statuses.answer(caller, request.into_inner())))
    }

    async fn report(&self, request: Request<pb::ReportRequest>) -> Reply<pb::ReportResponse> {
        let caller = self.member(&request)?;
        let report: Report =
            wire::from_cbor("report", &request.into_inner().report).map_err(invalid)?;
        if report.node != caller {
            let subject = report.node;
            return Err(Status::permission_denied(format!(
                "node {caller} may not report for node {subject}"
            )));
        }
        let report = report
            .bounded()
            .ok_or_else(|| Status::invalid_argument("the report names too many endpoints"))?;
        // After the highest number, the node could never report again.
        let last = self.raft.with_state(|state| {
            state
                .observations()
                .get(&caller)
                .map_or(0, |known| known.seq)
        });
        if report.seq > last.saturating_add(REPORT_STEP) {
            return Err(Status::invalid_argument(format!(
                "report {} does not follow report {last}",
                report.seq
            )));
        }
        let ReportAnswer {
            needs_full,
            last_seq,
        } = self.handler.report(caller, report).await?;
        Ok(Response::new(pb::ReportResponse {
            needs_full,
            last_seq,
        }))
    }

    async fn read_index(
        &self,
        request: Request<pb::ReadIndexRequest>,
    ) -> Reply<pb::ReadIndexResponse> {
        let caller = self.member(&request)?;
        let at = self.handler.read_index(caller).await?;
        Ok(Response::new(pb::ReadIndexResponse {
            index: at.index,
            term: at.term,
        }))
    }

    async fn inspect(&self, request: Request<pb::InspectRequest>) -> Reply<pb::InspectResponse> {
        let caller = self.member(&request)?;
        let inspected = self
            .handler
            .inspect(caller, request.into_inner().inspection)
            .await?;
        Ok(Response::new(pb::InspectResponse { inspected }))
    }

    async fn list_channels(
        &self,
        request: Request<pb::ListChannelsRequest>,
    ) -> Reply<pb::ListChannelsResponse> {
        self.member(&request)?;
        Ok(Response::new(pb::ListChannelsResponse {
            channels: self.handler.channels(),
        }))
    }

    async fn send_notices(
        &self,
        request: Request<pb::SendNoticesRequest>,
    ) -> Reply<pb::SendNoticesResponse> {
        let caller = self.member(&request)?;
        let up_to = self
            .handler
            .send_notices(caller, request.into_inner())
            .await?;
        Ok(Response::new(pb::SendNoticesResponse { up_to }))
    }

    async fn relay_errand(
        &self,
        request: Request<pb::RelayErrandRequest>,
    ) -> Reply<pb::RelayErrandResponse> {
        self.member(&request)?;
        let outcome = self.handler.run_errand(request.into_inner().errand).await?;
        Ok(Response::new(pb::RelayErrandResponse { outcome }))
    }

    async fn get_recent_checks(
        &self,
        request: Request<pb::GetRecentChecksRequest>,
    ) -> Reply<pb::GetRecentChecksResponse> {
        self.member(&request)?;
        Ok(Response::new(pb::GetRecentChecksResponse {
            endpoints: self.handler.recent_checks(),
        }))
    }
}

/// Receives a snapshot, which must be exactly as long as its header says. `check` accepts or refuses the sender's vote.
async fn receive_snapshot(
    mut chunks: Streaming<pb::SnapshotChunk>,
    check: impl Fn(&Vote) -> Result<(), Status>,
) -> Result<(Vote, Bytes), Status> {
    let mut header: Option<(Vote, usize)> = None;
    let mut bytes = BytesMut::new();
    loop {
        let next = tokio::time::timeout(CHUNK_TIMEOUT, chunks.message()).await;
        let Some(chunk) = next.map_err(|_| Status::deadline_exceeded("the snapshot stalled"))??
        else {
            break;
        };
        if let Some(h) = chunk.header {
            let vote = h
                .vote
                .map(wire::vote_from_proto)
                .ok_or_else(|| invalid(WireError::Missing("vote")))?;
            check(&vote)?;
            let length = usize::try_from(h.length)
                .ok()
                .filter(|n| *n as u64 <= state_machine::MAX_SNAPSHOT);
            let length =
                length.ok_or_else(|| Status::resource_exhausted("the snapshot is too long"))?;
            // Pages take memory only when they are written. Growing would copy them.
            bytes.reserve(length.saturating_sub(bytes.len()));
            header = Some((vote, length));
        }
        let (_, length) = header.ok_or_else(|| invalid(WireError::Missing("header")))?;
        if bytes.len() + chunk.data.len() > length {
            return Err(Status::invalid_argument(
                "the snapshot is longer than its header says",
            ));
        }
        bytes.extend_from_slice(&chunk.data);
    }
    let (vote, length) = header.ok_or_else(|| invalid(WireError::Missing("header")))?;
    if bytes.len() == length {
        Ok((vote, bytes.freeze()))
    } else {
        Err(Status::invalid_argument(
            "the snapshot is shorter than its header says",
        ))
    }
}

/// openraft's own handle.
pub(crate) type OpenRaft = openraft::Raft<TypeConfig, state_machine::StateMachine>;

#[cfg(all(test, feature = "testing"))]
mod tests;
