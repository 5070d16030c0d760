//! Who has asked this node for a lease. `quoratectl cluster apply` keeps an old CA until none of them depends on it.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::convert::timestamp;
use quorate_proto::v1;
use quorate_rules::millis;

/// Long enough for a monthly job.
const MEMORY: Duration = Duration::from_hours(32 * 24);
/// Callers over HTTP choose their names, so the oldest make room.
const LIMIT: usize = 1_024;

/// A name, and the end of its certificate in ms since 1970.
type Holder = (String, Option<u64>);

#[derive(Default)]
pub struct LeaseHolders(Mutex<BTreeMap<Holder, Instant>>);

impl LeaseHolders {
    pub(crate) fn note(&self, name: &str, certificate_expires: Option<u64>) {
        let mut asked = self.asked();
        asked.insert((name.to_owned(), certificate_expires), Instant::now());
        if asked.len() > LIMIT {
            let oldest = asked.iter().min_by_key(|(_, at)| **at);
            if let Some(holder) = oldest.map(|(holder, _)| holder.clone()) {
                asked.remove(&holder);
            }
        }
    }

    pub(crate) fn list(&self) -> Vec<v1::LeaseHolder> {
        let mut asked = self.asked();
        asked.retain(|_, at| at.elapsed() < MEMORY);
        let shown = |((name, expires), at): (&Holder, &Instant)| v1::LeaseHolder {
            name: name.clone(),
            certificate_expires: expires.and_then(timestamp),
            asked_ms_ago: millis(at.elapsed()),
        };
        asked.iter().map(shown).collect()
    }

    fn asked(&self) -> MutexGuard<'_, BTreeMap<Holder, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
