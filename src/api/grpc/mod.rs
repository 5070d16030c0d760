//! The public API (`quorate.v1`): who may call what, and the cluster behind it.
//!
//! ```text
//! TLS ─▶ role of the certificate (auth) ─▶ fields of the request (parse) ─▶ Operations ─▶ messages (answers)
//!                                                                                       └▶ canonical codes (errors)
//! ```
//! The servers only translate: [`crate::operations`] makes every change that a person asks for, and lists read the state through
//! [`Cluster`]. They never see the consensus engine or a provider's credentials. `grpc.health.v1`
//! and reflection are served too, behind the same check.

mod admin;
mod answers;
pub(crate) mod audit;
pub mod auth;
mod availability;
pub(crate) mod briefing;
mod drains;
pub mod errors;
mod handoff;
pub mod history;
mod incidents;
mod lease;
mod leaving;
mod manual_switch;
mod open_calls;
pub(crate) mod parse;
mod provider_test;
mod providers;
mod replication;
mod status;
pub mod verdict;
mod watchdog_reports;
mod watchdogs;
mod watchers;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, future::BoxFuture};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{service::Routes, transport::Server};
use tonic_health::{ServingStatus, server::HealthReporter};
use tower::layer::layer_fn;

pub use quorate_proto::errors::Violation;

use crate::cluster::Cluster;
use crate::connections::{Limits, VerifiedConnection, verified};
use crate::operations::Operations;
use quorate_base::runtime::{Listener, run_on};
use quorate_base::tls::PeerTls;
use quorate_proto::v1::FILE_DESCRIPTOR_SET;
use quorate_proto::v1::admin_service_server::AdminServiceServer;
use quorate_proto::v1::history_service_server::HistoryServiceServer;
use quorate_proto::v1::lease_service_server::LeaseServiceServer;
use quorate_proto::v1::verdict_service_server::VerdictServiceServer;
use quorate_proto::v1::watchdog_service_server::WatchdogServiceServer;
use quorate_rules::ClusterId;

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
    let operations = Arc::new(Operations::new(cluster.clone()));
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
            WatchdogServiceServer::new(watchdogs::Watchdogs {
                cluster: cluster.clone(),
                operations: operations.clone(),
            })
            .max_decoding_message_size(lease::MESSAGE_LIMIT),
        )
        .add_service(
            AdminServiceServer::new(admin::Admin {
                cluster,
                operations,
            })
            .max_decoding_message_size(MESSAGE_LIMIT),
        )
        .add_service(health_server)
        .add_service(reflection().build_v1()?)
        .add_service(reflection().build_v1alpha()?);
    Ok(Api { routes, health })
}

/// Sets what `grpc.health.v1` answers: a node serves while it is [`crate::standing::Standing::Current`].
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

/// Where a node serves gRPC.
pub struct Port {
    pub listener: Listener,
    /// Serves the connections of nodes. Handshakes and people stay on the runtime that calls [`serve`].
    pub consensus: Handle,
}

/// Serves routes over mutual TLS until `shutdown`, then lets open calls finish. Each call is checked against the table in
/// [`auth`], and against the revocations that `node` knows. New connections use the newest `tls`.
pub async fn serve(
    port: Port,
    tls: watch::Receiver<PeerTls>,
    limits: Limits,
    cluster: ClusterId,
    node: Arc<dyn Cluster>,
    routes: Routes,
    shutdown: impl Future<Output = ()>,
) -> Result<(), tonic::transport::Error> {
    let stop = CancellationToken::new();
    let server = || {
        // `limits` bounds the connections in this channel.
        let (sender, connections) = mpsc::unbounded_channel::<VerifiedConnection>();
        let connections = UnboundedReceiverStream::new(connections).map(std::io::Result::Ok);
        let workers = Handle::current();
        let serving: BoxFuture<'static, _> = Box::pin(
            Server::builder()
                .max_concurrent_streams(STREAMS_LIMIT)
                .http2_max_header_list_size(HEADERS_LIMIT)
                .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
                .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
                .layer(layer_fn(move |inner| handoff::Handoff {
                    inner,
                    workers: workers.clone(),
                }))
                .layer(auth::layer(cluster.clone(), node.clone()))
                .layer(open_calls::OpenCallsLayer::default())
                .add_routes(routes.clone())
                .serve_with_incoming_shutdown(connections, stop.clone().cancelled_owned()),
        );
        (sender, serving)
    };
    let (people, serving_people) = server();
    let (nodes, serving_nodes) = server();

    let sorting = async {
        let mut accepted =
            std::pin::pin!(verified(port.listener, tls, limits).take_until(shutdown));
        while let Some(Ok(mut connection)) = accepted.next().await {
            let server = if connection.is_peer() {
                // Without a free descriptor the socket stays where it is, and still works.
                let _ = connection.socket().move_to(&port.consensus);
                &nodes
            } else {
                &people
            };
            // A server that no longer receives has returned its error.
            let _ = server.send(connection);
        }
        stop.cancel();
        Ok(())
    };
    tokio::try_join!(
        sorting,
        serving_people,
        run_on(&port.consensus, serving_nodes)
    )
    .map(drop)
}
