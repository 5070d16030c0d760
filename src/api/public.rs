//! The public port: whether a region is active, for the health checks of a DNS provider. It serves nothing else.
//!
//! Such checks come from the whole internet and can send no token. So the port knows only services without records, and its answers
//! have no names and no reasons.
//!
//! A node without a quorum goes on with what it knew last. If it fell silent, the loss of two nodes would lose the decision too.
//! Only a node that knows that the cluster goes on without it names no region.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State as Shared};
use axum::http::{StatusCode, header};
use axum::middleware::map_response;
use axum::response::Response;
use axum::routing::get;

use crate::cluster::Cluster;
use crate::standing::Standing;
use quorate_rules::{RegionName, ServiceName};
use quorate_telling::ClusterState;

type Answer = (StatusCode, &'static str);

const ACTIVE: Answer = (StatusCode::OK, "active\n");
const STANDBY: Answer = (StatusCode::SERVICE_UNAVAILABLE, "standby\n");
const UNKNOWN: Answer = (StatusCode::SERVICE_UNAVAILABLE, "unknown\n");
/// The same for a service with records as for one that does not exist.
const NOT_FOUND: Answer = (StatusCode::NOT_FOUND, "not found\n");

/// The one route.
pub fn router(cluster: Arc<dyn Cluster>) -> Router {
    Router::new()
        .route(
            "/v1/services/{service}/regions/{region}/active",
            get(active),
        )
        .fallback(async || NOT_FOUND)
        .layer(map_response(answer_once))
        .with_state(cluster)
}

async fn active(
    Shared(cluster): Shared<Arc<dyn Cluster>>,
    Path((service, region)): Path<(String, String)>,
) -> Answer {
    let (Ok(service), Ok(region)) = (service.parse(), region.parse()) else {
        return NOT_FOUND;
    };
    let mut found = UNKNOWN;
    cluster.with_state(&mut |state, _| found = answer(state, &service, &region));
    if found != NOT_FOUND && matches!(cluster.standing(), Standing::Retired(_)) {
        return UNKNOWN;
    }
    found
}

fn answer(state: &ClusterState, service: &ServiceName, region: &RegionName) -> Answer {
    let Some(service) = state.services().get(service) else {
        return NOT_FOUND;
    };
    if service.config().has_records() || service.config().region(region).is_none() {
        return NOT_FOUND;
    }
    match service.answered_region() {
        Some(active) if active == region => ACTIVE,
        Some(_) => STANDBY,
        None => UNKNOWN,
    }
}

/// No cache may keep an answer. And each request costs a connection, so the limit on connections also limits requests.
async fn answer_once(mut response: Response) -> Response {
    for (name, value) in [
        (header::CACHE_CONTROL, "no-store"),
        (header::CONNECTION, "close"),
    ] {
        let value = header::HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}
