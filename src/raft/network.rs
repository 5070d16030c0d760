//! The client side of the peer protocol, as openraft calls it.

mod acknowledged;
mod heartbeats;

use std::collections::{BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{StreamExt, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendError, SnapshotResponse, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use openraft::{AnyError, OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use tokio::{sync::Notify, time::Instant};
use tonic::{Code, Request, Status, Streaming};
use tracing::{info, warn};

use self::acknowledged::Acknowledged;
use self::heartbeats::IdleStream;
use super::pace::LONGEST_ROUND_TRIP;
use super::peer_status::explain;
use super::peers::{PeerStub, Peers};
use super::snapshot::{Snapshot, SnapshotData};
use super::types::{Member, TypeConfig, Vote};
use super::wire::{self, AppendResult, TransferResult, WireError};
use super::{guard, lease};
use quorate_base::runtime::run_blocking;
use quorate_proto::raft as pb;
use quorate_rules::{NodeId, StoreMark, innermost};

/// After a stream, openraft needs a moment to decide on the next one. Without this pause a new leader often sends the commit index
/// alone, and its next entries wait a round trip for that answer.
const STREAM_PAUSE: Duration = Duration::from_millis(2);
/// The part of a snapshot that one message carries, in bytes.
const CHUNK: usize = 64 * 1024;

/// Creates a client for each peer.
pub(crate) struct Network {
    peers: Peers,
    /// The peers to which the last stream could not be opened.
    unreachable: Arc<Mutex<BTreeSet<NodeId>>>,
    acknowledged: Acknowledged,
}

impl Network {
    pub(crate) fn new(peers: Peers) -> Self {
        Self {
            peers,
            unreachable: Arc::default(),
            acknowledged: Acknowledged::default(),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: NodeId, node: &Member) -> PeerClient {
        PeerClient {
            peers: self.peers.clone(),
            target,
            member: node.clone(),
            unreachable: self.unreachable.clone(),
            acknowledged: self.acknowledged.clone(),
            sends_heartbeats: false,
            idle_stream: IdleStream::default(),
        }
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Member) -> PeerClient {
        PeerClient {
            sends_heartbeats: true,
            ..self.new_client(target, node).await
        }
    }
}

/// The connection to one peer.
#[derive(Clone)]
pub(crate) struct PeerClient {
    peers: Peers,
    target: NodeId,
    member: Member,
    unreachable: Arc<Mutex<BTreeSet<NodeId>>>,
    acknowledged: Acknowledged,
    sends_heartbeats: bool,
    idle_stream: IdleStream,
}

type Rpc<T> = Result<T, RPCError<TypeConfig>>;
type Requests = BoxStream<'static, AppendEntriesRequest<TypeConfig>>;
type Results = BoxStream<'static, Rpc<AppendResult>>;

impl PeerClient {
    /// A client for Raft's calls. Fails if the peer is refused.
    fn client(&self) -> Rpc<PeerStub> {
        if let Some(reason) = self.peers.statuses().refusal(self.target) {
            return Err(refused(explain(self.target, reason)));
        }
        if let Some(advice) = self.peers.statuses().needs_upgrade(self.target) {
            return Err(refused(advice));
        }
        self.require_not_yielding()?;
        self.peers
            .client(self.target, &self.member)
            .map_err(from_status)
    }

    fn require_not_yielding(&self) -> Rpc<()> {
        if self.peers.statuses().links().is_yielding() {
            return Err(refused(
                "this node leaves the leadership to others".to_owned(),
            ));
        }
        Ok(())
    }

    /// Checks an answer to a vote request. A vote counts only between stores that lack nothing. `known` is the mark of the peer's
    /// store that this node knew before it asked.
    fn check_vote_answer(
        &self,
        rpc: &VoteRequest<TypeConfig>,
        known: Option<StoreMark>,
        answer: pb::VoteResponse,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let checked =
            self.peers
                .statuses()
                .check_answer(self.target, known, answer.stores.as_ref());
        checked.map_err(|(id, reason)| refused(explain(id, reason)))?;
        let answer = wire::vote_response_from_proto(answer).map_err(from_wire)?;
        check_answer(rpc.vote.leader_id.term, &answer.vote)?;
        Ok(answer)
    }

    fn max_wait(&self) -> Duration {
        if self.sends_heartbeats {
            self.peers.max_wait_for_heartbeat(self.target)
        } else {
            self.peers.max_wait(self.target)
        }
    }

    /// Opens a stream, as soon as there is a request to send.
    async fn open(&self, mut requests: Requests) -> Rpc<Results> {
        let Some(first) = requests.next().await else {
            return Ok(stream::empty().boxed());
        };
        let term = first.vote.leader_id.term;
        let unanswered = Arc::new(UnansweredRequests::default());
        let messages = Messages {
            requests: stream::iter([first]).chain(requests).boxed(),
            unanswered: unanswered.clone(),
        };
        let opened = self.send(messages).await;
        self.log_reachability(opened.as_ref().err());
        let answers = Answers {
            client: self.clone(),
            term,
            messages: opened?,
            unanswered,
        };
        let answers = stream::unfold(Some(answers), |answers| async move {
            let mut answers = answers?;
            let answer = answers.next().await?;
            let rest = answer.is_ok().then_some(answers);
            Some((answer, rest))
        });
        Ok(answers.boxed())
    }

    async fn send(&self, messages: Messages) -> Rpc<Streaming<pb::AppendEntriesResponse>> {
        let mut client = self.client()?;
        let call = client.stream_append(Request::new(messages));
        let answer = self
            .peers
            .answer_within(self.target, || self.max_wait(), call);
        answer.await.map_err(from_status)
    }

    /// Logs when the peer becomes unreachable and when it is reachable again, but not every attempt.
    fn log_reachability(&self, failure: Option<&RPCError<TypeConfig>>) {
        let (peer, address) = (self.target, &self.member.address);
        let mut unreachable = self
            .unreachable
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        match failure {
            Some(why) if unreachable.insert(peer) => {
                warn!(
                    peer,
                    address,
                    "node {peer} cannot be reached: {}",
                    innermost(why)
                );
            }
            None if unreachable.remove(&peer) => {
                info!(peer, address, "node {peer} can be reached again")
            }
            _ => {}
        }
    }
}

/// openraft waits longer before it retries an unreachable peer than after other failures.
fn from_status(status: Status) -> RPCError<TypeConfig> {
    // The text of a status itself is for programmers.
    let has_cause = std::error::Error::source(&status).is_some();
    let why = if has_cause {
        innermost(&status)
    } else {
        status.message().to_owned()
    };
    if status.code() == Code::Unavailable {
        RPCError::Unreachable(Unreachable::new(&AnyError::error(why)))
    } else {
        RPCError::Network(NetworkError::from_string(why))
    }
}

/// A refused peer is treated as an unreachable one.
fn refused(why: String) -> RPCError<TypeConfig> {
    from_status(Status::unavailable(why))
}

fn from_wire(error: WireError) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string(error))
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotData;

    /// The trait requires this only for its own `stream_append`, which the one below replaces.
    async fn append_entries(
        &mut self,
        _: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Rpc<AppendResult> {
        Err(RPCError::Network(NetworkError::from_string(
            "entries are sent only in streams",
        )))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<AppendResult>>>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        let requests = input.boxed();
        Box::pin(async move {
            let opened = if self.sends_heartbeats {
                self.heartbeat(requests).await
            } else {
                self.open(requests).await
            };
            Ok(opened? as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        self.peers.contact().hear_candidate(rpc.vote.leader_id.term);
        let known = self.peers.statuses().known_mark(self.target);
        let mut client = self.client()?;
        let call = client.vote(wire::vote_request_to_proto(&rpc));
        // A late vote counts until the next turn. The voter's disk was idle, so its own pace may not show yet that it is slow.
        let step = || self.peers.statuses().pace_of_quorum().step();
        let max_wait = || self.peers.max_wait(self.target).max(step());
        let answer = self.peers.answer_within(self.target, max_wait, call).await;
        self.check_vote_answer(&rpc, known, answer.map_err(from_status)?)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let known = self.peers.statuses().known_mark(self.target);
        let mut client = self.client()?;
        let call = client.pre_vote(wire::vote_request_to_proto(&rpc));
        let answer = self.peers.await_answer(self.target, call).await;
        self.check_vote_answer(&rpc, known, answer.map_err(from_status)?)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let data = Arc::new(snapshot.snapshot);
        let header = pb::SnapshotHeader {
            vote: Some(wire::vote_to_proto(&vote)),
            length: data.length() as u64,
        };
        let source = data.clone();
        let chunks = stream::iter((0..data.length()).step_by(CHUNK)).then(move |offset| {
            let source = source.clone();
            run_blocking(move || {
                Some(pb::SnapshotChunk {
                    header: (offset == 0).then_some(header),
                    data: source.read(offset, CHUNK).ok()?,
                })
            })
        });
        // The peer refuses a snapshot that ends early.
        let messages = tokio_stream::StreamExt::map_while(chunks, |chunk| chunk);
        let mut client = self.client()?;
        let call = self.peers.answer(
            self.target,
            option.hard_ttl(),
            client.install_snapshot(Request::new(messages)),
        );
        let answer = tokio::select! {
            answer = call => answer,
            closed = cancel => return Err(closed.into()),
        };
        if answer
            .as_ref()
            .is_err_and(|status| status.code() == Code::DataLoss)
        {
            data.doubt();
        }
        let answered = answer
            .map_err(from_status)?
            .vote
            .ok_or(WireError::Missing("vote"))
            .map_err(from_wire)?;
        let answered = wire::vote_from_proto(answered);
        check_answer(vote.leader_id.term, &answered)?;
        if answered == vote {
            self.acknowledged
                .note(self.target, vote.leader_id.term, snapshot.meta.last_log_id);
        }
        Ok(SnapshotResponse::new(answered))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Rpc<TransferResult> {
        // This node votes for its successor too.
        (self.peers.contact()).hear_handover(*req.from_leader(), *req.to_node_id());
        let mut client = self.client()?;
        let call = client.transfer_leader(wire::transfer_request_to_proto(&req));
        let answer = (self.peers.await_answer(self.target, call).await).map_err(from_status)?;
        wire::transfer_result_from_proto(answer).map_err(from_wire)
    }
}

/// A peer's answer may raise the term by as much as its requests may.
fn check_answer(term: u64, answered: &Vote) -> Rpc<()> {
    if guard::is_plausible(term, answered) {
        return Ok(());
    }
    let why = format!(
        "the answer's term {} is too far ahead of term {term}",
        answered.leader_id.term
    );
    Err(RPCError::Network(NetworkError::from_string(why)))
}

/// The requests of one stream, as they go to the peer.
struct Messages {
    requests: Requests,
    unanswered: Arc<UnansweredRequests>,
}

impl futures::Stream for Messages {
    type Item = pb::AppendEntriesRequest;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let request = ready!(self.requests.poll_next_unpin(context));
        Poll::Ready(request.map(|request| {
            self.unanswered.add();
            wire::append_request_to_proto(&request)
        }))
    }
}

/// The answers of one stream. A peer gives them in the order of the requests.
struct Answers {
    client: PeerClient,
    term: u64,
    messages: Streaming<pb::AppendEntriesResponse>,
    unanswered: Arc<UnansweredRequests>,
}

impl Answers {
    async fn next(&mut self) -> Option<Rpc<AppendResult>> {
        let PeerClient { peers, target, .. } = &self.client;
        let message = tokio::select! {
            message = self.messages.message() => message,
            waited = self.unanswered.overdue(|| self.client.max_wait()) => Err(peers.no_answer(*target, waited)),
        };
        match message {
            Ok(Some(message)) => Some(self.check(message)),
            Ok(None) => {
                // Each linearizable read waits for the end of a heartbeat's stream.
                if !self.client.sends_heartbeats {
                    tokio::time::sleep(STREAM_PAUSE).await;
                }
                None
            }
            Err(status) => Some(Err(from_status(status))),
        }
    }

    fn check(&self, message: pb::AppendEntriesResponse) -> Rpc<AppendResult> {
        let PeerClient { peers, target, .. } = &self.client;
        // Entries on an open stream would keep the peer from electing another leader.
        self.client.require_not_yielding()?;
        let least = peers.statuses().least_round_trip();
        let promise = match message.promise_ms {
            0 => lease(least),
            ms => Duration::from_millis(ms).min(lease(least.max(LONGEST_ROUND_TRIP))),
        };
        let answer = wire::append_result_from_proto(message).map_err(from_wire)?;
        let answer = (self.client.acknowledged.check(*target, self.term, answer))
            .map_err(|lost| refused(lost.to_string()))?;
        match (&answer, self.unanswered.remove_oldest()) {
            (Err(AppendError::HigherVote(vote)), _) => check_answer(self.term, vote)?,
            // A peer accepts this leader also if its log lacks entries.
            (_, Some(sent)) => (peers.acknowledgements()).record(*target, self.term, sent, promise),
            (_, None) => {}
        }
        Ok(answer)
    }
}

/// When the requests of a stream were sent that are not answered. It may be idle for any time, but each request needs an answer in time.
#[derive(Default)]
struct UnansweredRequests {
    sent: Mutex<VecDeque<Instant>>,
    added: Notify,
}

impl UnansweredRequests {
    fn sent(&self) -> MutexGuard<'_, VecDeque<Instant>> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self) {
        self.sent().push_back(Instant::now());
        self.added.notify_one();
    }

    fn remove_oldest(&self) -> Option<Instant> {
        self.sent().pop_front()
    }

    /// Waits until the next answer is overdue, and returns the patience that has run out.
    ///
    /// A peer that works through a backlog is not late, so the time counts from this call at the earliest.
    async fn overdue(&self, max_wait: impl Fn() -> Duration) -> Duration {
        let began = Instant::now();
        loop {
            let oldest = self.sent().front().copied();
            let Some(sent) = oldest else {
                self.added.notified().await;
                continue;
            };
            let limit = max_wait();
            let due = sent.max(began) + limit;
            if due <= Instant::now() {
                return limit;
            }
            tokio::time::sleep_until(due).await;
        }
    }
}
