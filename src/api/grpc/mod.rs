//! The public API (`quorate.v1`): who may call what, and the cluster behind it.
//!
//! ```text
//! TLS ─▶ role of the certificate (auth) ─▶ verdict / admin: proto to domain and back (convert) ─▶ dyn Cluster
//!                                              every refusal becomes a canonical code (errors)
//! ```
//! The servers read the state through [`Cluster`] and propose actions to it. They refuse only what the state cannot judge, such
//! as a failing probe that nobody confirmed. They never see the consensus engine or a provider's credentials. `grpc.health.v1`
//! and reflection are served too, behind the same check.

pub mod admin;
mod audit;
pub mod auth;
mod briefing;
pub mod cluster;
mod confirmation;
mod consequences;
pub(super) mod convert;
mod drains;
mod drill;
pub mod errors;
#[cfg(feature = "testing")]
#[path = "../../../tests/fuzz/targets/grpc.rs"]
pub mod fuzz;
pub mod history;
mod holds;
mod home;
mod incidents;
mod lease;
mod lease_changes;
mod open_calls;
mod preview;
mod provider_test;
mod providers;
mod regions;
mod removal;
mod replication;
mod servers;
mod signs;
mod standing;
mod status;
pub(super) mod steps;
pub mod verdict;
mod watchdogs;
mod without_records;

use std::{future::Future, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::{service::Routes, transport::Server};
use tonic_health::{ServingStatus, server::HealthReporter};

pub use audit::run_audited;
pub use cluster::{Cluster, ClusterError, VersionChange};
pub use quorate_proto::errors::Violation;
pub use quorate_proto::v1::{Consistency, ReadInfo};
pub use quorate_proto::{MAX_STATE_AGE, SCRATCH_LABEL};
pub use standing::{Retirement, STANDING_INTERVAL, Standing};

use crate::connections::{Limits, verified};
use quorate_base::runtime::Listener;
use quorate_base::tls::PeerTls;
use quorate_core::{ClusterId, human_duration};
use quorate_proto::v1::admin_service_server::AdminServiceServer;
use quorate_proto::v1::history_service_server::HistoryServiceServer;
use quorate_proto::v1::lease_service_server::LeaseServiceServer;
use quorate_proto::v1::verdict_service_server::VerdictServiceServer;
use quorate_proto::v1::watchdog_service_server::WatchdogServiceServer;
use quorate_proto::v1::{self, FILE_DESCRIPTOR_SET};
use quorate_stored::upgrade::names::json::OutdatedKeys;

/// The names under which `grpc.health.v1` answers; the empty one is the node as a whole.
pub const HEALTH_NAMES: [&str; 3] = ["", "quorate.v1.VerdictService", "quorate.v1.AdminService"];
/// The largest request headers, in bytes.
const HEADERS_LIMIT: u32 = 16 * 1024;
/// How many calls one connection may have open.
const STREAMS_LIMIT: u32 = 256;
/// The longest request, in bytes: a service file and some more.
const MESSAGE_LIMIT: usize = (1 << 20) + (64 << 10);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The API of one node, ready to be served.
pub struct Api {
    /// The public services; the node adds the one for its peers.
    pub routes: Routes,
    /// What `grpc.health.v1` answers: set it with [`set_health`].
    pub health: HealthReporter,
}

/// The API in front of `cluster`. `grpc.health.v1` answers `NOT_SERVING` at first. Streams end when `shutdown` is cancelled.
///
/// The box keeps the servers' code in this crate: every crate that awaits an `async fn` compiles it again.
pub fn api(
    cluster: Arc<dyn Cluster>,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<Api, tonic_reflection::server::Error>> {
    Box::pin(assemble(cluster, shutdown))
}

async fn assemble(
    cluster: Arc<dyn Cluster>,
    shutdown: CancellationToken,
) -> Result<Api, tonic_reflection::server::Error> {
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            // The details of errors, such as `google.rpc.ErrorInfo`.
            .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
    };
    let (health, health_server) = tonic_health::server::health_reporter();
    set_health(&health, false).await;
    let exports = history::Exports::default();
    let routes = Routes::default()
        .add_service(
            VerdictServiceServer::new(verdict::Verdicts::new(
                cluster.clone(),
                shutdown.clone(),
                exports.clone(),
            ))
            .max_decoding_message_size(MESSAGE_LIMIT),
        )
        .add_service(
            LeaseServiceServer::new(lease::Leases::new(cluster.clone(), shutdown.clone()))
                .max_decoding_message_size(lease::MESSAGE_LIMIT),
        )
        .add_service(
            HistoryServiceServer::new(history::Histories::new(cluster.clone(), shutdown, exports))
                .max_decoding_message_size(MESSAGE_LIMIT),
        )
        .add_service(
            WatchdogServiceServer::new(admin::Admin::new(cluster.clone()))
                .max_decoding_message_size(lease::MESSAGE_LIMIT),
        )
        .add_service(
            AdminServiceServer::new(admin::Admin::new(cluster))
                .max_decoding_message_size(MESSAGE_LIMIT),
        )
        .add_service(health_server)
        .add_service(reflection().build_v1()?)
        .add_service(reflection().build_v1alpha()?);
    Ok(Api { routes, health })
}

/// Sets what `grpc.health.v1` answers: a node serves while it is [`Standing::Current`].
pub async fn set_health(health: &HealthReporter, serving: bool) {
    let status = if serving {
        ServingStatus::Serving
    } else {
        ServingStatus::NotServing
    };
    for name in HEALTH_NAMES {
        health.set_service_status(name, status).await;
    }
}

/// Serves routes over mutual TLS until `shutdown`, then lets open calls finish. Each call is checked against the table in
/// [`auth`], and against the revocations that `node` knows. New connections use the newest `tls`.
pub async fn serve(
    listener: Listener,
    tls: watch::Receiver<PeerTls>,
    limits: Limits,
    cluster: ClusterId,
    node: Arc<dyn Cluster>,
    routes: Routes,
    shutdown: impl Future<Output = ()>,
) -> Result<(), tonic::transport::Error> {
    Server::builder()
        .max_concurrent_streams(STREAMS_LIMIT)
        .http2_max_header_list_size(HEADERS_LIMIT)
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .layer(auth::layer(cluster, node))
        .layer(open_calls::OpenCallsLayer::default())
        .add_routes(routes)
        .serve_with_incoming_shutdown(verified(listener, tls, limits), shutdown)
        .await
}

/// Whether this node follows a leader: its state is fresh.
pub fn ready(cluster: &dyn Cluster) -> Result<(), String> {
    if let Standing::Retired(why) = cluster.standing() {
        return Err(why.to_string());
    }
    let mut age = None;
    cluster.with_state(&mut |_, read| age = read.age_ms.map(Duration::from_millis));
    match age {
        None => Err("this node has not heard from a leader yet".into()),
        Some(age) if age > MAX_STATE_AGE => Err(format!(
            "this node has not heard from a leader for {}",
            human_duration(age)
        )),
        Some(_) => Ok(()),
    }
}

/// The answer of `/v1/verdicts`: `ListVerdicts` with the state that this node has applied.
pub fn verdicts_json(cluster: &dyn Cluster) -> serde_json::Value {
    let mut answer = v1::ListVerdictsResponse::default();
    cluster.with_state(&mut |state, read| {
        answer.verdicts = state
            .services()
            .values()
            .map(|service| convert::service_verdict(state, service))
            .collect();
        answer.read = Some(read);
    });
    if let retired @ Standing::Retired(_) = cluster.standing() {
        for verdict in &mut answer.verdicts {
            retired.limit(verdict);
        }
    }
    let mut json = serde_json::to_value(answer).unwrap_or_default();
    OutdatedKeys::of_verdicts().add_to(&mut json);
    json
}
