//! The status page: what a person wants to know and to do at 3 a.m., from any node.
//!
//! ```text
//! findings ─┬▶ a row for each service ─▶ overview and summary, shared ─▶ /overview of a viewer ─▶ page.js
//!           └▶ details of the service that is open ──────────────────────────▲
//! ```
//! The core decides what is wrong. This module words it, and the browser arranges it.
//! A button posts an errand, which the leader runs for the person who has signed in.
//! The page is a few plain files in the binary. It loads nothing from elsewhere, and the browser runs no other script on it.

mod access;
mod checks;
mod clock;
mod cluster;
mod commands;
mod cookie;
mod details;
mod errands;
mod grid;
mod incidents;
mod overview;
mod placement;
mod query;
mod timeline;
mod viewer;

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::Router;
use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{HeaderMap, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::sleep;

pub use access::Access;
pub use errands::run_relayed_errand;

use super::http::LIFETIME;
use crate::cluster::Cluster;
use crate::operations::sign_in::Visitor;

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

/// What a browser needs to sign in. An errand has its own check.
const OPEN_PATHS: [&str; 5] = [
    "/sign-in",
    "/sign-in.js",
    "/errand.js",
    "/page.css",
    "/errand",
];
const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const FILES: [(&str, &str, &str); 7] = [
    ("/", HTML, include_str!("page.html")),
    (
        "/page.css",
        "text/css; charset=utf-8",
        include_str!("page.css"),
    ),
    ("/page.js", SCRIPT, include_str!("page.js")),
    ("/deeds.js", SCRIPT, include_str!("deeds.js")),
    ("/errand.js", SCRIPT, include_str!("errand.js")),
    ("/sign-in", HTML, include_str!("sign-in.html")),
    ("/sign-in.js", SCRIPT, include_str!("sign-in.js")),
];

/// What decides whether a request may pass.
#[derive(Clone)]
struct Door {
    cluster: Arc<dyn Cluster>,
    access: watch::Receiver<Access>,
}

impl Door {
    fn check(&self, path: &str, headers: &HeaderMap) -> Result<(), Box<Response>> {
        let access = self.access.borrow();
        let is_signed_in =
            || cookie::tokens(headers).any(|it| Visitor::of(&*self.cluster, it).is_some());
        if access.takes_sign_ins() && (OPEN_PATHS.contains(&path) || is_signed_in()) {
            return Ok(());
        }
        access.check(headers)
    }
}

/// The page and its events, for those who have access.
pub fn routes(cluster: Arc<dyn Cluster>, access: watch::Receiver<Access>) -> Router {
    let mut routes = Router::new()
        .route("/overview", get(viewer::events))
        .with_state(Arc::new(viewer::Shared::new(cluster.clone())))
        .route(
            "/errand",
            post(errands::receive).layer(DefaultBodyLimit::max(errands::LIMIT)),
        )
        .with_state(cluster.clone());
    for (path, kind, text) in FILES {
        routes = routes.route(
            path,
            get(move || async move { ([(header::CONTENT_TYPE, kind)], text) }),
        );
    }
    routes.layer(from_fn_with_state(Door { cluster, access }, guard))
}

/// Lets a request pass if it may see the page, and adds the headers that protect the page in the browser.
async fn guard(State(door): State<Door>, request: Request, next: Next) -> Response {
    let headers = request.headers().clone();
    let mut response = match door.check(request.uri().path(), &headers) {
        Ok(()) => end_with_access(next.run(request).await, door, headers),
        Err(refusal) => *refusal,
    };
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-store"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response
            .headers_mut()
            .insert(name, header::HeaderValue::from_static(value));
    }
    response
}

/// Ends a stream of events as soon as its request would be refused, as after a change of the password or a revocation.
fn end_with_access(response: Response, door: Door, request: HeaderMap) -> Response {
    let kind = response.headers().get(header::CONTENT_TYPE);
    if kind.is_none_or(|kind| kind != EVENTS) {
        return response;
    }
    let may_go_on = move |_: &_| std::future::ready(door.check("", &request).is_ok());
    response.map(|events| Body::from_stream(events.into_data_stream().take_while(may_go_on)))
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
