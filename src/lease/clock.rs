//! The clock of leases. It counts a suspension, nobody can set it, and all processes of a machine share it.

use std::io;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};

use quorate_client::linux::{BOOT_CLOCK, Timer};

/// A process may be paused again before it has acted on a signal.
const REPEAT_INTERVAL: Duration = Duration::from_millis(50);

/// A moment, as the time since the machine started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Uptime(Duration);

impl Uptime {
    pub fn now() -> Self {
        Self(BOOT_CLOCK.now().expect("Linux has this clock").into())
    }

    pub fn since_boot(self) -> Duration {
        self.0
    }

    pub fn as_millis(self) -> u128 {
        self.0.as_millis()
    }

    #[must_use]
    pub fn after(self, span: Duration) -> Self {
        Self(self.0.saturating_add(span))
    }

    #[must_use]
    pub fn before(self, span: Duration) -> Self {
        Self(self.0.saturating_sub(span))
    }
}

/// Makes the kernel send this process a signal, also while the process is paused or hangs.
pub struct SignalTimer(Timer);

impl SignalTimer {
    pub fn new(signal: Signal) -> io::Result<Self> {
        Ok(Self(Timer::new(signal)?))
    }

    pub fn set(&mut self, at: Uptime) -> io::Result<()> {
        Ok(self.0.set(at.0.into(), REPEAT_INTERVAL.into())?)
    }

    pub fn cancel(&mut self) -> io::Result<()> {
        self.set(Uptime(Duration::ZERO))
    }
}
