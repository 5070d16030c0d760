//! Reads that a switch can do without. If the credentials lack the right to one, it is not sent again for an hour.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::Ovh;
use super::client::{CallError, Refusal};

const RETRY_DELAY: Duration = Duration::from_hours(1);

/// When and how OVH has refused each path.
#[derive(Debug, Default)]
pub(super) struct RefusedReads(Mutex<BTreeMap<String, (Instant, Refusal)>>);

impl RefusedReads {
    fn recent(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, Refusal)>> {
        let mut refused = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        refused.retain(|_, (at, _)| at.elapsed() < RETRY_DELAY);
        refused
    }
}

impl Ovh {
    pub(super) async fn get_optional<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<T, CallError> {
        if let Some((_, refusal)) = self.refused_reads.recent().get(path) {
            return Err(CallError::Refused(refusal.clone()));
        }
        let answer = self.get(path, &[]).await;
        if let Err(CallError::Refused(refusal)) = &answer
            && refusal.lacks_right()
        {
            let refused = (Instant::now(), refusal.clone());
            self.refused_reads.recent().insert(path.to_owned(), refused);
        }
        answer
    }
}
