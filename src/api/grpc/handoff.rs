//! Connections of nodes are served on the thread of the heartbeats. This layer takes all calls but those of consensus off it.

use std::task::{Context, Poll};

use futures::{future::BoxFuture, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Body as _;
use tokio::runtime::Handle;
use tonic::body::Body;
use tower::{Service, ServiceExt};

use quorate_base::runtime::run_on;

const PEER_SERVICE: &str = "/quorate.raft.v1.PeerService/";
/// The methods that neither compute for long nor take the state's lock.
const CONSENSUS: [&str; 7] = [
    "StreamAppend",
    "Vote",
    "PreVote",
    "InstallSnapshot",
    "TransferLeader",
    "GetStatus",
    "ReadIndex",
];

#[derive(Clone)]
pub(super) struct Handoff<S> {
    pub inner: S,
    /// Where the other calls run.
    pub workers: Handle,
}

impl<S> Service<Request<Body>> for Handoff<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Future: Send, Error: Send>
        + Clone
        + Send
        + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let peer_method = request.uri().path().strip_prefix(PEER_SERVICE);
        let is_consensus = peer_method.is_some_and(|method| CONSENSUS.contains(&method));
        if is_consensus || self.workers.id() == Handle::current().id() {
            return Box::pin(self.inner.call(request));
        }
        // A node's certificate may also read the public API, whose streams compute while they are polled.
        let is_public = peer_method.is_none();
        let Self { inner, workers } = self.clone();
        let answer: Self::Future = Box::pin(inner.oneshot(request));
        Box::pin(async move {
            let response = run_on(&workers, answer).await?;
            if is_public && !response.body().is_end_stream() {
                return Ok(response.map(|body| polled_on(workers, body)));
            }
            Ok(response)
        })
    }
}

fn polled_on(workers: Handle, body: Body) -> Body {
    let frames = stream::unfold(body, move |mut body| {
        let workers = workers.clone();
        let next = async move { Some((body.frame().await?, body)) };
        async move { run_on(&workers, next).await }
    });
    Body::new(StreamBody::new(frames))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn only_consensus_stays_on_the_runtime_of_the_connection() {
        let workers = Builder::new_multi_thread()
            .worker_threads(1)
            .build()
            .unwrap();
        let consensus = Builder::new_current_thread().build().unwrap();
        let name_runtime = |_| async {
            let id = Handle::current().id().to_string();
            Ok::<_, Infallible>(Response::new(Body::new(id)))
        };
        let service = Handoff {
            inner: tower::service_fn(name_runtime),
            workers: workers.handle().clone(),
        };
        for (path, runtime) in [
            ("/quorate.raft.v1.PeerService/StreamAppend", &consensus),
            ("/quorate.raft.v1.PeerService/Report", &workers),
            ("/quorate.v1.VerdictService/GetStatus", &workers),
        ] {
            let request = Request::post(path).body(Body::empty()).unwrap();
            let response = consensus
                .block_on(service.clone().oneshot(request))
                .unwrap();
            let named = consensus.block_on(response.into_body().collect()).unwrap();
            assert_eq!(
                named.to_bytes(),
                runtime.handle().id().to_string(),
                "{path}"
            );
        }
    }
}
