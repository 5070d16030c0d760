//! Why a provider could not be read or written.

use std::time::Duration;

use aws_smithy_types::error::operation::BuildError;

use super::budget::Postponed;
use super::http::CallKind;
use quorate_rules::Record;

pub type Result<T, E = ProviderError> = std::result::Result<T, E>;

/// Why a provider could not be read or written. No variant carries a credential.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProviderError {
    /// The condition did not hold: somebody else wrote in between. Nothing was changed.
    #[error("the provider refused a stale write: {0}")]
    Stale(String),
    /// No answer came: the write may or may not have been applied. Read before anything else.
    #[error("the provider did not answer, the change may or may not have been applied: {0}")]
    Indeterminate(String),
    /// The provider applied some steps of a write and postponed the next. Read before anything else, and not before
    /// `retry_after`.
    #[error("{message}")]
    Unfinished {
        /// Which steps are done, and what the provider answered to the next.
        message: String,
        /// How long the provider asked to wait.
        retry_after: Option<Duration>,
    },
    #[error("{message}")]
    Transient {
        /// What the provider answered.
        message: String,
        /// How long the provider asked to wait.
        retry_after: Option<Duration>,
    },
    /// Nothing was changed, and it will not work until somebody changes something: credentials, permissions, zone.
    #[error("{message}; {hint}")]
    Permanent {
        /// What the provider answered, with its own error code and request id.
        message: String,
        hint: String,
    },
}

impl ProviderError {
    /// The word for it in metrics.
    pub(super) fn word(&self) -> &'static str {
        match self {
            Self::Stale(_) => "stale",
            Self::Indeterminate(_) => "unanswered",
            Self::Unfinished { .. } => "unfinished",
            Self::Transient { .. } => "failed",
            Self::Permanent { .. } => "refused",
        }
    }

    /// Whether another attempt can succeed without anybody's help.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Stale(_)
            | Self::Indeterminate(_)
            | Self::Unfinished { .. }
            | Self::Transient { .. } => true,
            Self::Permanent { .. } => false,
        }
    }

    /// How long the provider has asked to wait.
    pub fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Transient { retry_after, .. } | Self::Unfinished { retry_after, .. } => {
                *retry_after
            }
            Self::Stale(_) | Self::Indeterminate(_) | Self::Permanent { .. } => None,
        }
    }

    /// Nothing was changed; another attempt may succeed at any time.
    pub(super) fn transient(message: String) -> Self {
        Self::Transient {
            message,
            retry_after: None,
        }
    }

    /// Nothing was changed; `hint` says what a person must do.
    pub(super) fn permanent(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Permanent {
            message: message.into(),
            hint: hint.into(),
        }
    }

    /// The call was sent and its result is unknown, which matters only if it was a write.
    pub(super) fn no_answer(message: String, kind: CallKind) -> Self {
        match kind {
            CallKind::Read => Self::transient(message),
            CallKind::Write => Self::Indeterminate(message),
        }
    }

    /// An error after a part of the write was applied: it must not claim that nothing was changed.
    pub(super) fn after(self, progress: &str) -> Self {
        match self {
            Self::Permanent { message, hint } => {
                Self::permanent(format!("{message} ({progress})"), hint)
            }
            Self::Indeterminate(why) | Self::Stale(why) => {
                Self::Indeterminate(format!("{progress}: {why}"))
            }
            Self::Transient {
                message,
                retry_after,
            }
            | Self::Unfinished {
                message,
                retry_after,
            } => Self::Unfinished {
                message: format!("{progress}: {message}"),
                retry_after,
            },
        }
    }

    /// The record has a value that Quorate could not write back.
    pub(super) fn unwritable(record: &Record, error: &str) -> Self {
        let hint = "replace that value at the provider";
        Self::permanent(
            format!("{record} has a value that Quorate cannot write: {error}"),
            hint,
        )
    }

    /// A request could not be built, which no configuration can cause.
    pub(super) fn bug(message: impl Into<String>) -> Self {
        Self::permanent(message, "report this as a bug")
    }
}

impl From<Postponed> for ProviderError {
    fn from(postponed: Postponed) -> Self {
        Self::Transient {
            message: format!("the provider was not asked: {postponed}"),
            retry_after: Some(postponed.wait()),
        }
    }
}

/// The AWS SDK refuses to build a request that lacks a required field.
impl From<BuildError> for ProviderError {
    fn from(error: BuildError) -> Self {
        Self::bug(format!("a request could not be built: {error}"))
    }
}
