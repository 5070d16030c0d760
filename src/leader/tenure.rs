//! What a leader remembers for a whole term. Without a quorum it drops its work, and may begin again in the same term.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use crate::core::{LogTime, Record, ServiceName, State, Switch, clip, millis};
use crate::providers::ProviderError;

/// One node's time as the leader of one term.
#[derive(Debug)]
pub struct Tenure {
    pub(super) term: u64,
    /// The log time at the beginning, and this node's clock then.
    pub(super) start: LogTime,
    started: Instant,
    /// The last entry that was applied before the beginning.
    start_index: u64,
    /// For each service: the entry that authorised its last switch, and what became of the writes.
    writes: Mutex<BTreeMap<ServiceName, (u64, Arc<WriteOutcomes>)>>,
}

impl Tenure {
    pub(super) fn begin(term: u64, state: &State) -> Arc<Self> {
        let (start, start_index) = (state.log_time, state.position.index);
        Arc::new(Self {
            term,
            start,
            started: Instant::now(),
            start_index,
            writes: Mutex::default(),
        })
    }

    /// The log time. It goes on without a quorum, or old opinions would stay fresh (invariant 4).
    pub(super) fn now(&self) -> LogTime {
        self.start.after(self.started.elapsed())
    }

    /// An instant in this term's log time, also one before the term began. `None` if that would be before log time 0.
    pub(super) fn log_time_at(&self, instant: Instant) -> Option<LogTime> {
        let before = millis(self.started.saturating_duration_since(instant));
        self.start
            .after(instant.saturating_duration_since(self.started))
            .0
            .checked_sub(before)
            .map(LogTime)
    }

    /// Whether this leader authorised the switch. Otherwise an earlier one may have written.
    pub(super) fn has_authorised(&self, switch: &Switch) -> bool {
        switch.authorised.index > self.start_index
    }

    /// What this leader has sent for the switch. If that is nothing, it can still be withdrawn (invariant 14).
    pub(super) fn writes(&self, service: &ServiceName, switch: &Switch) -> Arc<WriteOutcomes> {
        let mut writes = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
        let (index, outcomes) = writes.entry(service.clone()).or_default();
        if *index < switch.authorised.index {
            (*index, *outcomes) = (switch.authorised.index, Arc::default());
        }
        outcomes.clone()
    }
}

/// What this leader knows of its writes of one record under one epoch. The evidence of the switch quotes it.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) enum WriteOutcome {
    /// This leader did not write the record.
    #[default]
    NotWritten,
    /// The provider accepted the last write, with this receipt.
    Accepted(String),
    /// The last write may have been applied, but its receipt is lost for this reason.
    ReceiptLost(String),
}

impl WriteOutcome {
    pub(super) fn receipt_lost(why: &str) -> Self {
        Self::ReceiptLost(clip(why, 300))
    }

    /// The outcome after a write that failed. `self` is the outcome before that write.
    pub(super) fn after_failed_write(self, error: &ProviderError) -> Self {
        match error {
            ProviderError::Indeterminate(why) | ProviderError::Unfinished { message: why, .. } => {
                Self::receipt_lost(why)
            }
            // The write changed nothing.
            ProviderError::Stale(_)
            | ProviderError::Transient { .. }
            | ProviderError::Permanent { .. } => self,
        }
    }

    /// The receipt for the evidence, once the record reads back as desired.
    fn receipt_text(&self) -> String {
        match self {
            Self::NotWritten => "an earlier leader wrote it under this epoch".to_owned(),
            Self::Accepted(receipt) => receipt.clone(),
            Self::ReceiptLost(why) => {
                format!("reads back as written, but the provider's receipt was lost: {why}")
            }
        }
    }
}

/// What this leader knows of its writes under one epoch, by record. Records are written side by side.
#[derive(Debug, Default)]
pub(super) struct WriteOutcomes(Mutex<BTreeMap<Record, WriteOutcome>>);

impl WriteOutcomes {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Record, WriteOutcome>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes an outcome and returns the one before.
    pub(super) fn replace(&self, record: &Record, outcome: WriteOutcome) -> WriteOutcome {
        self.lock()
            .insert(record.clone(), outcome)
            .unwrap_or_default()
    }

    pub(super) fn receipts<'r>(
        &self,
        records: impl Iterator<Item = &'r Record>,
    ) -> BTreeMap<String, String> {
        let outcomes = self.lock();
        let receipt = |record| {
            outcomes
                .get(record)
                .unwrap_or(&WriteOutcome::NotWritten)
                .receipt_text()
        };
        records
            .map(|record| (record.to_string(), receipt(record)))
            .collect()
    }

    pub(super) fn nothing_sent(&self) -> bool {
        self.lock()
            .values()
            .all(|outcome| *outcome == WriteOutcome::NotWritten)
    }
}
