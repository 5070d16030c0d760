//! Slows down calls that Cloudflare keeps refusing because of the token.
//!
//! After repeated failed authentications, Cloudflare locks a machine out for minutes, with all of its tokens. It publishes no threshold.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::client::Refusal;

/// Cloudflare sometimes refuses a good token for a moment. That must not delay a failover.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The calls whose last answer refused the token, by method and path.
#[derive(Debug, Default)]
pub(super) struct Backoff(Mutex<BTreeMap<String, Refused>>);

#[derive(Debug)]
struct Refused {
    first: Instant,
    last: Instant,
    refusal: Refusal,
}

impl Backoff {
    fn calls(&self) -> MutexGuard<'_, BTreeMap<String, Refused>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last refusal, if the call must wait. It waits as long as it has been refused, so each pause doubles.
    pub(super) fn recent_refusal(&self, call: &str, longest_pause: Duration) -> Option<Refusal> {
        let calls = self.calls();
        let Refused {
            first,
            last,
            refusal,
        } = calls.get(call)?;
        let refused_for = *last - *first;
        let must_wait =
            refused_for >= GRACE_PERIOD && last.elapsed() < refused_for.min(longest_pause);
        must_wait.then(|| refusal.clone())
    }

    pub(super) fn note_refusal(&self, call: &str, refusal: Refusal) {
        let last = Instant::now();
        let mut calls = self.calls();
        let first = calls.get(call).map_or(last, |refused| refused.first);
        calls.insert(
            call.to_owned(),
            Refused {
                first,
                last,
                refusal,
            },
        );
    }

    pub(super) fn forget(&self, call: &str) {
        self.calls().remove(call);
    }
}
