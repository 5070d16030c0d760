//! Irregularities of servers that curl and browsers accept, and that hyper has no setting for.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::runtime::Connection;

pub(super) struct Tolerant {
    stream: Connection,
    phase: Phase,
}

enum Phase {
    /// A server may answer before it has the request. That answer waits, or hyper would call it unexpected.
    BeforeRequest(Option<Waker>),
    BeforeStatusLine,
    Rest,
}

impl Tolerant {
    /// HTTP/2 has no status line, and its servers speak first.
    pub fn http2(stream: Connection) -> Self {
        Self {
            stream,
            phase: Phase::Rest,
        }
    }

    pub fn http1(stream: Connection) -> Self {
        Self {
            stream,
            phase: Phase::BeforeRequest(None),
        }
    }
}

impl AsyncRead for Tolerant {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Phase::BeforeRequest(reader) = &mut self.phase {
            *reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        match ready!(Pin::new(&mut self.stream).poll_read(context, buffer)) {
            // TLS ended without `close_notify`. hyper still notices a body that is shorter than its head says.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            other => other?,
        }
        if matches!(self.phase, Phase::BeforeStatusLine) {
            mend_status_line(&mut buffer.filled_mut()[before..]);
            self.phase = Phase::Rest;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tolerant {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes));
        if let Phase::BeforeRequest(reader) = &mut self.phase {
            if let Some(reader) = reader.take() {
                reader.wake();
            }
            self.phase = Phase::BeforeStatusLine;
        }
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// Mends `http/1.0   200 OK` in place. As HTTP/1.1, an answer of HTTP/1.0 may also be chunked.
fn mend_status_line(bytes: &mut [u8]) {
    const VERSION: &[u8; 8] = b"HTTP/1.1";
    let Some((version, rest)) = bytes.split_first_chunk_mut::<8>() else {
        return;
    };
    if !version.eq_ignore_ascii_case(VERSION) && !version.eq_ignore_ascii_case(b"HTTP/1.0") {
        return;
    }
    *version = *VERSION;

    let blanks = rest
        .iter()
        .take_while(|byte| matches!(byte, b' ' | b'\t'))
        .count();
    if blanks > 0 && rest.len() >= blanks + 3 {
        rest[..blanks].fill(b' ');
        rest[1..blanks + 3].rotate_right(3);
    }
}
