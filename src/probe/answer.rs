//! The answer of an endpoint and the reasons for which a probe fails, for every kind of probe.

use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use rustls_pki_types::CertificateDer;

use crate::forwarding::ForwardingMarks;
use crate::page::Page;
use quorate_rules::{WarningKind, Warnings, clip};

/// The longest part of a body or TCP answer that is read, in bytes.
pub const BODY_LIMIT: usize = 64 * 1024;
/// How many bytes a probe may receive: the longest certificates, head and body that are read, and some more.
const RECEIVE_LIMIT: usize = 256 * 1024;

/// The beginning of something that an endpoint answered. Results repeat no more of it, so that people who may write probes
/// cannot read what internal services answer.
pub(super) fn quote(text: &str) -> String {
    clip(text, 40)
}

/// What an endpoint answered.
#[derive(Debug, Default)]
pub struct Answer {
    /// The first difference from what is configured.
    pub mismatch: Option<Failure>,
    /// The dependencies that the endpoint itself reports as failing.
    pub dependencies: Vec<String>,
    /// The body, if it is JSON.
    pub json: Option<serde_json::Value>,
    /// Only in a visit, and only if a body was read.
    pub page: Option<Page>,
}

impl Answer {
    /// An answer that names no failing dependencies.
    pub fn new(mismatch: Option<Failure>) -> Self {
        Self {
            mismatch,
            ..Self::default()
        }
    }
}

/// Why a probe failed. Its text becomes the observation's reason: it is short, and repeats neither a body nor a secret.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("no whole answer within {} ({})", humantime::format_duration(*limit), stage.description())]
    Timeout { limit: Duration, stage: Stage },
    #[error("the name does not resolve: {0}")]
    Resolve(String),
    #[error("cannot connect: {}", io_text(.1))]
    Connect(IpAddr, io::Error),
    #[error("the proxy cannot reach it: status {0}")]
    BeyondProxy(u16),
    #[error("TLS: {0}")]
    Tls(String),
    #[error("the certificate expired {} ago", days(*.0))]
    Expired(Duration),
    #[error("the connection broke: {}", io_text(.0))]
    Broken(io::Error),
    #[error("not HTTP: {0}")]
    NotHttp(String),
    #[error("no answer in HTTP/2, which `http2` asks for ({0})")]
    NotHttp2(Box<Self>),
    #[error("status {got}, expected {wanted}")]
    Status { got: u16, wanted: String },
    #[error("{0}, after a redirect, which no secret follows")]
    WithoutSecrets(Box<Self>),
    #[error("redirects to {0}, which is not followed")]
    RedirectAway(String),
    #[error("redirects more than {0} times")]
    RedirectLoop(u8),
    #[error("header {0} is missing")]
    HeaderMissing(String),
    #[error("header {0} does not have the expected value")]
    Header(String),
    #[error("the body does not contain the expected text{}", if *.is_cut { " in its first 64 KiB" } else { "" })]
    Body { is_cut: bool },
    #[error("the body is longer than 64 KiB{}, the limit for JSON", if *.was_compressed { " when unpacked" } else { "" })]
    JsonTooLong { was_compressed: bool },
    #[error("the body is not JSON: {0}")]
    NotJson(String),
    #[error("the JSON is nested deeper than {0} levels")]
    JsonTooDeep(usize),
    #[error("the body's {0} data is damaged or ends early")]
    Damaged(&'static str),
    #[error("the body is compressed with {0}, and probes read only gzip and deflate")]
    Encoding(&'static str),
    #[error("JSON: there is no value at {0}")]
    JsonMissing(String),
    #[error("JSON: {pointer} is not {wanted}")]
    Json { pointer: String, wanted: String },
    #[error("JSON: {pointer} is {comparison}")]
    JsonLimit { pointer: String, comparison: String },
    #[error("answers for region {0} (wrong backend)")]
    WrongRegion(String),
    #[error("the answer was forwarded from another server")]
    Forwarded,
    #[error("the answer ({} bytes) does not contain the expected text", .0)]
    TcpAnswer(usize),
    #[error("DNS: {0}")]
    Dns(String),
    #[error("gRPC: {0}")]
    Grpc(String),
    #[error("DynamoDB: {0}")]
    Dynamodb(String),
    #[error("{0}")]
    Database(String),
    /// This node lacks what it needs. It says nothing about the endpoint.
    #[error("{0}")]
    NodeAtFault(String),
    #[error("the probe cannot be sent: {0}")]
    Unsendable(String),
}

/// What a probe is doing. The reason of a timeout names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Stage {
    Connecting,
    ReachingProxy,
    Tunnelling,
    Securing,
    Waiting,
    Reading,
}

impl Stage {
    fn description(self) -> &'static str {
        match self {
            Self::ReachingProxy => "connecting to the proxy",
            Self::Tunnelling => "connecting through the proxy",
            Self::Connecting => "connecting",
            Self::Securing => "in the TLS handshake",
            Self::Waiting => "waiting for an answer",
            Self::Reading => "reading the answer",
        }
    }
}

/// How far a probe has come, and what it has noticed on the way. It outlives a probe that its deadline cancels.
#[derive(Debug, Default, Clone)]
pub struct Progress(Arc<Counters>);

#[derive(Debug, Default)]
struct Counters {
    /// Whether it keeps certificate and page, which a regular probe has no use for.
    is_visit: bool,
    stage: AtomicU8,
    received: AtomicUsize,
    address: OnceLock<IpAddr>,
    certificate: OnceLock<CertificateDer<'static>>,
    marks: OnceLock<ForwardingMarks>,
    warnings: Mutex<Warnings>,
}

impl Progress {
    pub fn of_visit() -> Self {
        Self(Arc::new(Counters {
            is_visit: true,
            ..Counters::default()
        }))
    }

    pub fn is_visit(&self) -> bool {
        self.0.is_visit
    }

    pub fn enter(&self, stage: Stage) {
        self.0.stage.store(stage as u8, Ordering::Relaxed);
    }

    /// Notes the address that has accepted.
    pub fn reach(&self, address: IpAddr) {
        self.0.address.get_or_init(|| address);
    }

    pub fn address(&self) -> Option<IpAddr> {
        self.0.address.get().copied()
    }

    /// Notes the certificate that the probe has accepted.
    pub fn accept(&self, certificate: &CertificateDer<'static>) {
        if self.is_visit() {
            self.0.certificate.get_or_init(|| certificate.clone());
        }
    }

    pub fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.0.certificate.get()
    }

    pub fn note_marks(&self, marks: ForwardingMarks) {
        self.0.marks.get_or_init(|| marks);
    }

    pub fn marks(&self) -> Option<&ForwardingMarks> {
        self.0.marks.get()
    }

    pub fn warn(&self, kind: WarningKind, text: String) {
        let mut warnings = self
            .0
            .warnings
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        warnings.insert(kind, text);
    }

    pub fn take_warnings(&self) -> Warnings {
        std::mem::take(
            &mut self
                .0
                .warnings
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }

    /// Counts what was received, in bytes, or as many bytes as cost the same to read.
    pub fn receive(&self, bytes: usize) {
        self.0.received.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Whether the endpoint has sent more than a probe reads.
    pub fn is_flooded(&self) -> bool {
        self.0.received.load(Ordering::Relaxed) > RECEIVE_LIMIT
    }

    pub fn stage(&self) -> Stage {
        let stages = [
            Stage::Connecting,
            Stage::ReachingProxy,
            Stage::Tunnelling,
            Stage::Securing,
            Stage::Waiting,
            Stage::Reading,
        ];
        stages[usize::from(self.0.stage.load(Ordering::Relaxed))]
    }
}

/// The text of an I/O error without the system's error number.
fn io_text(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::Other | io::ErrorKind::InvalidData => error.to_string(),
        kind => kind.to_string(),
    }
}

pub(super) fn days(span: Duration) -> String {
    let hours = span.as_secs() / 3600;
    if hours >= 48 {
        format!("{} days", hours / 24)
    } else {
        format!("{hours} h")
    }
}
