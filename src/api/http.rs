//! The HTTP port: `/metrics`, `/livez`, `/readyz`, `/v1/verdicts`, whether a region is [active](super::activity), and the
//! status page. It asks for no certificate. Off loopback, only `/livez` and `/readyz` answer without TLS and a secret.
//!
//! The number of connections, their lifetime and the size of a request's head are limited. Only the page's errands have a body. Slow clients cannot
//! keep others out: see [`connections`](super::connections).

use std::{sync::Arc, time::Duration};

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Request, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use hyper::{body::Incoming, server::conn::http1};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use tracing::debug;

use super::connections::{Places, accept};
use super::host::names_this_machine;
use super::long_text::{Bodies, LongText};
use super::tokens::{self, Tokens};
use quorate_base::runtime::{AcceptedConnection, Listener};

/// The longest that a connection may last.
pub(super) const LIFETIME: Duration = Duration::from_secs(60);
/// How long a request's head may take.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest head, in bytes.
const HEAD_LIMIT: usize = 16 * 1024;
/// How many headers a request may have.
const HEADERS: usize = 64;
/// The text format of Prometheus.
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What the HTTP server answers.
pub trait Answers: Send + Sync + 'static {
    /// Whether this node can answer for the cluster.
    fn ready(&self) -> Result<(), String>;

    /// `/v1/verdicts`, in JSON.
    fn verdicts(&self) -> LongText;

    /// `/metrics`, in the text format of Prometheus.
    fn metrics(&self) -> LongText;
}

/// What the HTTP server serves.
pub struct Routes {
    pub answers: Arc<dyn Answers>,
    /// Routes that check their visitors themselves.
    pub page: Router,
    /// Routes that [`Security`] protects.
    pub for_programs: Router,
}

/// What protects the port.
#[derive(Debug, Clone, Default)]
pub struct Security {
    /// With it, the port speaks HTTPS only.
    pub tls: Option<Arc<ServerConfig>>,
    pub tokens: Tokens,
    /// Whether the port listens at an address that other machines can reach.
    pub is_exposed: bool,
}

impl Security {
    /// The answer to a request that may not use the routes for programs.
    fn refusal(&self, headers: &HeaderMap) -> Option<Response> {
        let forbidden = |why| Some(tokens::cannot_tell(StatusCode::FORBIDDEN, why));
        if self.is_exposed && (self.tls.is_none() || self.tokens.is_empty()) {
            return forbidden(
                "other machines can reach this port, so this route needs TLS and a token: add http_certificate, http_key and \
                 http_token_file to [node] in the node file, and reload the node",
            );
        }
        if !self.tokens.is_empty() {
            return self.tokens.refusal(headers);
        }
        // A foreign website could point its own name at this machine. Browsers always send a host, and HAProxy's checks send none.
        if headers.contains_key(header::HOST) && !names_this_machine(headers) {
            return forbidden(
                "ask this node under an IP address or as localhost. Another name needs a token: add http_token_file to [node] in \
                 the node file",
            );
        }
        None
    }
}

/// Serves at most `limit` connections until `stop`; open connections are dropped then.
pub async fn serve(
    listener: Listener,
    limit: usize,
    routes: Routes,
    security: watch::Receiver<Security>,
    stop: CancellationToken,
) {
    let app = router(routes, security.clone());
    let places = Places::new(limit, Duration::ZERO);
    let serve = |stream| connection(stream, security.borrow().tls.clone(), app.clone());
    tokio::select! {
        never = accept(listener, LIFETIME, |from| places.take(from), serve) => match never {},
        () = stop.cancelled() => {}
    }
}

/// Serves the [public port](super::public) within the same limits. It has places of its own, so a flood there keeps nobody out here.
pub async fn serve_public(listener: Listener, limit: usize, app: Router, stop: CancellationToken) {
    let places = Places::new(limit, Duration::ZERO);
    let serve = |stream| requests(stream, app.clone());
    tokio::select! {
        never = accept(listener, HEAD_TIMEOUT * 2, |from| places.take(from), serve) => match never {},
        () = stop.cancelled() => {}
    }
}

async fn connection(stream: AcceptedConnection, tls: Option<Arc<ServerConfig>>, router: Router) {
    let Some(tls) = tls else {
        return requests(stream, router).await;
    };
    match timeout(HEAD_TIMEOUT, TlsAcceptor::from(tls).accept(stream)).await {
        Ok(Ok(stream)) => requests(stream, router).await,
        Ok(Err(error)) => debug!(%error, "TLS handshake on the HTTP port"),
        Err(_) => debug!("a TLS handshake on the HTTP port took too long"),
    }
}

async fn requests(stream: impl AsyncRead + AsyncWrite + Unpin, router: Router) {
    let service = router.map_request(|request: Request<Incoming>| request.map(Body::new));
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_LIMIT)
        .max_headers(HEADERS)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(service))
        .await;
    if let Err(error) = served {
        debug!(%error, "HTTP connection");
    }
}

fn router(
    Routes {
        answers,
        page,
        for_programs,
    }: Routes,
    security: watch::Receiver<Security>,
) -> Router {
    let with_token = Router::new()
        .route("/metrics", get(metrics))
        .route("/v1/verdicts", get(verdicts))
        .with_state((answers.clone(), Bodies::new()))
        .merge(for_programs)
        .route_layer(from_fn_with_state(security, check_access));
    // Supervisors ask these, and learn nothing about a service.
    let open = Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz));
    open.with_state(answers).merge(with_token).merge(page)
}

async fn check_access(
    State(security): State<watch::Receiver<Security>>,
    request: Request<Body>,
    next: Next,
) -> Response {
    let refusal = security.borrow().refusal(request.headers());
    match refusal {
        Some(refusal) => refusal,
        None => next.run(request).await,
    }
}

async fn metrics(State((answers, bodies)): State<(Arc<dyn Answers>, Bodies)>) -> Response {
    let body = bodies.of(|| answers.metrics()).await;
    ([(header::CONTENT_TYPE, PROMETHEUS)], body).into_response()
}

async fn readyz(State(answers): State<Arc<dyn Answers>>) -> Response {
    match answers.ready() {
        Ok(()) => "ok\n".into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response(),
    }
}

async fn verdicts(State((answers, bodies)): State<(Arc<dyn Answers>, Bodies)>) -> Response {
    let body = bodies.of(|| answers.verdicts()).await;
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

#[cfg(test)]
mod tests {
    use std::iter::once;
    use std::net::SocketAddr;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    struct Fake(Result<(), String>);

    impl Answers for Fake {
        fn ready(&self) -> Result<(), String> {
            self.0.clone()
        }

        fn verdicts(&self) -> LongText {
            Box::new(once(r#"{"verdicts":[]}"#.into()))
        }

        fn metrics(&self) -> LongText {
            Box::new(once("quorate_term 3\n".into()))
        }
    }

    async fn started(ready: Result<(), String>) -> (SocketAddr, CancellationToken) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, stop) = (listener.local_addr().unwrap(), CancellationToken::new());
        let routes = Routes {
            answers: Arc::new(Fake(ready)),
            page: Router::new(),
            for_programs: Router::new(),
        };
        let (_, security) = watch::channel(Security::default());
        tokio::spawn(serve(
            Listener::System(listener),
            64,
            routes,
            security,
            stop.clone(),
        ));
        (address, stop)
    }

    /// Sends raw bytes and reads until the server closes.
    async fn request(address: SocketAddr, request: &str) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = vec![];
        // A server that refuses a flood may reset the connection; what came before counts.
        let _ = stream.read_to_end(&mut answer).await;
        String::from_utf8(answer).unwrap()
    }

    fn get(path: &str) -> String {
        format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
    }

    #[tokio::test]
    async fn each_path_has_its_answer() {
        let (address, stop) = started(Err("no leader".into())).await;
        let answer = async |path: &str| request(address, &get(path)).await;
        assert!(answer("/livez").await.starts_with("HTTP/1.1 200"));
        let unready = answer("/readyz").await;
        assert!(
            unready.starts_with("HTTP/1.1 503") && unready.ends_with("no leader\n"),
            "{unready}"
        );
        let metrics = answer("/metrics").await;
        assert!(
            metrics.contains("version=0.0.4") && metrics.ends_with("quorate_term 3\n"),
            "{metrics}"
        );
        assert!(answer("/v1/verdicts").await.ends_with(r#"{"verdicts":[]}"#));
        assert!(answer("/").await.starts_with("HTTP/1.1 404"));
        assert!(
            request(
                address,
                "POST /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
            )
            .await
            .contains(" 405 ")
        );
        stop.cancel();
    }

    #[tokio::test]
    async fn a_large_head_is_refused() {
        let (address, stop) = started(Ok(())).await;
        let flood = format!(
            "GET /livez HTTP/1.1\r\nHost: x\r\nX-Flood: {}\r\n\r\n",
            "x".repeat(HEAD_LIMIT)
        );
        let answer = request(address, &flood).await;
        assert!(!answer.contains(" 200 "), "{answer}");
        assert!(
            request(address, &get("/readyz")).await.contains(" 200 "),
            "and it goes on serving others"
        );
        stop.cancel();
    }

    #[tokio::test]
    async fn slow_clients_keep_nobody_out() {
        let (address, stop) = started(Ok(())).await;
        let mut slow = vec![];
        for _ in 0..200 {
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(b"GET /livez HTTP/1.1\r\n").await.unwrap();
            slow.push(stream);
        }
        let answer =
            tokio::time::timeout(HEAD_TIMEOUT / 2, request(address, &get("/readyz"))).await;
        assert!(answer.is_ok_and(|answer| answer.contains(" 200 ")));
        stop.cancel();
    }
}
