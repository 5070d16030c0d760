//! The client side of the peer protocol, as openraft calls it.

mod acknowledged;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{StreamExt, future::OptionFuture, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError,
    TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::{AnyError, OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use tokio::{sync::Notify, time::Instant};
use tonic::{Code, Request, Status, Streaming};
use tracing::{info, warn};

use self::acknowledged::Acknowledged;
use super::guard;
use super::peer_status::explain;
use super::peers::{PeerStub, Peers};
use super::snapshot::{Snapshot, SnapshotData};
use super::types::{LogId, Member, TypeConfig, Vote};
use super::wire::{self, AppendResult, TransferResult, WireError};
use quorate_base::runtime::aside_now;
use quorate_core::{NodeId, StoreMark, innermost};
use quorate_proto::raft as pb;

/// How long a peer may take to write an entry to its disk.
const DISK_PATIENCE: Duration = Duration::from_secs(1);
/// After a stream, openraft needs a moment to decide on the next one. Without this pause a new leader often sends the commit index
/// alone, and its next entries wait a round trip for that answer.
const STREAM_PAUSE: Duration = Duration::from_millis(2);
/// The part of a snapshot that one message carries, in bytes.
const CHUNK: usize = 64 * 1024;

/// Creates a client for each peer.
pub(crate) struct Network {
    peers: Peers,
    unreachable: Arc<Mutex<BTreeSet<NodeId>>>,
    candidacy: Arc<Mutex<Option<Candidacy>>>,
    acknowledged: Acknowledged,
}

impl Network {
    pub(crate) fn new(peers: Peers) -> Self {
        Self {
            peers,
            unreachable: Arc::default(),
            candidacy: Arc::default(),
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
            candidacy: self.candidacy.clone(),
            acknowledged: self.acknowledged.clone(),
            confirmed: None,
            stream_pause: Some(STREAM_PAUSE),
        }
    }

    /// Each linearizable read waits for the end of a heartbeat's stream, so there is no pause.
    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Member) -> PeerClient {
        PeerClient {
            stream_pause: None,
            ..self.new_client(target, node).await
        }
    }
}

/// The last term in which this node was a candidate, and where its log and the voters' logs ended then.
#[derive(Clone)]
struct Candidacy {
    term: u64,
    log_end: LogId,
    voters: BTreeMap<NodeId, LogId>,
}

impl Candidacy {
    /// Whether the voter's vote showed that it has all the entries of this request. False if there are none.
    ///
    /// Such a vote is sent only when the voter's log is durable, and from then on only this leader or a later one changes that log.
    fn voter_has(&self, voter: NodeId, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        let (Some(end), Some(last)) = (self.voters.get(&voter), request.entries.last()) else {
            return false;
        };
        // Two logs are equal up to an entry that one leader wrote to both.
        let is_prefix =
            end.committed_leader_id() == self.log_end.committed_leader_id() && *end <= self.log_end;
        request.vote.leader_id.term == self.term && is_prefix && last.log_id <= *end
    }
}

/// The connection to one peer.
pub(crate) struct PeerClient {
    peers: Peers,
    target: NodeId,
    member: Member,
    /// The peers to which the last stream could not be opened. Entries and heartbeats have a client each, and both know this.
    unreachable: Arc<Mutex<BTreeSet<NodeId>>>,
    candidacy: Arc<Mutex<Option<Candidacy>>>,
    acknowledged: Acknowledged,
    /// The last entry that [`PeerClient::answer_from_vote`] confirmed.
    confirmed: Option<LogId>,
    stream_pause: Option<Duration>,
}

type Rpc<T> = Result<T, RPCError<TypeConfig>>;

impl PeerClient {
    fn candidacy(&self) -> MutexGuard<'_, Option<Candidacy>> {
        // Nothing panics while it holds the lock.
        self.candidacy
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// A client for Raft's calls. Fails if the peer is refused.
    fn client(&self) -> Rpc<PeerStub> {
        if let Some(reason) = self.peers.statuses().refusal(self.target) {
            return Err(refused(explain(self.target, reason)));
        }
        if let Some(advice) = self.peers.statuses().needs_upgrade(self.target) {
            return Err(refused(advice));
        }
        self.peers
            .client(self.target, &self.member)
            .map_err(from_status)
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

    /// Answers a step of a new leader's search without asking the peer, if its vote has shown the result.
    ///
    /// openraft 0.10.0-alpha.37 searches for the end of a peer's log from the middle of its own. Each step would take a round trip, and
    /// a long log ten of them. But a voter says where its log ends.
    ///
    /// The answer confirms only the entry before the request's entries. openraft would take more as a sign that the peer follows
    /// this leader at present, and it forbids an answer beyond the request.
    fn answer_from_vote(
        &mut self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendResult> {
        // When the search stops advancing, the entries themselves must go to the peer.
        if request.prev_log_id <= self.confirmed
            || !self.candidacy().as_ref()?.voter_has(self.target, request)
        {
            return None;
        }
        self.confirmed = request.prev_log_id;
        self.acknowledged
            .note(self.target, request.vote.leader_id.term, self.confirmed);
        Some(Ok(request.prev_log_id))
    }

    /// Opens a stream of entries, as soon as there is one to send.
    async fn open<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> Rpc<BoxStream<'static, Rpc<AppendResult>>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        let mut requests = while_current(input).peekable();
        // openraft pauses between attempts only after it has produced a request. Without waiting for one here, it would
        // retry thousands of times a second while the peer is unreachable.
        let Some(first) = Pin::new(&mut requests).peek().await else {
            return Ok(stream::empty().boxed());
        };
        if let Some(answer) = self.answer_from_vote(first) {
            return Ok(stream::iter([Ok(answer)]).boxed());
        }

        let term = first.vote.leader_id.term;
        let patience = patience(&option);
        let unanswered = Arc::new(UnansweredRequests::default());
        let sent = unanswered.clone();
        let to_message = move |request| {
            sent.add(&request)
                .then(|| wire::append_request_to_proto(&request))
        };
        let requests = tokio_stream::StreamExt::map_while(requests, to_message);
        let mut client = self.client()?;
        let answers = self
            .peers
            .answer(
                self.target,
                patience,
                client.stream_append(Request::new(requests)),
            )
            .await
            .map_err(from_status)?;
        let (peers, peer, pause) = (self.peers.clone(), self.target, self.stream_pause);
        let acknowledged = self.acknowledged.clone();
        let answers = stream::unfold(Some(answers), move |answers| {
            let (unanswered, peers, acknowledged) =
                (unanswered.clone(), peers.clone(), acknowledged.clone());
            async move {
                let overdue = async {
                    unanswered.overdue(patience).await;
                    peers.no_answer(peer, patience)
                };
                let (answer, rest) =
                    next_answer(answers?, &unanswered, overdue, term, pause).await?;
                let answer = match answer.map(|answer| acknowledged.check(peer, term, answer)) {
                    Ok(Ok(answer)) => Ok(answer),
                    Ok(Err(lost)) => return Some((Err(refused(lost.to_string())), None)),
                    Err(failure) => Err(failure),
                };
                // A peer answers the requests of a stream in their order. It accepts this leader also if its log lacks entries.
                if let (Some(sent), Ok(Ok(_) | Err(StreamAppendError::Conflict(_)))) =
                    (unanswered.remove_oldest(), &answer)
                {
                    peers.acknowledgements().record(peer, term, sent);
                }
                Some((answer, rest))
            }
        });
        Ok(answers.boxed())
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

/// openraft's requests, up to the first that pairs the vote of one term with what was committed in a later one.
///
/// openraft 0.10.0-alpha.37 reads the entries, checks that the stream's term is still current, and only then reads the commit index.
/// If the thread pauses before that last step, the node may lose its term, lead in a later one, and commit there. A peer that is
/// still in the old term would then apply entries of that term which the cluster has replaced. 0.10.2 reads in the other order.
///
/// The stream may end here: its term is over, so openraft does not open it again.
fn while_current<S>(requests: S) -> impl futures::Stream<Item = S::Item>
where
    S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>,
{
    tokio_stream::StreamExt::take_while(requests, |request| {
        !wire::has_commit_of_later_term(request)
    })
}

/// How long an answer may take. openraft's limit is short, and the peer's disk is slow at times.
fn patience(option: &RPCOption) -> Duration {
    option.hard_ttl().max(DISK_PATIENCE)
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
    ) -> Rpc<AppendEntriesResponse<TypeConfig>> {
        Err(RPCError::Network(NetworkError::from_string(
            "entries are sent only in streams",
        )))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<AppendResult>>>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        Box::pin(async move {
            let opened = self.open(input, option).await;
            self.log_reachability(opened.as_ref().err());
            Ok(opened? as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let term = rpc.vote.leader_id.term;
        if self
            .candidacy()
            .as_ref()
            .is_none_or(|candidacy| candidacy.term != term)
        {
            *self.candidacy() = rpc.last_log_id.map(|log_end| Candidacy {
                term,
                log_end,
                voters: BTreeMap::new(),
            });
        }
        let (mut client, known) = (
            self.client()?,
            self.peers.statuses().known_mark(self.target),
        );
        let answer = self
            .peers
            .answer(
                self.target,
                option.hard_ttl(),
                client.vote(wire::vote_request_to_proto(&rpc)),
            )
            .await;
        let answer = self.check_vote_answer(&rpc, known, answer.map_err(from_status)?)?;
        if let Some(candidacy) = self
            .candidacy()
            .as_mut()
            .filter(|candidacy| candidacy.term == term)
            && answer.vote_granted
        {
            candidacy
                .voters
                .extend(answer.last_log_id.map(|end| (self.target, end)));
        }
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let (mut client, known) = (
            self.client()?,
            self.peers.statuses().known_mark(self.target),
        );
        let answer = self
            .peers
            .answer(
                self.target,
                option.hard_ttl(),
                client.pre_vote(wire::vote_request_to_proto(&rpc)),
            )
            .await;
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
            aside_now(move || {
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
        option: RPCOption,
    ) -> Rpc<TransferResult> {
        // This node votes for its successor too.
        self.peers
            .heard_leader()
            .hands_over(req.from_leader().leader_id.term, *req.to_node_id());
        let request = Request::new(wire::transfer_request_to_proto(&req));
        let answer = self
            .peers
            .answer(
                self.target,
                option.hard_ttl(),
                self.client()?.transfer_leader(request),
            )
            .await
            .map_err(from_status)?;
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

type Answers = Streaming<pb::AppendEntriesResponse>;

/// The next answer and the rest of the stream, which ends after an error.
async fn next_answer(
    mut answers: Answers,
    unanswered: &UnansweredRequests,
    overdue: impl Future<Output = Status>,
    term: u64,
    pause_at_end: Option<Duration>,
) -> Option<(Rpc<AppendResult>, Option<Answers>)> {
    let message = tokio::select! {
        message = answers.message() => message,
        no_answer = overdue => Err(no_answer),
    };
    match message {
        Ok(None) => {
            OptionFuture::from(pause_at_end.map(tokio::time::sleep)).await;
            unanswered
                .has_gap()
                .then(|| (Err(RPCError::Network(NetworkError::from_string(GAP))), None))
        }
        Ok(Some(message)) => {
            let result = wire::append_result_from_proto(message)
                .map_err(from_wire)
                .and_then(|result| {
                    if let Err(StreamAppendError::HigherVote(vote)) = &result {
                        check_answer(term, vote)?;
                    }
                    Ok(result)
                });
            let rest = result.is_ok().then_some(answers);
            Some((result, rest))
        }
        Err(status) => Some((Err(from_status(status)), None)),
    }
}

/// Why a stream ends whose next entries are gone.
const GAP: &str = "the next entries were purged, so the peer needs a snapshot";

/// The requests of a stream that were not answered. It may be idle for any time, but each request needs an answer in time.
#[derive(Default)]
struct UnansweredRequests {
    sent: Mutex<Sent>,
    added: Notify,
}

#[derive(Default)]
struct Sent {
    /// When each unanswered request was sent.
    at: VecDeque<Instant>,
    /// The end of the log and the commit index in the last request, if it had no entries.
    empty: Option<(Option<LogId>, Option<LogId>)>,
    has_gap: bool,
}

impl UnansweredRequests {
    fn sent(&self) -> MutexGuard<'_, Sent> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a request, and returns whether the stream goes on.
    ///
    /// If the log was purged up to a later entry than the next one for this peer, openraft repeats an empty request without end. The
    /// peer would never catch up, but believe that its leader is alive.
    fn add(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        let mut sent = self.sent();
        let empty = request
            .entries
            .is_empty()
            .then_some((request.prev_log_id, request.leader_commit));
        sent.has_gap = empty.is_some() && sent.empty == empty;
        if !sent.has_gap {
            sent.empty = empty;
            sent.at.push_back(Instant::now());
            self.added.notify_one();
        }
        !sent.has_gap
    }

    fn has_gap(&self) -> bool {
        self.sent().has_gap
    }

    /// Returns when it was sent.
    fn remove_oldest(&self) -> Option<Instant> {
        self.sent().at.pop_front()
    }

    /// Waits until a request has been unanswered for `patience`.
    async fn overdue(&self, patience: Duration) {
        loop {
            let oldest = self.sent().at.front().copied();
            match oldest {
                Some(at) if at + patience <= Instant::now() => return,
                Some(at) => tokio::time::sleep_until(at + patience).await,
                None => self.added.notified().await,
            }
        }
    }
}

#[cfg(all(test, feature = "testing"))]
mod tests;
