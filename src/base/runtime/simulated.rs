//! The simulated clock and network of a node that runs inside turmoil.
//!
//! Only builds with the feature `testing` have it.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::Uri;

use super::{Connection, WallClock};
use crate::http::{Answer, CallError};

/// Everything that nodes reach besides each other. A host of turmoil for each server would take most of a simulation's time.
pub trait Internet: Send + Sync {
    fn connect(&self, address: SocketAddr) -> io::Result<Connection>;

    /// Takes a call of an HTTP API, and returns the status of the answer.
    fn call(&self, path: &str, body: &[u8]) -> u16;

    /// Whether a message of this length gets through, in either direction, on a connection that the running host has opened to a node.
    fn passes(&self, node: IpAddr, length: usize) -> bool;
}

/// A process runs one simulation, which sets this before its nodes start.
pub static INTERNET: OnceLock<Box<dyn Internet>> = OnceLock::new();

pub(crate) fn send(
    internet: &dyn Internet,
    request: reqwest::RequestBuilder,
) -> Result<Answer, CallError> {
    let request = request
        .build()
        .map_err(|error| CallError::NotSent(error.to_string()))?;
    let body = request.body().and_then(reqwest::Body::as_bytes);
    Ok(Answer {
        status: internet.call(request.url().path(), body.unwrap_or_default()),
        headers: reqwest::header::HeaderMap::new(),
        body: vec![],
    })
}

/// The error of a simulated node's wall clock, in ms.
#[derive(Debug, Clone, Default)]
pub struct ClockShift(Arc<AtomicI64>);

impl ClockShift {
    pub(super) fn now(&self) -> Option<Duration> {
        let ms = i64::try_from(turmoil::since_epoch()?.as_millis()).unwrap_or(i64::MAX);
        let shifted = ms.saturating_add(self.0.load(Ordering::Relaxed));
        Some(Duration::from_millis(
            u64::try_from(shifted).unwrap_or_default(),
        ))
    }

    /// Sets the error.
    pub fn set(&self, ms: i64) {
        self.0.store(ms, Ordering::Relaxed);
    }
}

impl WallClock {
    /// A clock with this error.
    #[must_use]
    pub fn shifted(by: ClockShift) -> Self {
        let mut clock = Self::default();
        clock.simulated = by;
        clock
    }
}

/// Connects for tonic.
pub async fn dial(uri: Uri) -> io::Result<TokioIo<FilteredStream>> {
    let (host, port) = (
        uri.host().unwrap_or_default().to_owned(),
        uri.port_u16().unwrap_or_default(),
    );
    let stream = turmoil::net::TcpStream::connect((host, port)).await?;
    Ok(TokioIo::new(FilteredStream {
        peer: stream.peer_addr()?.ip(),
        stream,
        is_stuck: false,
    }))
}

/// The caller's end of a connection. TCP delivers in order, so nothing arrives after a message that [`Internet::passes`] has dropped.
pub struct FilteredStream {
    stream: turmoil::net::TcpStream,
    peer: IpAddr,
    is_stuck: bool,
}

impl FilteredStream {
    fn passes(&mut self, length: usize) -> bool {
        let internet = INTERNET.get();
        self.is_stuck |= internet.is_some_and(|internet| !internet.passes(self.peer, length));
        !self.is_stuck
    }
}

impl AsyncRead for FilteredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if self.passes(buffer.filled().len() - before) {
            return Poll::Ready(Ok(()));
        }
        buffer.set_filled(before);
        Poll::Pending
    }
}

impl AsyncWrite for FilteredStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.passes(bytes.len()) {
            Pin::new(&mut self.stream).poll_write(context, bytes)
        } else {
            Poll::Ready(Ok(bytes.len()))
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
