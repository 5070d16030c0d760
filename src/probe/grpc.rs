//! The gRPC probe: `grpc.health.v1.Health/Check` on a new connection.
//!
//! The connection is made as for HTTP, with the same addresses, SNI, certificate checks and stages. tonic does the rest.

use std::sync::Mutex;

use http::{HeaderMap, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::metadata::MetadataMap;
use tonic::transport::Endpoint;
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};

use super::answer::{Answer, BODY_LIMIT, Failure, Progress, Stage};
use super::connect::connect;
use super::route::Route;
use quorate_base::runtime::FirstSender;
use quorate_rules::GrpcCheck;

/// Passes if the service is SERVING.
pub(super) async fn check(
    route: &Route,
    check: &GrpcCheck,
    progress: &Progress,
) -> Result<Answer, Failure> {
    let headers = route.headers(&check.access, true)?;
    let stream = connect(
        route,
        &check.target,
        check.tls.as_ref(),
        FirstSender::Client,
        progress,
    )
    .await?;
    progress.enter(Stage::Waiting);
    ask(stream, check, headers).await
}

/// Asks over an open connection.
pub async fn ask<S>(stream: S, check: &GrpcCheck, headers: HeaderMap) -> Result<Answer, Failure>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    // The connector returns the open connection once. A second call is an error, not a second connection.
    let stream = Mutex::new(Some(TokioIo::new(stream)));
    let connector = tower::service_fn(move |_: Uri| {
        let stream = stream.lock().ok().and_then(|mut stream| stream.take());
        async move { stream.ok_or_else(|| std::io::Error::from(std::io::ErrorKind::NotConnected)) }
    });
    // tonic refuses `https` here, because it does not do the TLS. The requests carry the real origin.
    let endpoint = Endpoint::from_static("http://connected").origin(origin(check)?);
    let endpoint = endpoint.user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION")));
    let endpoint = endpoint.map_err(|error| Failure::Unsendable(error.to_string()))?;
    let channel = endpoint.connect_with_connector(connector).await;
    let channel =
        channel.map_err(|_| Failure::Grpc("the server does not speak HTTP/2".to_owned()))?;
    let mut health = HealthClient::new(channel).max_decoding_message_size(BODY_LIMIT);
    let mut request = tonic::Request::new(HealthCheckRequest {
        service: check.service.clone(),
    });
    *request.metadata_mut() = MetadataMap::from_headers(headers);
    let answer = health.check(request).await;
    // The code alone: the message is the server's text, of any length and content.
    let status = answer
        .map_err(|status| Failure::Grpc(format!("status {:?}", status.code())))?
        .into_inner()
        .status();
    Ok(Answer::new((status != ServingStatus::Serving).then(|| {
        Failure::Grpc(format!("{}, expected SERVING", status.as_str_name()))
    })))
}

/// The `:scheme` and `:authority` of requests: the verified name over TLS, else the target.
fn origin(check: &GrpcCheck) -> Result<Uri, Failure> {
    let (scheme, host) = check
        .tls
        .as_ref()
        .map_or(("http", &check.target.host), |tls| {
            ("https", &tls.server_name)
        });
    let host = if host.contains(':') {
        format!("[{host}]")
    } else {
        host.clone()
    };
    let text = format!("{scheme}://{host}:{}/", check.target.port);
    text.parse().map_err(|_| {
        Failure::Unsendable("the server name is not a valid host name or address".to_owned())
    })
}
