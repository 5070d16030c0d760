//! `HistoryService`: streams the node's own recording as it is in its files, and backups of the state. Lists incidents and availability.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Response, Status};

use super::errors::status;
use super::{availability, incidents, parse};
use crate::cluster::Cluster;
use crate::reads::encode_state;
use quorate_proto::v1;
use quorate_proto::v1::history_service_server::HistoryService;
use quorate_proto::{Messages, Reply};
use quorate_rules::NodeId;
use quorate_stored::recording::Recorder;
use quorate_stored::recording::segments::{self, Segment};

/// Bytes of one message.
pub(super) const CHUNK: usize = 64 * 1024;
/// Messages that may wait for the client.
pub(super) const BUFFER: usize = 4;
/// A client that leaves a message unread for longer is disconnected.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(30);

/// How many exports a node makes at a time, of its history and of evidence together. Clones share the limit.
#[derive(Clone)]
pub struct Exports(Arc<Semaphore>);

impl Exports {
    const LIMIT: usize = 2;

    /// Counts an export until the permit is dropped.
    pub(super) fn begin(&self) -> Result<OwnedSemaphorePermit, Status> {
        self.0.clone().try_acquire_owned().map_err(|_| {
            let message = format!(
                "{} exports are already running on this node: try again later, or ask another node",
                Self::LIMIT
            );
            status(Code::ResourceExhausted, "TOO_MANY_EXPORTS", message, [])
        })
    }
}

impl Default for Exports {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(Self::LIMIT)))
    }
}

type Message = Result<v1::ExportHistoryResponse, Status>;
type Exporting = Messages<v1::ExportHistoryResponse>;
type BackingUp = Messages<v1::BackupResponse>;

/// The server.
#[derive(Clone)]
pub struct Histories {
    cluster: Arc<dyn Cluster>,
    shutdown: CancellationToken,
    exports: Exports,
}

impl Histories {
    /// Exports what `cluster` records; streams end when `shutdown` is cancelled.
    #[must_use]
    pub fn new(cluster: Arc<dyn Cluster>, shutdown: CancellationToken, exports: Exports) -> Self {
        Self {
            cluster,
            shutdown,
            exports,
        }
    }
}

#[tonic::async_trait]
impl HistoryService for Histories {
    type ExportHistoryStream = Exporting;

    async fn export_history(&self, request: Request<v1::ExportHistoryRequest>) -> Reply<Exporting> {
        let v1::ExportHistoryRequest {
            from_wall_ms,
            to_wall_ms,
        } = request.into_inner();
        let to = if to_wall_ms == 0 {
            u64::MAX
        } else {
            to_wall_ms
        };
        let Some(recorder) = self.cluster.history() else {
            let message = "this node records no history: its configuration says enabled = false, or the disk refused";
            return Err(status(Code::FailedPrecondition, "HISTORY_OFF", message, []));
        };
        let permit = self.exports.begin()?;
        let segments = find(recorder, from_wall_ms, to)
            .await
            .map_err(|error| unreadable(&error))?;
        let mut node = 0;
        self.cluster
            .with_state(&mut |_, read| node = read.answered_by);
        let (messages, export) = mpsc::channel(BUFFER);
        tokio::spawn(send(
            segments,
            node,
            messages,
            self.shutdown.clone(),
            permit,
        ));
        Ok(Response::new(Box::pin(ReceiverStream::new(export))))
    }

    async fn list_incidents(
        &self,
        request: Request<v1::ListIncidentsRequest>,
    ) -> Reply<v1::ListIncidentsResponse> {
        let request = request.into_inner();
        let consistency = parse::consistency(request.consistency);
        let (answer, read) = self
            .cluster
            .read_all(consistency, move |state| incidents::list(state, &request))
            .await?;
        Ok(Response::new(v1::ListIncidentsResponse {
            read: Some(read),
            ..answer?
        }))
    }

    async fn get_incident(
        &self,
        request: Request<v1::GetIncidentRequest>,
    ) -> Reply<v1::GetIncidentResponse> {
        let request = request.into_inner();
        let consistency = parse::consistency(request.consistency);
        let (answer, read) = self
            .cluster
            .read_all(consistency, move |state| incidents::get(state, &request))
            .await?;
        Ok(Response::new(v1::GetIncidentResponse {
            read: Some(read),
            ..answer?
        }))
    }

    async fn get_availability(
        &self,
        request: Request<v1::GetAvailabilityRequest>,
    ) -> Reply<v1::GetAvailabilityResponse> {
        let request = request.into_inner();
        let consistency = parse::consistency(request.consistency);
        let (answer, read) = self
            .cluster
            .read_all(consistency, move |state| availability::get(state, &request))
            .await?;
        Ok(Response::new(v1::GetAvailabilityResponse {
            read: Some(read),
            ..answer?
        }))
    }

    type BackupStream = BackingUp;

    async fn backup(&self, request: Request<v1::BackupRequest>) -> Reply<BackingUp> {
        self.cluster
            .catch_up(parse::consistency(request.into_inner().consistency))
            .await?;
        let permit = self.exports.begin()?;
        let cluster = self.cluster.clone();
        let (messages, backup) = mpsc::channel(BUFFER);
        let shutdown = self.shutdown.clone();
        tokio::spawn(async move {
            let _permit = permit;
            // Clients limit the wait for the start of the stream, and a large state takes long.
            let mut rest = encode_state(move || cluster.backup()).await;
            while !rest.is_empty() {
                let data = rest.split_to(rest.len().min(CHUNK));
                let sent = tokio::select! {
                    sent = timeout(MAX_WAIT, messages.send(Ok(v1::BackupResponse { data }))) => matches!(sent, Ok(Ok(()))),
                    () = shutdown.cancelled() => false,
                };
                // The client notices that the end is missing.
                if !sent {
                    return;
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(backup))))
    }
}

fn unreadable(error: &io::Error) -> Status {
    status(
        Code::Internal,
        "HISTORY_UNREADABLE",
        format!("the history cannot be read: {error}"),
        [],
    )
}

async fn find(recorder: Arc<Recorder>, from: u64, to: u64) -> io::Result<Vec<Segment>> {
    let find = move || {
        recorder.flush();
        segments::overlapping(recorder.dir(), from, to)
    };
    spawn_blocking(find).await.map_err(io::Error::other)?
}

async fn send(
    segments: Vec<Segment>,
    node: NodeId,
    to: mpsc::Sender<Message>,
    shutdown: CancellationToken,
    _permit: OwnedSemaphorePermit,
) {
    let total_bytes = segments.iter().map(|segment| segment.bytes).sum();
    let message = |data| {
        Ok(v1::ExportHistoryResponse {
            data,
            total_bytes,
            answered_by: node,
        })
    };
    // An empty history also needs an answer.
    if segments.is_empty() {
        let _ = to.send(message(bytes::Bytes::new())).await;
    }
    for segment in segments {
        let mut left = segment.bytes;
        let mut file = None;
        while left > 0 {
            let read = read(segment.path.clone(), file.take(), left).await;
            let next = match read {
                // It was deleted meanwhile because of its age. The next one begins with a complete state.
                Err(error) if error.kind() == io::ErrorKind::NotFound => break,
                Err(error) => Err(unreadable(&error)),
                Ok((_, data)) if data.is_empty() => break,
                Ok((read, data)) => {
                    left -= data.len() as u64;
                    file = Some(read);
                    message(data.into())
                }
            };
            let failed = next.is_err();
            let sent = tokio::select! {
                sent = timeout(MAX_WAIT, to.send(next)) => matches!(sent, Ok(Ok(()))),
                () = shutdown.cancelled() => {
                    let _ = to.try_send(Err(status(Code::Unavailable, "SHUTTING_DOWN", "the node is shutting down", [])));
                    return;
                }
            };
            if failed || !sent {
                return;
            }
        }
    }
}

/// The next bytes of a file, at most `left`.
async fn read(path: PathBuf, file: Option<File>, left: u64) -> io::Result<(File, Vec<u8>)> {
    let read = move || {
        let mut file = match file {
            Some(file) => file,
            None => File::open(path)?,
        };
        let mut data = Vec::with_capacity(CHUNK);
        (&mut file)
            .take(left.min(CHUNK as u64))
            .read_to_end(&mut data)?;
        Ok((file, data))
    };
    spawn_blocking(read).await.map_err(io::Error::other)?
}
