//! The simulated clock and network of a node that runs inside turmoil.
//!
//! Included as `quorate::runtime::simulated` with the feature `testing`, because it replaces what a release has.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tonic::transport::Uri;

use super::WallClock;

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
        Self { simulated: by }
    }
}

/// Connects for tonic.
pub async fn dial(uri: Uri) -> io::Result<TokioIo<turmoil::net::TcpStream>> {
    let (host, port) = (
        uri.host().unwrap_or_default().to_owned(),
        uri.port_u16().unwrap_or_default(),
    );
    Ok(TokioIo::new(
        turmoil::net::TcpStream::connect((host, port)).await?,
    ))
}
