//! One request and its response on an open connection.
//!
//! The head is limited by hyper's buffer, the whole answer by the connection, and the time by the caller's deadline.

use std::error::Error;
use std::io;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};

use super::response::{Expectation, Reply};
use super::tolerant::Tolerant;
use crate::probe::answer::{Failure, Stage};
use crate::probe::tls;
use crate::runtime::Connection;

/// The longest head of a response that is read, in bytes.
const HEAD_LIMIT: u32 = 64 * 1024;
/// How many headers it may have. Sites with many cookies exceed hyper's 100.
const HEADERS_LIMIT: usize = 1_000;
/// Each informational response (RFC 9110 §15.2) counts as this many bytes, so that a server can send only a few.
const INFORMATION_COST: usize = 16 * 1024;

pub async fn http1(
    stream: Connection,
    mut request: Request<Full<Bytes>>,
    expectation: &Expectation<'_>,
) -> Result<Reply, Failure> {
    expectation.progress.enter(Stage::Waiting);
    let received = expectation.progress.clone();
    hyper::ext::on_informational(&mut request, move |_| received.receive(INFORMATION_COST));
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(HEAD_LIMIT as usize)
        .max_headers(HEADERS_LIMIT)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        // Some old servers know only `Host`, not `host`.
        .title_case_headers(true)
        .handshake(TokioIo::new(Tolerant::http1(stream)))
        .await
        .map_err(not_http)?;
    let exchange = async {
        let response = sender.send_request(request).await.map_err(not_http)?;
        expectation.read(response).await
    };
    beside(exchange, connection).await
}

/// Without TLS, this is HTTP/2 with prior knowledge (RFC 9113 §3.3).
pub async fn http2(
    stream: Connection,
    request: Request<Full<Bytes>>,
    expectation: &Expectation<'_>,
) -> Result<Reply, Failure> {
    expectation.progress.enter(Stage::Waiting);
    let not_http2 = |error| match not_http(error) {
        Failure::NotHttp(why) => {
            Failure::NotHttp(format!("the server does not speak HTTP/2 ({why})"))
        }
        other => other,
    };
    let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
        .max_header_list_size(HEAD_LIMIT)
        .handshake(TokioIo::new(Tolerant::http2(stream)))
        .await
        .map_err(not_http2)?;
    let exchange = async {
        let response = sender.send_request(request).await.map_err(not_http2)?;
        expectation.read(response).await
    };
    beside(exchange, connection).await
}

/// Runs the exchange, while the same task drives its connection.
async fn beside<T>(exchange: impl Future<Output = T>, connection: impl Future) -> T {
    let mut exchange = std::pin::pin!(exchange);
    tokio::select! {
        biased;
        result = &mut exchange => return result,
        // A server that closes at once ends the connection first. What it sent can still be read.
        _ = connection => {}
    }
    exchange.await
}

/// The failure for an error of hyper. Its messages are precise and repeat nothing that was received.
pub(super) fn not_http(error: hyper::Error) -> Failure {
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
