//! Deletes a fence of this cluster, before its service or the whole cluster ends.
//!
//! The rules of a write hold: a committed entry allows it, a quorum confirms the leader, and the provider checks what was read
//! (invariant 2). The service keeps its failover meanwhile, and its next switch writes the fence again.

use std::time::Duration;

use tokio::time::sleep;
use tracing::info;

use super::plan::fence_conflict;
use super::{Leader, LeadershipLost, Log};
use quorate_providers::{Configured, FenceReading, ProviderError};
use quorate_rules::{FencingToken, Record, ServiceName, ServiceState};

const ATTEMPTS: u32 = 4;
/// The pause between two attempts, unless the provider asks for a longer one.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The longest pause that a person waits for.
const LONGEST_RETRY_DELAY: Duration = Duration::from_mins(1);

/// What has become of a fence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FenceOutcome {
    /// The provider does not have it any more.
    Gone,
    /// It is somebody else's, and stays.
    Foreign(String),
    /// It may still be there.
    Failed(String),
}

impl<L: Log> Leader<L> {
    /// Deletes the fence of a record, if the log allows that. It is safe to repeat.
    pub async fn delete_fence(
        &self,
        name: &ServiceName,
        record: &Record,
    ) -> Result<FenceOutcome, LeadershipLost> {
        let provider = match self.provider(name, record) {
            Ok(provider) => provider,
            Err(obstacle) => return Ok(FenceOutcome::Failed(obstacle.text)),
        };
        let mut sent = None;
        let mut attempts = 0;
        loop {
            let attempt = Box::pin(self.attempt_deletion(&provider, name, record, &mut sent));
            let error = match self.under_lease(attempt).await? {
                Ok(outcome) => return Ok(outcome),
                Err(error) => error,
            };
            attempts += 1;
            if attempts == ATTEMPTS || !error.retryable() {
                return Ok(FenceOutcome::Failed(error.to_string()));
            }
            let asked = error.retry_after().unwrap_or_default();
            sleep(asked.clamp(RETRY_DELAY, LONGEST_RETRY_DELAY)).await;
        }
    }

    /// `sent` is the fence whose deletion an attempt has sent. A provider may show a deletion that it has yet to publish.
    async fn attempt_deletion(
        &self,
        provider: &Configured,
        name: &ServiceName,
        record: &Record,
        sent: &mut Option<FencingToken>,
    ) -> Result<FenceOutcome, ProviderError> {
        let found = provider.read_fence(record).await?;
        let Some(own) = self.released_fence(name, record) else {
            let why = format!("a switch of {name} needs it");
            return Ok(FenceOutcome::Failed(why));
        };
        if let Some(why) = fence_conflict(record, &found, &own, &provider.fence_place(record)) {
            return Ok(FenceOutcome::Foreign(why));
        }
        let expected = match (found, sent.take()) {
            (FenceReading::Present(fence), _) if fence.epoch > own.epoch => {
                return Ok(FenceOutcome::Foreign(format!(
                    "it has epoch {}, which this cluster has not written: does another cluster of this name run?",
                    fence.epoch
                )));
            }
            (FenceReading::Present(fence), _) | (_, Some(fence)) => fence,
            (_, None) => return Ok(FenceOutcome::Gone),
        };

        match provider.delete_fence(record, sent.insert(expected)).await {
            Ok(()) | Err(ProviderError::Stale(_)) => {}
            Err(error) => return Err(error),
        }
        if provider.read_fence(record).await? != FenceReading::Absent {
            let why = "the marker is still there after its deletion".to_owned();
            return Err(ProviderError::Stale(why));
        }
        info!(service = %name, %record, "the marker is deleted");
        Ok(FenceOutcome::Gone)
    }

    /// The newest fence of the service, if the log allows its deletion and no write of that name is left.
    fn released_fence(&self, name: &ServiceName, record: &Record) -> Option<FencingToken> {
        let is_released = |service: &ServiceState| {
            let delivery = service.delivery();
            delivery.may_lack_fences(self.now()) && delivery.is_name_written(record)
        };
        self.with_service(name, |_, service| {
            is_released(service).then(|| self.fence(service))
        })?
    }
}
