//! `/errand`: what a browser asks for. Only the leader can do that, so any other node passes the errand on, with the browser's token.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{cookie, json};
use crate::cluster::{Cluster, ClusterError, Consistency};
use crate::convert::consequences::consequences;
use crate::operations::deeds::{Confirmation, Deed, DeedOutcome, Preview};
use crate::operations::{OperationError, Operations};
use quorate_rules::printable;
use quorate_telling::sentence;

/// The longest request, in bytes: a hundred services with the longest names fit.
pub(super) const LIMIT: usize = 16 * 1024;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) enum Wish {
    /// With the token of a link.
    SignIn(String),
    SignOut,
    Preview(Deed),
    Confirm {
        deed: Deed,
        confirmation: Confirmation,
        reason: String,
    },
}

#[derive(Serialize, Deserialize)]
struct Errand {
    token: Option<String>,
    wish: Wish,
}

#[derive(Serialize, Deserialize)]
struct Outcome {
    status: u16,
    body: Value,
    /// The browser's token from now on. An empty one signs it out.
    token: Option<String>,
}

/// A form of another site cannot send JSON, and its scripts get no permission to.
pub(super) async fn receive(
    State(cluster): State<Arc<dyn Cluster>>,
    headers: HeaderMap,
    Json(wish): Json<Wish>,
) -> Response {
    let name = cluster.membership().cluster;
    let errand = Errand {
        token: cookie::token(&headers, &name).map(str::to_owned),
        wish,
    };
    let outcome = if !is_from_own_page(&headers) {
        Outcome::refusal(
            StatusCode::FORBIDDEN,
            "only the status page itself may ask for this, over HTTPS",
        )
    } else if cluster.redirect_to_leader().is_ok() {
        run(cluster, errand).await
    } else {
        relay(&*cluster, &errand)
            .await
            .unwrap_or_else(|error| Outcome::from(OperationError::from(error)))
    };

    let status = StatusCode::from_u16(outcome.status).unwrap_or(StatusCode::BAD_GATEWAY);
    let cookie = outcome
        .token
        .map(|token| [(header::SET_COOKIE, cookie::set(&name, &token))]);
    (status, cookie, Json(outcome.body)).into_response()
}

/// A proxy may change `Host`, so the browser's own word comes first. It says that only where the connection is secure.
fn is_from_own_page(headers: &HeaderMap) -> bool {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    if let Some(site) = text("sec-fetch-site") {
        return site == "same-origin";
    }
    let Some((origin, host)) = text("origin").zip(text("host")) else {
        return false;
    };
    let is_own = origin.split_once("://").is_some_and(|(_, own)| own == host);
    is_own && origin.parse::<quorate_base::http::BaseUrl>().is_ok()
}

async fn relay(cluster: &dyn Cluster, errand: &Errand) -> Result<Outcome, ClusterError> {
    let outcome = cluster.relay_to_leader(json(errand).into()).await?;
    // The browser's next request must find its sign-in here. If this fails, that request says so.
    let _ = cluster.catch_up(Consistency::Linearizable).await;
    serde_json::from_slice(&outcome).map_err(|_| ClusterError::OutcomeUnknown)
}

/// Runs the errand of another node's visitor. `None` if the bytes are none.
pub async fn run_relayed_errand(cluster: Arc<dyn Cluster>, errand: &[u8]) -> Option<Bytes> {
    let errand = serde_json::from_slice(errand).ok()?;
    Some(json(&run(cluster, errand).await).into())
}

/// The box keeps the operations' code in this crate.
fn run(cluster: Arc<dyn Cluster>, errand: Errand) -> futures::future::BoxFuture<'static, Outcome> {
    Box::pin(async move {
        let outcome = try_run(&Operations::new(cluster), errand).await;
        outcome.unwrap_or_else(Outcome::from)
    })
}

async fn try_run(operations: &Operations, errand: Errand) -> Result<Outcome, OperationError> {
    let token = errand.token.as_deref();
    let done = |token| Outcome {
        status: StatusCode::OK.as_u16(),
        body: json!({}),
        token,
    };
    Ok(match errand.wish {
        Wish::SignIn(link) => done(Some(operations.sign_in(&link).await?)),
        Wish::SignOut => {
            operations.sign_out(token).await?;
            done(Some(String::new()))
        }
        Wish::Preview(deed) => {
            let caller = operations.identify(token).await?;
            let preview = operations.preview_deed(&caller, &deed).await?;
            Outcome::preview(StatusCode::OK, &deed, preview)
        }
        Wish::Confirm {
            deed,
            confirmation,
            reason,
        } => {
            let caller = operations.identify(token).await?;
            match operations
                .do_deed(&caller, deed.clone(), &confirmation, reason)
                .await?
            {
                DeedOutcome::Done => done(None),
                DeedOutcome::Outdated(preview) => {
                    Outcome::preview(StatusCode::CONFLICT, &deed, *preview)
                }
            }
        }
    })
}

impl Outcome {
    fn preview(status: StatusCode, deed: &Deed, preview: Preview) -> Self {
        let following =
            quorate_previews::describe(&consequences(preview.consequences).unwrap_or_default());
        let own = preview.lines.iter().map(String::as_str);
        let lines: Vec<_> = own
            .chain(following.lines())
            .map(|line| printable(line.trim()))
            .collect();
        let body = json!({
            "question": preview.question,
            "lines": lines,
            "needs_reason": deed.needs_reason(),
            "confirmation": preview.confirmation,
        });
        Self {
            status: status.as_u16(),
            body,
            token: None,
        }
    }

    fn refusal(status: StatusCode, why: &str) -> Self {
        Self {
            status: status.as_u16(),
            body: json!({ "error": printable(&sentence(why)) }),
            token: None,
        }
    }
}

impl From<OperationError> for Outcome {
    fn from(error: OperationError) -> Self {
        let status = match error {
            OperationError::Denied(_) => StatusCode::FORBIDDEN,
            OperationError::Cluster(_) => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::UNPROCESSABLE_ENTITY,
        };
        Self::refusal(status, &error.to_string())
    }
}
