//! The leader's heartbeats to one peer.
//!
//! openraft gives up on its quorum when the last answered heartbeat is a lease old, and sends the next only after an answer. On a slow
//! link that would stop the leader. So a heartbeat counts as answered while the peer's last promise outlasts that lease. No proof of
//! leadership rests on this: `read_index` counts real answers.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::channel::mpsc;
use futures::{StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::time::Instant;

use super::{PeerClient, Requests, Results, Rpc};
use crate::lease;
use crate::types::TypeConfig;

type Heartbeat = AppendEntriesRequest<TypeConfig>;

/// The stream of the last heartbeat, once that is answered. A new stream for each would more than double the bytes between calm nodes.
#[derive(Clone, Default)]
pub(super) struct IdleStream(Arc<Mutex<Option<OpenStream>>>);

struct OpenStream {
    term: u64,
    requests: mpsc::UnboundedSender<Heartbeat>,
    answers: Results,
}

impl IdleStream {
    fn lock(&self) -> MutexGuard<'_, Option<OpenStream>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PeerClient {
    /// Sends a heartbeat. If its answer is late, it goes on in the background, and the peer's promise answers instead.
    pub(super) async fn heartbeat(&self, mut requests: Requests) -> Rpc<Results> {
        let Some(request) = requests.next().await else {
            return Ok(stream::empty().boxed());
        };
        let (term, matched) = (request.vote.leader_id.term, request.prev_log_id);
        let mut answers = Box::pin(self.clone().send_heartbeat(request));
        let round_trip = self.peers.statuses().least_round_trip();
        let lease_end = Instant::now() + lease(round_trip);
        let promised = async {
            tokio::time::sleep(round_trip).await;
            let acknowledgements = self.peers.acknowledgements();
            (acknowledgements.promised(self.target, term, lease_end)).await;
        };
        tokio::select! {
            biased;
            answers = &mut answers => answers,
            () = promised => {
                tokio::spawn(answers);
                Ok(stream::iter([Ok(Ok(matched))]).boxed())
            }
        }
    }

    async fn send_heartbeat(self, request: Heartbeat) -> Rpc<Results> {
        let statuses = self.peers.statuses();
        let idle = self.idle_stream.lock().take();
        // A slow link needs a longer promise, and a peer gives that only to the first request of a stream.
        if statuses.pace(self.target).round_trip > statuses.least_round_trip() {
            let answers = self.open(stream::iter([request]).boxed()).await?;
            return Ok(stream::iter(answers.collect::<Vec<_>>().await).boxed());
        }

        // The peer may have been refused since the stream was opened.
        self.client()?;
        let term = request.vote.leader_id.term;
        let is_usable = |open: &OpenStream| open.term == term && !open.requests.is_closed();
        // A stream that closes meanwhile loses the request. Its answers then end with an error.
        let mut open = if let Some(open) = idle.filter(is_usable) {
            let _ = open.requests.unbounded_send(request);
            open
        } else {
            let (requests, sent) = mpsc::unbounded();
            let _ = requests.unbounded_send(request);
            // The answers keep their client, which must not keep this stream in turn.
            let client = Self {
                idle_stream: IdleStream::default(),
                ..self.clone()
            };
            let answers = client.open(sent.boxed()).await?;
            OpenStream {
                term,
                requests,
                answers,
            }
        };

        let answer = open.answers.next().await;
        if matches!(answer, Some(Ok(Ok(_)))) {
            *self.idle_stream.lock() = Some(open);
        }
        Ok(stream::iter(answer).boxed())
    }
}
