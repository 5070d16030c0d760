//! After repeated failed authentications, every call is refused for minutes.
//!
//! Code and text are from users' reports. Cloudflare documents neither the threshold nor the status, so those are assumptions.

use std::time::Duration;

use tokio::time::Instant;

use super::Refused;

const FAILURES: usize = 15;
const WINDOW: Duration = Duration::from_mins(5);

#[derive(Default)]
pub(super) struct LockOut {
    pub(super) failures: Vec<Instant>,
}

impl LockOut {
    pub(super) fn admit(&self) -> Result<(), Refused> {
        let recent = self.failures.iter().filter(|at| at.elapsed() < WINDOW);
        if recent.count() < FAILURES {
            return Ok(());
        }
        Err((
            429,
            10_502,
            "Too many authentication failures. Please try again later.",
        ))
    }

    pub(super) fn note(&mut self, (status, ..): &Refused) {
        if matches!(status, 401 | 403) {
            self.failures.push(Instant::now());
        }
    }
}
