//! The status page: what a person wants to know at 3 a.m., read-only, from any node.
//!
//! ```text
//! findings ─┬▶ a row for each service ─▶ overview and summary, shared ─▶ /overview of a viewer ─▶ page.js
//!           └▶ details of the service that is open ──────────────────────────▲
//! ```
//! The core decides what is wrong. This module words it, and the browser arranges it.
//! The page is three plain files in the binary. It loads nothing from elsewhere, and the browser runs no other script on it.

mod access;
mod checks;
mod clock;
mod cluster;
mod commands;
mod details;
mod overview;
mod placement;
mod query;
mod timeline;
mod viewer;

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::sleep;

pub use access::Access;

use super::http::LIFETIME;
use crate::cluster::Cluster;

/// How often viewers get what changed.
const INTERVAL: Duration = Duration::from_secs(1);
/// A stream of events ends cleanly before its connection reaches its time limit. The browser then opens the next one.
const STREAM_LIFETIME: Duration = LIFETIME.saturating_sub(Duration::from_secs(10));
/// How long a browser waits before that, in ms.
const RETRY: &str = "retry: 500\n\n";
const EVENTS: &str = "text/event-stream";
/// The browser loads and runs nothing but the files of this page.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The page and its events, for those who have access.
pub fn routes(cluster: Arc<dyn Cluster>, access: watch::Receiver<Access>) -> Router {
    let file = |kind: &'static str, text: &'static str| {
        get(move || async move { ([(header::CONTENT_TYPE, kind)], text) })
    };
    Router::new()
        .route(
            "/",
            file("text/html; charset=utf-8", include_str!("page.html")),
        )
        .route(
            "/page.css",
            file("text/css; charset=utf-8", include_str!("page.css")),
        )
        .route(
            "/page.js",
            file("text/javascript; charset=utf-8", include_str!("page.js")),
        )
        .route("/overview", get(viewer::events))
        .with_state(Arc::new(viewer::Shared::new(cluster)))
        .layer(from_fn_with_state(access, guard))
}

/// Lets a request pass if it may see the page, and adds the headers that protect the page in the browser.
async fn guard(
    State(access): State<watch::Receiver<Access>>,
    request: Request,
    next: Next,
) -> Response {
    let checked = access.borrow().check(request.headers());
    let headers = request.headers().clone();
    let mut response = match checked {
        Ok(()) => end_with_access(next.run(request).await, access, headers),
        Err(refusal) => *refusal,
    };
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-store"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response
            .headers_mut()
            .insert(name, header::HeaderValue::from_static(value));
    }
    response
}

/// Ends a stream of events as soon as its request would be refused, as after a change of the password.
fn end_with_access(
    response: Response,
    mut access: watch::Receiver<Access>,
    request: HeaderMap,
) -> Response {
    let kind = response.headers().get(header::CONTENT_TYPE);
    if kind.is_none_or(|kind| kind != EVENTS) {
        return response;
    }
    let refused = async move {
        let is_refused = |access: &Access| access.check(&request).is_err();
        if access.wait_for(is_refused).await.is_err() {
            // Nothing can change the access any more.
            std::future::pending::<()>().await;
        }
    };
    response.map(|events| Body::from_stream(events.into_data_stream().take_until(refused)))
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("these types have names as keys")
}

/// Answers with server-sent events.
fn event_stream(updates: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    let events = stream::iter([Bytes::from_static(RETRY.as_bytes())]).chain(updates);
    let events = events
        .take_until(Box::pin(sleep(STREAM_LIFETIME)))
        .map(Ok::<_, Infallible>);
    // The next stream needs a connection that lasts as long as this one.
    let headers = [
        (header::CONTENT_TYPE, EVENTS),
        (header::CONNECTION, "close"),
    ];
    (headers, Body::from_stream(events)).into_response()
}
