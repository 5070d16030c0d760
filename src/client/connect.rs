//! How to reach the cluster: mutual TLS to each node of the context in turn, until one answers.
//!
//! Private keys are read here and given to rustls only.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore, pki_types::ServerName};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tonic_types::StatusExt;

use super::context::{self, Consistency, Context};
use super::failure::{Attempt, Exit, Failure, UNKNOWN_OUTCOME_HINT, usage};
use super::files::cannot;
use super::own_certificate::OwnCertificate;
use quorate_base::tls::{ANY_NODE, cryptography, is_valid_now, pem};
use quorate_proto::Reply;
use quorate_proto::errors::{LEADER_ADDRESS, NOT_INITIALISED};
use quorate_proto::v1;
use quorate_proto::v1::admin_service_client::AdminServiceClient;
use quorate_proto::v1::history_service_client::HistoryServiceClient;
use quorate_proto::v1::verdict_service_client::VerdictServiceClient;
use quorate_proto::v1::watchdog_service_client::WatchdogServiceClient;
use quorate_rules::{human_duration, innermost, is_host_and_port};

/// How long one node may take to answer.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// An unreachable node must not use up the time that the next one needs.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// For how long nodes that do not lead are asked again. An election may make one of them the leader meanwhile.
const ELECTION: Duration = Duration::from_millis(1_500);
/// The pause before they are asked again.
const ELECTION_PAUSE: Duration = Duration::from_millis(100);
/// A lasting connection gets a ping after this silence, and counts as broken after as much again.
const PING_INTERVAL: Duration = Duration::from_secs(3);
/// A kept connection that was idle for longer may be dead, and a change that is sent over it would have an unknown outcome.
const KEPT_IDLE: Duration = Duration::from_secs(1);
/// The error of a call that found its connection closed, and so was not sent.
const BROKEN: &str = "the connection broke";
/// The largest answer, in bytes.
const ANSWER_LIMIT: usize = 64 << 20;

/// How to reach the cluster.
#[derive(Debug, Clone, Args)]
pub struct Options {
    #[command(flatten)]
    given: Context,
    /// The context file, or a node.toml to ask that node with its certificate [default: ~/.config/quorate/config.toml]
    #[arg(long, value_name = "FILE", env = "QUORATE_CONFIG", global = true)]
    config: Option<PathBuf>,
}

impl Options {
    /// The context file, whether it exists or not.
    pub fn file(&self) -> Option<PathBuf> {
        self.config.clone().or_else(context::default_file)
    }

    /// The same for a command that writes it.
    pub fn required_file(&self) -> Result<PathBuf, Failure> {
        self.file()
            .ok_or_else(|| usage("there is no home directory: give --config FILE"))
    }

    /// The options and the environment alone.
    pub fn given(&self) -> &Context {
        &self.given
    }

    /// The options, and what the context file adds to them.
    pub fn context(&self) -> Result<Context, Failure> {
        let file = self
            .file()
            .filter(|file| self.config.is_some() || file.exists());
        let stored = file.as_deref().map(Context::load).transpose()?;
        Ok(self.given.clone().or(stored.unwrap_or_default()))
    }

    pub fn session(self) -> Result<Session, Failure> {
        Session::new(self.context()?)
    }
}

impl Session {
    /// Everything that a call needs, checked as far as it can be without a network.
    pub fn new(context: Context) -> Result<Self, Failure> {
        let nodes: Vec<_> = context
            .nodes
            .iter()
            .flat_map(|nodes| nodes.split(','))
            .map(|node| node.trim().to_owned())
            .filter(|node| !node.is_empty())
            .collect();
        if nodes.is_empty() {
            return Err(usage("no node to ask").hint(
                "run `quoratectl login FILE` with your access file, give --node HOST:PORT, or set QUORATE_NODES; \
                 `quoratectl cluster create SITE=SSH` sets up a new cluster",
            ));
        }
        if let Some(node) = nodes.iter().find(|node| !is_host_and_port(node)) {
            return Err(usage(format!("`{node}` is not HOST:PORT")));
        }
        let hint = "`quoratectl pki issue DIR --person NAME --role ROLE` makes certificates; set QUORATE_CA, QUORATE_CERT and QUORATE_KEY";
        let ca = context
            .ca
            .ok_or_else(|| usage("no --ca: nodes speak mutual TLS only").hint(hint))?;
        let own = match (context.cert, context.key) {
            (Some(cert), Some(key)) => Some((cert, key)),
            // The node decides whether it accepts a caller without a certificate.
            (None, None) => None,
            (Some(_), None) => return Err(usage("--cert without --key").hint(hint)),
            (None, Some(_)) => return Err(usage("--key without --cert").hint(hint)),
        };
        let tls = tls_config(
            &ca,
            own.as_ref()
                .map(|(cert, key)| (cert.as_path(), key.as_path())),
        )?;
        Ok(Self {
            nodes,
            ca,
            certificate: own.map(|(certificate, _)| certificate),
            tls: TlsConnector::from(Arc::new(tls)),
            timeout: context
                .timeout
                .unwrap_or(DEFAULT_TIMEOUT)
                .max(Duration::from_millis(1)),
            consistency: context.consistency.unwrap_or_default(),
            kept: None,
        })
    }
}

fn tls_config(ca: &Path, own: Option<(&Path, &Path)>) -> Result<ClientConfig, Failure> {
    let wrong = |path: &Path, why: &str| usage(format!("{}: {why}", path.display()));
    let read = |path: &Path| pem::read(path).map_err(|error| cannot("read", path, error));
    let certificates =
        |path: &Path| pem::certificates(&read(path)?).map_err(|why| wrong(path, why));
    let mut roots = RootCertStore::empty();
    for root in certificates(ca)? {
        roots
            .add(root)
            .map_err(|error| wrong(ca, &error.to_string()))?;
    }
    let config = ClientConfig::builder_with_provider(Arc::new(cryptography()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default protocol versions")
        .with_root_certificates(roots);
    let mut config = match own {
        None => config.with_no_client_auth(),
        Some((cert, key)) => {
            let chain = certificates(cert)?;
            let secret = pem::private_key(&read(key)?).map_err(|why| wrong(key, why))?;
            let fit = config.with_client_auth_cert(chain, secret);
            fit.map_err(|error| {
                usage(format!(
                    "{} and {} do not match: {error}",
                    cert.display(),
                    key.display()
                ))
            })?
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// Whether a call may be sent again after the connection broke.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Yes: another node is asked instead.
    Read,
    /// No: the first one may have arrived.
    Write,
}

/// The nodes to ask, and how.
pub struct Session {
    nodes: Vec<String>,
    /// The file of the CA's certificate.
    ca: PathBuf,
    /// The file of the caller's own certificate.
    certificate: Option<PathBuf>,
    tls: TlsConnector,
    timeout: Duration,
    consistency: Consistency,
    /// `None` if each call makes its own connection.
    kept: Option<Mutex<Option<Kept>>>,
}

/// The connection that gave the last answer.
struct Kept {
    node: String,
    channel: Channel,
    answered: Instant,
}

/// Why a node gave no usable answer.
enum NoAnswer {
    /// There was no connection, so nothing was sent.
    Connect { error: String, certificate: bool },
    /// Its own certificate has expired, so nothing was sent.
    NodeExpired,
    /// It answered `UNAVAILABLE`.
    Unavailable(Box<Status>),
    /// The connection broke or the time was up after the request was sent.
    Lost(String),
}

impl Session {
    /// A session for many calls in a row. They go first to the node that answered last, over the same connection.
    #[must_use]
    pub fn keeping_connection(&self) -> Self {
        Self {
            nodes: self.nodes.clone(),
            ca: self.ca.clone(),
            certificate: self.certificate.clone(),
            tls: self.tls.clone(),
            kept: Some(Mutex::default()),
            ..*self
        }
    }

    fn kept(&self) -> Option<MutexGuard<'_, Option<Kept>>> {
        Some(
            self.kept
                .as_ref()?
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }

    fn kept_channel(&self, node: &str) -> Option<Channel> {
        let kept = self.kept()?;
        let kept = kept.as_ref()?;
        (kept.node == node && kept.answered.elapsed() < KEPT_IDLE).then(|| kept.channel.clone())
    }

    /// The consistency of reads, as the protocol has it.
    pub fn consistency(&self) -> i32 {
        match self.consistency {
            Consistency::Linearizable => v1::Consistency::Linearizable.into(),
            Consistency::Stale => v1::Consistency::Stale.into(),
        }
    }

    /// Asks each node in turn until one answers. When a node names the leader, that is asked next: only the leader makes changes.
    /// The leader too must have a node's certificate of this cluster, whatever its address.
    pub async fn call<C: Client, M: Clone, T>(
        &self,
        kind: Kind,
        message: M,
        method: impl AsyncFn(&mut C, Request<M>) -> Reply<T>,
    ) -> Result<T, Failure> {
        let mut attempts: Vec<(Attempt, NoAnswer)> = vec![];
        let mut next: VecDeque<String> = self.nodes.iter().cloned().collect();
        if let Some(last) = self
            .kept()
            .and_then(|kept| Some(kept.as_ref()?.node.clone()))
        {
            next.retain(|node| *node != last);
            next.push_front(last);
        }
        let mut give_up_at = None;
        loop {
            while let Some(node) = next.pop_front() {
                let error = match self.ask(&node, message.clone(), &method).await {
                    Ok(Ok(answer)) => return Ok(answer),
                    Ok(Err(status)) => return Err(Failure::from_status(&status)),
                    Err(NoAnswer::Lost(error)) if kind == Kind::Write => {
                        return Err(outcome_unknown(&node, &error));
                    }
                    Err(error) => error,
                };
                let leader = error.leader();
                attempts.retain(|(earlier, _)| earlier.node != node);
                attempts.push((
                    Attempt {
                        node,
                        error: error.to_string(),
                    },
                    error,
                ));
                if let Some(leader) =
                    leader.filter(|leader| attempts.iter().all(|(asked, _)| asked.node != *leader))
                {
                    next.retain(|node| *node != leader);
                    next.push_front(leader);
                }
            }
            // In a long wait, a leader that was away may return.
            let max_wait = self.wait_for_leader(kind);
            let may_return = |node: &String| {
                let mut named = attempts.iter().filter_map(|(_, why)| why.leader());
                max_wait > ELECTION && named.any(|leader| leader == *node)
            };
            next.extend(
                attempts
                    .iter()
                    .filter(|(asked, why)| why.may_lead_soon() || may_return(&asked.node))
                    .map(|(asked, _)| asked.node.clone()),
            );
            let give_up_at = *give_up_at.get_or_insert_with(|| Instant::now() + max_wait);
            if next.is_empty() || Instant::now() >= give_up_at {
                let own = self.certificate.as_deref();
                let own = own.and_then(|file| OwnCertificate::load(&self.ca, file));
                return Err(no_answer(kind, &attempts, own.as_ref()));
            }
            sleep(ELECTION_PAUSE).await;
        }
    }

    /// A raised timeout says that the cluster is slow, and then so are its elections.
    fn wait_for_leader(&self, kind: Kind) -> Duration {
        if kind == Kind::Write && self.timeout > DEFAULT_TIMEOUT {
            self.timeout
        } else {
            ELECTION.min(self.timeout)
        }
    }

    /// The answers of all nodes that give one.
    pub async fn ask_all<C: Client, M: Clone, T>(
        &self,
        message: M,
        method: impl AsyncFn(&mut C, Request<M>) -> Reply<T>,
    ) -> Vec<(&str, T)> {
        let ask = async |node| {
            Some((
                node,
                self.ask(node, message.clone(), &method).await.ok()?.ok()?,
            ))
        };
        join_all(self.nodes.iter().map(|node| ask(node.as_str())))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    async fn ask<C: Client, M: Clone, T>(
        &self,
        node: &str,
        message: M,
        method: &impl AsyncFn(&mut C, Request<M>) -> Reply<T>,
    ) -> Result<Result<T, Status>, NoAnswer> {
        if let Some(channel) = self.kept_channel(node) {
            match self.ask_over(channel, node, message.clone(), method).await {
                Err(NoAnswer::Lost(error)) if error == BROKEN => {}
                answer => return answer,
            }
        }
        let channel = self.connect(node, |endpoint| endpoint).await?;
        self.ask_over(channel, node, message, method).await
    }

    async fn ask_over<C: Client, M, T>(
        &self,
        channel: Channel,
        node: &str,
        message: M,
        method: &impl AsyncFn(&mut C, Request<M>) -> Reply<T>,
    ) -> Result<Result<T, Status>, NoAnswer> {
        let mut client = C::on(channel.clone());
        let mut request = Request::new(message);
        request.set_timeout(self.timeout);
        let late = || NoAnswer::Lost(format!("no answer within {}", human_duration(self.timeout)));
        let status = match timeout(self.timeout, method(&mut client, request)).await {
            Err(_) => return Err(late()),
            Ok(Ok(answer)) => {
                if let Some(mut kept) = self.kept() {
                    *kept = Some(Kept {
                        node: node.to_owned(),
                        channel,
                        answered: Instant::now(),
                    });
                }
                return Ok(Ok(answer.into_inner()));
            }
            Ok(Err(status)) => status,
        };
        // A node's own status has a reason. Without one, the status comes from the transport.
        match (status.code(), status.get_details_error_info()) {
            (Code::Unavailable, Some(_)) => Err(NoAnswer::Unavailable(Box::new(status))),
            // A node that lost its store knows nothing of the cluster that the others form.
            (_, Some(info)) if info.reason == NOT_INITIALISED => {
                Err(NoAnswer::Unavailable(Box::new(status)))
            }
            (Code::Unavailable, None) => Err(NoAnswer::Lost(innermost(&status))),
            (Code::Cancelled | Code::DeadlineExceeded, None) => Err(late()),
            (Code::Unknown, None) if std::error::Error::source(&status).is_some() => {
                Err(NoAnswer::Lost(innermost(&status)))
            }
            _ => Ok(Err(status)),
        }
    }

    pub fn nodes(&self) -> &[String] {
        &self.nodes
    }

    pub fn ca(&self) -> &Path {
        &self.ca
    }

    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// A connection for many calls. They fail once the node has fallen silent.
    pub async fn lasting_connection(&self, node: &str) -> Result<Channel, Failure> {
        let with_pings = |endpoint: Endpoint| {
            endpoint
                .http2_keep_alive_interval(PING_INTERVAL)
                .keep_alive_timeout(PING_INTERVAL)
                .keep_alive_while_idle(true)
        };
        self.connect(node, with_pings).await.map_err(|why| {
            let exit = if why.is_about_certificates() {
                Exit::Forbidden
            } else {
                Exit::Unreachable
            };
            Failure::new(exit, why.to_string())
        })
    }

    async fn connect(
        &self,
        node: &str,
        configure: fn(Endpoint) -> Endpoint,
    ) -> Result<Channel, NoAnswer> {
        let limit = self.timeout.min(CONNECT_TIMEOUT);
        let stream = timeout(limit, handshake(self.tls.clone(), node))
            .await
            .map_err(|_| {
                NoAnswer::connect(format!("no connection within {}", human_duration(limit)))
            })?
            .map_err(|error| NoAnswer::of_io(&error, self.has_valid_certificate()))?;
        channel_over(stream, configure)
            .await
            .map_err(|error| NoAnswer::connect(innermost(&error)))
    }

    /// By this machine's clock.
    fn has_valid_certificate(&self) -> bool {
        let own = self
            .tls
            .config()
            .client_auth_cert_resolver
            .resolve(&[], &[]);
        own.is_some_and(|own| own.cert.first().is_some_and(is_valid_now))
    }

    /// A stream of answers from the first node that gives one, without a time limit.
    pub async fn stream<C: Client, M: Clone, T>(
        &self,
        message: M,
        method: impl AsyncFn(&mut C, Request<M>) -> Reply<Streaming<T>>,
    ) -> Result<Streaming<T>, Failure> {
        let without_deadline = async |client: &mut C, mut request: Request<M>| {
            request.metadata_mut().remove("grpc-timeout");
            method(client, request).await
        };
        self.call(Kind::Read, message, without_deadline).await
    }
}

/// Speaks gRPC over this one connection.
pub async fn channel_over(
    stream: BufReader<TlsStream<TcpStream>>,
    configure: fn(Endpoint) -> Endpoint,
) -> Result<Channel, tonic::transport::Error> {
    let mut stream = Some(TokioIo::new(stream));
    let connector = tower::service_fn(move |_: http::Uri| {
        let stream = stream.take().ok_or_else(|| io::Error::other(BROKEN));
        std::future::ready(stream)
    });
    // The scheme is `http` because the stream is encrypted already.
    configure(Endpoint::from_shared(format!("http://{ANY_NODE}"))?)
        .connect_with_connector(connector)
        .await
}

/// Connects and waits for the server's first bytes. In TLS 1.3 a client finishes its handshake before the server has checked the
/// client's certificate, so only the next bytes say whether it was accepted. An HTTP/2 server speaks first (RFC 9113 §3.4).
pub async fn handshake(
    tls: TlsConnector,
    node: &str,
) -> io::Result<BufReader<TlsStream<TcpStream>>> {
    let tcp = TcpStream::connect(node).await?;
    tcp.set_nodelay(true)?;
    let name = ServerName::try_from(ANY_NODE).map_err(io::Error::other)?;
    let mut stream = BufReader::new(tls.connect(name, tcp).await?);
    if stream.fill_buf().await?.is_empty() {
        return Err(io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "the node closed the connection",
        ));
    }
    Ok(stream)
}

/// The clients of the services, with room for large answers.
pub type Verdicts = VerdictServiceClient<Channel>;
pub type Admin = AdminServiceClient<Channel>;
pub type Histories = HistoryServiceClient<Channel>;
pub type Watchdogs = WatchdogServiceClient<Channel>;

/// The client of one service.
pub trait Client {
    fn on(channel: Channel) -> Self;
}

impl Client for Verdicts {
    fn on(channel: Channel) -> Self {
        Self::new(channel).max_decoding_message_size(ANSWER_LIMIT)
    }
}

impl Client for Admin {
    fn on(channel: Channel) -> Self {
        Self::new(channel).max_decoding_message_size(ANSWER_LIMIT)
    }
}

impl Client for Histories {
    fn on(channel: Channel) -> Self {
        Self::new(channel).max_decoding_message_size(ANSWER_LIMIT)
    }
}

impl Client for Watchdogs {
    fn on(channel: Channel) -> Self {
        Self::new(channel)
    }
}

impl NoAnswer {
    fn connect(error: String) -> Self {
        Self::Connect {
            error,
            certificate: false,
        }
    }

    fn is_about_certificates(&self) -> bool {
        matches!(
            self,
            Self::NodeExpired
                | Self::Connect {
                    certificate: true,
                    ..
                }
        )
    }

    /// Whether the node is a member that changed nothing because it does not lead.
    fn may_lead_soon(&self) -> bool {
        matches!(self, Self::Unavailable(status) if status.code() == Code::Unavailable)
    }

    /// The address of the leader that the node named.
    fn leader(&self) -> Option<String> {
        let Self::Unavailable(status) = self else {
            return None;
        };
        status
            .get_details_error_info()?
            .metadata
            .get(LEADER_ADDRESS)
            .cloned()
    }

    fn of_io(error: &io::Error, has_valid_certificate: bool) -> Self {
        use rustls::{AlertDescription as Alert, CertificateError, Error};
        let Some(tls) = error
            .get_ref()
            .and_then(|inner| inner.downcast_ref::<Error>())
        else {
            return Self::connect(error.to_string());
        };
        let (certificate, why) = match tls {
            Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => {
                return Self::NodeExpired;
            }
            Error::InvalidCertificate(why) => (
                true,
                format!(
                    "the node's certificate was not accepted: {why:?} (is --ca this cluster's?)"
                ),
            ),
            Error::AlertReceived(Alert::CertificateExpired) if has_valid_certificate => (
                false,
                "the node's clock is wrong, or this machine's: the node calls your certificate out of date, and here it is valid".into(),
            ),
            Error::AlertReceived(Alert::CertificateRequired) => {
                (true, "the node wants a client certificate".into())
            }
            Error::AlertReceived(
                alert @ (Alert::UnknownCA
                | Alert::BadCertificate
                | Alert::UnsupportedCertificate
                | Alert::CertificateRevoked
                | Alert::CertificateExpired
                | Alert::CertificateUnknown
                | Alert::DecryptError
                | Alert::AccessDenied),
            ) => (
                true,
                format!("the node did not accept your certificate: {alert:?}"),
            ),
            other => (false, format!("TLS: {other}")),
        };
        Self::Connect {
            error: why,
            certificate,
        }
    }
}

impl std::fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Connect { error, .. } | Self::Lost(error) => f.write_str(error),
            Self::NodeExpired => f.write_str("the node's certificate has expired"),
            Self::Unavailable(status) => f.write_str(status.message()),
        }
    }
}

fn outcome_unknown(node: &str, error: &str) -> Failure {
    Failure::new(
        Exit::OutcomeUnknown,
        format!("the request was sent to {node}, then: {error}; the outcome is unknown"),
    )
    .hint(UNKNOWN_OUTCOME_HINT)
}

fn no_answer(
    kind: Kind,
    attempts: &[(Attempt, NoAnswer)],
    own: Option<&OwnCertificate>,
) -> Failure {
    let statuses = attempts.iter().filter_map(|(_, why)| match why {
        NoAnswer::Unavailable(status) => Some(&**status),
        _ => None,
    });
    let statuses: Vec<&Status> = statuses.collect();
    let refusals: Vec<_> = statuses
        .iter()
        .filter(|status| status.code() == Code::FailedPrecondition)
        .collect();
    if let Some(not_initialised) = refusals
        .first()
        .filter(|_| refusals.len() == attempts.len())
    {
        return Failure::from_status(not_initialised);
    }
    let exit = if attempts.iter().any(|(_, why)| why.is_about_certificates()) {
        Exit::Forbidden
    } else {
        Exit::Unreachable
    };
    let answered = statuses.first().copied().map(Failure::from_status);
    let message = match (&exit, answered.is_some()) {
        (Exit::Forbidden, _) => "certificates were not accepted",
        (_, true) => "the cluster cannot do it now",
        (_, false) => "no node answered",
    };
    let outcome = if kind == Kind::Write {
        "; the command was not carried out"
    } else {
        ""
    };
    let mut failure = Failure::new(exit, format!("{message}{outcome}"));
    if let Some(answered) = answered {
        failure.more = answered.more;
    }
    failure.more.attempts = attempts
        .iter()
        .map(|(attempt, _)| attempt.clone())
        .collect();
    let stale = if kind == Kind::Read {
        "; `--consistency stale` reads what one node knows"
    } else {
        ""
    };
    let hint = match (exit, statuses.len()) {
        (Exit::Forbidden, _) => {
            let has_expired_node = attempts
                .iter()
                .any(|(_, why)| matches!(why, NoAnswer::NodeExpired));
            advise_on_certificates(own, has_expired_node)
        }
        (_, 0) => "is `quorated` running there, and may you reach its port?".to_owned(),
        (_, answers) if answers < attempts.len() => {
            format!(
                "a majority of the nodes must run and reach each other: see `quoratectl member list`{stale}"
            )
        }
        _ => format!("try again; if it lasts, the logs of the nodes say why{stale}"),
    };
    failure.hint(hint)
}

/// What to do after a handshake has failed for a certificate.
fn advise_on_certificates(own: Option<&OwnCertificate>, has_expired_node: bool) -> String {
    match own {
        Some(own) if own.is_expired() => own.describe_end(),
        _ if has_expired_node => {
            "run `quoratectl cluster apply` on the computer that has the CA's key: it renews the nodes' certificates".to_owned()
        }
        Some(own) => format!(
            "check --ca, --cert and --key. If the cluster has a new CA, {}",
            own.how_to_renew()
        ),
        None => "check --ca, --cert and --key; `quoratectl login FILE` sets all three from an access file".to_owned(),
    }
}
