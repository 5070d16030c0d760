//! The server that gives promises to the primary of another region.

use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use super::Arguments;
use super::daemon::{Daemon, now};
use quorate_base::tls::PeerTls;
use quorate_client::context::Context;
use quorate_client::failure::{Failure, usage};
use quorate_proto::Reply;
use quorate_proto::vouch::vouch_service_server::{VouchService, VouchServiceServer};
use quorate_proto::vouch::{GetPromiseRequest, GetPromiseResponse};
use quorate_rules::{Epoch, NoPromise, PromiseRequest, is_host_and_port, millis};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// Strangers must not use up the descriptors that a renewal needs.
const HANDSHAKES_AT_ONCE: usize = 256;
/// For a caller that has vanished.
const PING_INTERVAL: Duration = Duration::from_secs(5);
const DISK_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The watchdog's certificate. Each connection reads the files, so they can be replaced at any time.
pub struct Credentials {
    files: [PathBuf; 3],
    last_good: Mutex<PeerTls>,
}

impl Credentials {
    fn load(context: Context) -> Result<Self, Failure> {
        let (Some(ca), Some(cert), Some(key)) = (context.ca, context.cert, context.key) else {
            return Err(usage("--vouch needs --ca, --cert and --key"));
        };
        let tls = PeerTls::load(&ca, &cert, &key).map_err(|error| usage(error.to_string()))?;
        Ok(Self {
            files: [ca, cert, key],
            last_good: Mutex::new(tls),
        })
    }

    pub fn current(&self) -> PeerTls {
        let [ca, cert, key] = &self.files;
        let mut last_good = self
            .last_good
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Ok(tls) = PeerTls::load(ca, cert, key)
            && !tls.is_same(&last_good)
            && tls.verify().is_ok()
        {
            *last_good = tls;
        }
        last_good.clone()
    }
}

pub struct Vouching {
    listener: TcpListener,
    credentials: Arc<Credentials>,
}

impl Vouching {
    /// `None` without `--vouch`.
    pub async fn listen(arguments: &Arguments, context: Context) -> Result<Option<Self>, Failure> {
        let Some(address) = &arguments.vouch else {
            return Ok(None);
        };
        let is_wildcard = address
            .parse()
            .is_ok_and(|address: std::net::SocketAddr| address.ip().is_unspecified());
        if is_wildcard || !is_host_and_port(address) {
            return Err(usage(format!(
                "--vouch {address}: write the HOST:PORT at which the other regions reach this machine"
            )));
        }
        let local = arguments
            .listen
            .map_or_else(|| address.clone(), |local| local.to_string());
        let listener = TcpListener::bind(&local).await.map_err(|error| {
            usage(format!("cannot listen at {local}: {error}"))
                .hint("if this machine has another address than others see, add --listen")
        })?;
        Ok(Some(Self {
            listener,
            credentials: Arc::new(Credentials::load(context)?),
        }))
    }

    pub fn credentials(&self) -> Arc<Credentials> {
        self.credentials.clone()
    }

    pub async fn serve(self, daemon: Arc<Daemon>) -> Infallible {
        loop {
            let connections = stream::repeat(())
                .then(|()| self.accept())
                .map(|tcp| self.admit(tcp))
                .buffer_unordered(HANDSHAKES_AT_ONCE)
                .filter_map(async |admitted| admitted.map(io::Result::Ok));
            let served = Server::builder()
                .http2_keepalive_interval(Some(PING_INTERVAL))
                .serve_with_incoming(
                    VouchServiceServer::new(Promises(daemon.clone())),
                    connections,
                );
            if let Err(error) = served.await {
                daemon.say("promises", format!("cannot give promises: {error}"));
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn accept(&self) -> TcpStream {
        loop {
            match self.listener.accept().await {
                Ok((tcp, _)) => return tcp,
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn admit(&self, tcp: TcpStream) -> Option<TlsStream<TcpStream>> {
        tcp.set_nodelay(true).ok()?;
        let tls = self.credentials.current();
        let stream = timeout(
            HANDSHAKE_TIMEOUT,
            TlsAcceptor::from(tls.server()).accept(tcp),
        )
        .await
        .ok()?
        .ok()?;
        let (_, session) = stream.get_ref();
        tls.is_fellow_watchdog(session.peer_certificates()?.first()?)
            .then_some(stream)
    }
}

struct Promises(Arc<Daemon>);

#[tonic::async_trait]
impl VouchService for Promises {
    async fn get_promise(&self, request: Request<GetPromiseRequest>) -> Reply<GetPromiseResponse> {
        let Self(daemon) = self;
        let GetPromiseRequest {
            service,
            region,
            name,
            epoch,
            length_ms,
        } = request.into_inner();
        if [service, region, name]
            != [
                daemon.service.as_str(),
                daemon.id.region.as_str(),
                daemon.id.name.as_str(),
            ]
        {
            return Err(Status::failed_precondition(format!(
                "this is {} for {}",
                daemon.id, daemon.service
            )));
        }
        if length_ms == 0 {
            return Ok(Response::new(GetPromiseResponse { length_ms }));
        }

        let request = PromiseRequest {
            epoch: Epoch(epoch),
            length: Duration::from_millis(length_ms),
        };
        let give_up_at = now() + DISK_TIMEOUT;
        loop {
            match daemon.update(|status| status.watchdog.give_promise(now(), request)) {
                Ok(length) => {
                    return Ok(Response::new(GetPromiseResponse {
                        length_ms: millis(length),
                    }));
                }
                Err(NoPromise::NotStored) if now() < give_up_at => sleep(RETRY_DELAY).await,
                Err(why) => return Err(Status::failed_precondition(why.to_string())),
            }
        }
    }
}
