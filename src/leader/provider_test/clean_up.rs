//! Removes the scratch record of a test, whichever leader created it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::steps::CALL_TIMEOUT;
use super::{Owner, ScratchRecord};
use crate::{Leader, LeadershipLost, Log};
use quorate_providers::{FenceReading, ProviderError, Reading};
use quorate_rules::{AuditOutcome, DomainName, Record, human_duration};

/// How often a removal is tried in a row.
const ATTEMPTS: u32 = 3;
/// The pause between two attempts, unless the provider asks for a longer one.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The longest pause that a person waits for.
const LONGEST_RETRY_DELAY: Duration = Duration::from_secs(30);

/// What a test could not remove.
#[derive(Debug)]
pub(super) struct Leftovers {
    /// The record, its fence, or both.
    pub places: Vec<String>,
    why: String,
}

impl Leftovers {
    /// Without a reading that shows less, both may be there.
    fn new(
        record: &Record,
        fence_name: Option<DomainName>,
        found: Option<&Reading>,
        why: String,
    ) -> Self {
        let found = found.filter(|found| !found.is_empty());
        let mut places = vec![];
        if fence_name.is_none() || found.is_none_or(|found| found.rrset.is_some()) {
            places.push(format!("{} {}", record.name, record.rtype));
        }
        if found.is_none_or(|found| found.fence != FenceReading::Absent) {
            places.extend(fence_name.map(|name| format!("{name} TXT")));
        }
        Self { places, why }
    }
}

impl fmt::Display for Leftovers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "could not remove {}: {}",
            self.places.join(" and "),
            self.why
        )
    }
}

/// Why one attempt failed.
#[derive(Debug, thiserror::Error)]
enum RemovalError {
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error(transparent)]
    LeadershipLost(#[from] LeadershipLost),
    #[error("the provider did not answer within {}", human_duration(CALL_TIMEOUT))]
    Timeout,
    #[error("somebody else has changed the record, which is now {0}")]
    Foreign(Reading),
    #[error("the provider accepted the removal, and still has {0}")]
    Stays(Reading),
}

/// What the attempts know so far.
#[derive(Default)]
struct Removal {
    last_reading: Option<Reading>,
    /// Whether a removal was sent and has not ended. A provider may show it before it is published.
    has_begun: bool,
}

impl Removal {
    async fn attempt(&mut self, scratch: &ScratchRecord) -> Result<(), RemovalError> {
        let found = scratch.provider.read(&scratch.record).await?;
        self.last_reading = Some(found.clone());
        if found.is_empty() && !self.has_begun {
            return Ok(());
        }
        match scratch.owner(&found) {
            Owner::Test => {}
            Owner::Others => return Ok(()),
            Owner::Both => return Err(RemovalError::Foreign(found)),
        }

        self.has_begun = true;
        scratch.scratch.remove(&scratch.record, &found).await?;
        let found = scratch.provider.read(&scratch.record).await?;
        self.last_reading = Some(found.clone());
        if found.is_empty() {
            Ok(())
        } else {
            Err(RemovalError::Stays(found))
        }
    }
}

impl<L: Log> Leader<L> {
    /// Removes the record and its fence, but only what the test has written.
    pub(super) async fn clean_up(&self, scratch: &ScratchRecord) -> Result<(), Leftovers> {
        self.remove_scratch(scratch, Removal::default()).await
    }

    async fn remove_scratch(
        &self,
        scratch: &ScratchRecord,
        mut removal: Removal,
    ) -> Result<(), Leftovers> {
        let mut attempts = 0;
        loop {
            let attempt = self.under_lease(removal.attempt(scratch));
            let error = match timeout(CALL_TIMEOUT, attempt).await {
                Ok(Ok(Ok(()))) => return Ok(()),
                Ok(Ok(Err(error))) => error,
                Ok(Err(lost)) => lost.into(),
                Err(_) => RemovalError::Timeout,
            };
            attempts += 1;
            if attempts == ATTEMPTS {
                let found = removal.last_reading.as_ref();
                return Err(Leftovers::new(
                    &scratch.record,
                    scratch.fence_name(),
                    found,
                    error.to_string(),
                ));
            }

            let asked = match error {
                RemovalError::Provider(error) => error.retry_after(),
                _ => None,
            };
            sleep(
                asked
                    .unwrap_or_default()
                    .clamp(RETRY_DELAY, LONGEST_RETRY_DELAY),
            )
            .await;
        }
    }

    /// Waits until no write of the test can be under way, removes what is there, and logs how the test ended.
    pub(super) async fn finish_test(&self, scratch: &ScratchRecord, outcome: AuditOutcome) {
        sleep(scratch.provider.longest_request()).await;
        let removal = Removal {
            last_reading: None,
            has_begun: true,
        };
        let outcome = match self.remove_scratch(scratch, removal).await {
            Ok(()) => outcome,
            Err(leftovers) => left(&leftovers),
        };
        self.log_test_outcome(scratch.started, outcome).await;
    }

    /// Ends the tests that earlier leaders began. It never returns.
    pub(crate) async fn finish_earlier_tests(self: Arc<Self>) {
        let tests = self
            .log
            .with_state(|state| state.audit().unfinished_tests(self.term()));
        let leader = &self;
        let finished = tests.into_iter().map(|(started, record)| async move {
            match leader.scratch_record(record.clone(), started) {
                Ok(scratch) => {
                    let why = "the leader changed during the test; its successor has removed the scratch record";
                    leader.finish_test(&scratch, AuditOutcome::Unknown(why.to_owned())).await;
                }
                Err(error) => {
                    let leftovers = Leftovers::new(&record, Some(record.fence_name()), None, error.to_string());
                    leader.log_test_outcome(started, left(&leftovers)).await;
                }
            }
        });
        join_all(finished).await;
        std::future::pending().await
    }
}

fn left(leftovers: &Leftovers) -> AuditOutcome {
    warn!("a test of a provider {leftovers}");
    AuditOutcome::Unknown(leftovers.to_string())
}
