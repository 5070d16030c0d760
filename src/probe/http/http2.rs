//! One request and its response in HTTP/2. Without TLS, this is HTTP/2 with prior knowledge (RFC 9113 §3.3).

use std::error::Error;
use std::io;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};

use super::body::Body;
use super::response::{Expectation, HEAD_LIMIT, Reply};
use crate::answer::{BODY_LIMIT, Failure, Stage};
use crate::tls;
use quorate_base::runtime::Connection;

pub async fn exchange(
    stream: Connection,
    request: Request<Bytes>,
    expectation: &Expectation<'_>,
) -> Result<Reply, Failure> {
    expectation.progress.enter(Stage::Waiting);
    // A server of HTTP/1.1 may answer, or only close.
    let unanswered = |error| match failure(&error) {
        refusal @ Failure::Tls(_) => refusal,
        other => Failure::NotHttp2(Box::new(other)),
    };
    // Both are boxed: the compiler cannot tell that hyper's futures around a `dyn` connection are `Send` within an `async fn`.
    let (mut sender, connection) = handshake(stream).await.map_err(unanswered)?;
    let mut exchange = std::pin::pin!(async {
        let response = sender.send_request(request.map(Full::new)).await;
        let (head, body) = response.map_err(unanswered)?.into_parts();
        expectation
            .read(head.status, &head.headers, read(body))
            .await
    });
    tokio::select! {
        biased;
        result = &mut exchange => return result,
        // A server that closes at once ends the connection first. What it sent can still be read.
        _ = connection => {}
    }
    exchange.await
}

type Handshake = hyper::Result<(
    SendRequest<Full<Bytes>>,
    BoxFuture<'static, hyper::Result<()>>,
)>;

fn handshake(stream: Connection) -> BoxFuture<'static, Handshake> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.max_header_list_size(u32::try_from(HEAD_LIMIT).unwrap_or(u32::MAX));
    let handshake = builder.handshake(TokioIo::new(stream));
    handshake
        .map_ok(|(sender, connection)| (sender, connection.boxed()))
        .boxed()
}

async fn read(mut body: Incoming) -> Result<Body, Failure> {
    let mut bytes = Vec::new();
    while bytes.len() <= BODY_LIMIT
        && let Some(frame) = body.frame().await
    {
        if let Ok(data) = frame.map_err(|error| failure(&error))?.into_data() {
            bytes.extend_from_slice(&data);
        }
    }
    Ok(Body::new(bytes))
}

/// hyper's own messages repeat nothing that was received.
fn failure(error: &hyper::Error) -> Failure {
    let Some(cause) = error
        .source()
        .and_then(|cause| cause.downcast_ref::<io::Error>())
    else {
        return Failure::NotHttp(error.to_string());
    };
    match cause.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(reason) => tls::failure(reason),
        None => Failure::Broken(io::Error::new(cause.kind(), cause.to_string())),
    }
}
