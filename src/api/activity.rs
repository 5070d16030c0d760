//! Is this region the active one? For load balancers and for jobs, over HTTP.
//!
//! `…/active` is for traffic. A node without a leader goes on with what it knew last, and says how old that is: two regions that serve
//! are better than none. A node that knows that the cluster goes on without it answers neither question.
//!
//! `…/lease` is for jobs, which must run in one region only. A quorum confirms each answer, and [`JobLease`] says who gets it.
//! A lease also names the last *gap*, the time in which jobs may have run nowhere. A scheduler can catch up on it.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State as Shared};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::standing::Standing;
use quorate_rules::{
    Briefing, Epoch, JobLease, LeaseKind, LogTime, NoLease, RegionName, ServiceName, ServiceState,
    WatchdogId, clip, millis,
};
use quorate_telling::ClusterState;

/// Why the answer for a region is not HTTP 200.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Refusal {
    NoService(String),
    NoRegion(String),
    /// Another region is active, or this one has to wait.
    Standby(String),
    /// This node cannot tell.
    Unknown(String),
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let (status, why, is_known) = match self {
            Self::NoService(why) | Self::NoRegion(why) => (StatusCode::NOT_FOUND, why, true),
            Self::Standby(why) => (StatusCode::SERVICE_UNAVAILABLE, why, true),
            Self::Unknown(why) => (StatusCode::SERVICE_UNAVAILABLE, why, false),
        };
        (status, Json(json!({ "why": why, "is_known": is_known }))).into_response()
    }
}

pub fn router(cluster: Arc<dyn Cluster>) -> Router {
    Router::new()
        .route("/v1/services/{service}/regions/{region}", get(region))
        .route(
            "/v1/services/{service}/regions/{region}/active",
            get(active),
        )
        .route("/v1/services/{service}/regions/{region}/lease", get(lease))
        .with_state(cluster)
}

/// How many services a refusal lists. gRPC sends it in a header.
const NAMED_SERVICES: usize = 20;
/// In characters.
const SERVER_NAME_LIMIT: usize = 300;

type Names = Path<(String, String)>;

/// What the service file says of a region, so that an application can compare its own settings.
async fn region(
    Shared(cluster): Shared<Arc<dyn Cluster>>,
    Path(names): Names,
) -> Result<Json<Value>, Refusal> {
    refuse_if_retired(&*cluster)?;
    let mut answer = Err(Refusal::Unknown("the state was not shown".into()));
    cluster.with_state(&mut |state, _| {
        answer = find(state, &names).map(|(service, region)| {
            let region = service.config().region(&region);
            let table = region.and_then(|region| region.dynamodb.as_ref());
            json!({ "dynamodb": table.map(|it| json!({ "table": it.table, "region": it.region })) })
        });
    });
    answer.map(Json)
}

async fn active(
    Shared(cluster): Shared<Arc<dyn Cluster>>,
    Path(names): Names,
) -> Result<Json<Value>, Refusal> {
    refuse_if_retired(&*cluster)?;
    let mut answer = Err(Refusal::Unknown("the state was not shown".into()));
    cluster.with_state(&mut |state, read| {
        answer =
            find(state, &names).and_then(|(service, region)| match service.answered_region() {
                Some(_) if service.is_active(&region) => {
                    Ok(json!({ "epoch": service.epoch(), "age_ms": read.age_ms }))
                }
                Some(active) => Err(Refusal::Standby(format!("{active} is active"))),
                None => Err(Refusal::Unknown("no region is active yet".into())),
            });
    });
    answer.map(Json)
}

/// A new CA waits for the servers that may trust only the old one.
pub(super) fn note_server(cluster: &dyn Cluster, headers: &HeaderMap) {
    if let Some(holders) = cluster.lease_holders() {
        let server = headers.get("quorate-server");
        let server = server.and_then(|name| name.to_str().ok());
        holders.note(&clip(server.unwrap_or("http"), SERVER_NAME_LIMIT), None);
    }
}

async fn lease(
    Shared(cluster): Shared<Arc<dyn Cluster>>,
    Path(names): Names,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let began = Instant::now();
    note_server(&*cluster, &headers);
    let reading = confirm_lease(&*cluster, &names, LeaseKind::Jobs, None).await?;
    let epoch = match reading.epoch {
        Ok(epoch) => epoch,
        Err(why @ (NoLease::HeldBy(_) | NoLease::Standby(_))) => {
            return Err(Refusal::Standby(why.to_string()));
        }
        // No other region does the work meanwhile, so the caller must not drop its copy of a job.
        Err(why) => {
            let body = json!({ "why": why.to_string(), "is_known": true, "is_vacant": true });
            return Ok((StatusCode::SERVICE_UNAVAILABLE, Json(body)).into_response());
        }
    };

    // The lease counts from the start of the request, so subtract the time that has passed.
    let left = reading.length.saturating_sub(began.elapsed());
    let mut answer = json!({ "epoch": epoch, "expires_in_ms": millis(left), "length_ms": millis(reading.length) });
    if let Some(gap) = reading.gap {
        let ago = |at: LogTime| millis(reading.now.since(at));
        answer["gap"] = json!({ "began_ms_ago": ago(gap.start), "ended_ms_ago": ago(gap.end) });
    }
    Ok(Json(answer).into_response())
}

/// What a state says about a region's lease. Only the result of [`confirm_lease`] gives one.
pub(super) struct LeaseReading {
    pub service: ServiceName,
    pub region: RegionName,
    pub epoch: Result<Epoch, NoLease>,
    pub length: Duration,
    pub briefing: Option<Briefing>,
    pub applied_index: u64,
    gap: Option<Range<LogTime>>,
    now: LogTime,
}

impl LeaseReading {
    pub fn of(
        state: &ClusterState,
        names: &(String, String),
        kind: LeaseKind,
        watchdog: Option<&WatchdogId>,
    ) -> Result<Self, Refusal> {
        let (service, region) = match find(state, names) {
            // This answer would end the promises on which a primary may be writing.
            Err(Refusal::NoService(why) | Refusal::NoRegion(why))
                if watchdog.is_some() && state.is_restore_unconfirmed() =>
            {
                return Err(Refusal::Unknown(format!("the backup may be old: {why}")));
            }
            found => found?,
        };
        let now = state.log_time();
        let grant = service.grant_lease(kind, &region, now);
        let configured = service.config().policy.lease_length();
        Ok(Self {
            service: service.config().name.clone(),
            length: grant.as_ref().map_or(configured, |grant| grant.length),
            epoch: grant.map(|grant| grant.epoch),
            briefing: watchdog.map(|id| service.brief(id, now)),
            applied_index: state.position().index,
            gap: service.lease().and_then(JobLease::gap),
            region,
            now,
        })
    }
}

/// Reads a lease with all that keeps two regions from holding it. HTTP and gRPC both use this.
pub(super) async fn confirm_lease(
    cluster: &dyn Cluster,
    names: &(String, String),
    kind: LeaseKind,
    watchdog: Option<&WatchdogId>,
) -> Result<LeaseReading, Refusal> {
    cluster
        .catch_up_with_decisions()
        .await
        .map_err(|why| Refusal::Unknown(why.to_string()))?;
    // Not with `read`, where a renewal would wait behind other clients.
    let mut reading = Err(Refusal::Unknown("the state was not shown".into()));
    cluster.with_state(&mut |state, _| reading = LeaseReading::of(state, names, kind, watchdog));
    let reading = reading?;

    // The quorum that confirmed the read may be one of lost nodes, beside a restored cluster.
    if !cluster.wait_for_fences(&reading.service).await {
        let why = "this node has not read the service's markers yet";
        return Err(Refusal::Unknown(why.into()));
    }
    refuse_if_retired(cluster)?;
    Ok(reading)
}

pub(super) fn refuse_if_retired(cluster: &dyn Cluster) -> Result<(), Refusal> {
    match cluster.standing() {
        Standing::Retired(why) => Err(Refusal::Unknown(why.to_string())),
        Standing::Current | Standing::Stale => Ok(()),
    }
}

fn find<'s>(
    state: &'s ClusterState,
    names: &(String, String),
) -> Result<(&'s ServiceState, RegionName), Refusal> {
    let list = |names: Vec<String>| {
        if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(", ")
        }
    };
    let service = names
        .0
        .parse::<ServiceName>()
        .ok()
        .and_then(|name| state.services().get(&name))
        .ok_or_else(|| {
            let first = state.services().keys().take(NAMED_SERVICES);
            let mut known = list(first.map(ToString::to_string).collect());
            if let more @ 1.. = state.services().len().saturating_sub(NAMED_SERVICES) {
                known += &format!(" and {more} more");
            }
            Refusal::NoService(format!(
                "there is no service {:?}; the services are: {known}",
                names.0
            ))
        })?;
    let region = service
        .config()
        .regions
        .iter()
        .map(|region| &region.name)
        .find(|name| name.as_str() == names.1);
    let region = region.ok_or_else(|| {
        let known = list(
            service
                .config()
                .regions
                .iter()
                .map(|region| region.name.to_string())
                .collect(),
        );
        Refusal::NoRegion(format!(
            "{} has no region {:?}; its regions are: {known}",
            names.0, names.1
        ))
    })?;
    Ok((service, region.clone()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_rules::Outcome;
    use quorate_telling::fixtures::{Cluster, service};

    #[test]
    fn the_gap_lasts_from_the_outage_or_the_switch_to_the_first_lease() {
        let mut cluster = Cluster::serving(&[service("app", &["west", "east"])]);
        let gap = |cluster: &Cluster| {
            cluster
                .service("app")
                .lease()
                .unwrap()
                .gap()
                .map(|gap| gap.start.0..gap.end.0)
        };
        let switch = |cluster: &mut Cluster, after: u64, to: &str| {
            cluster.pass_time(Duration::from_secs(after));
            cluster.apply(cluster.manual("app", to, &[]));
            cluster.settle("app");
        };
        assert_eq!(gap(&cluster), None, "no job ran before the adoption");
        switch(&mut cluster, 100, "east");
        assert_eq!(gap(&cluster), Some(100_000..131_000));
        switch(&mut cluster, 20, "west");
        assert_eq!(
            gap(&cluster),
            Some(100_000..120_000),
            "east never got a lease, so west need not wait"
        );

        cluster.pass_time(Duration::from_secs(180));
        for node in 1..=3 {
            cluster.sees(node, 0, Outcome::Fail, 3);
        }
        cluster.pass_time(Duration::from_secs(60));
        cluster.step();
        cluster.settle("app");
        assert_eq!(
            gap(&cluster),
            Some(283_000..391_000),
            "from before the verdict at 300 s"
        );
    }
}
