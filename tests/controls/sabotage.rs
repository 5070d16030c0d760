//! Breaks one rule in the whole process.
//!
//! Included in `quorate::rules::sabotage` with the feature `testing`: no release can break a rule.

use std::str::FromStr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering};

use super::Sabotage;

/// A text that is not the name of a rule to break.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` breaks nothing; there are: {list}", list = Sabotage::ALL.iter().map(|it| it.as_str()).collect::<Vec<_>>().join(", "))]
pub struct UnknownSabotage(String);

impl FromStr for Sabotage {
    type Err = UnknownSabotage;
    fn from_str(text: &str) -> Result<Self, UnknownSabotage> {
        Self::ALL
            .iter()
            .find(|it| it.as_str() == text)
            .copied()
            .ok_or_else(|| UnknownSabotage(text.to_owned()))
    }
}

static BROKEN: AtomicU8 = AtomicU8::new(u8::MAX);
static IS_LAST_RELEASE: OnceLock<fn() -> bool> = OnceLock::new();

impl Sabotage {
    /// Whether this rule is broken in this process.
    pub fn active(self) -> bool {
        BROKEN.load(Ordering::Relaxed) == self as u8
            || self == Self::LastRelease && IS_LAST_RELEASE.get().is_some_and(|is_last| is_last())
    }

    /// For a process with several nodes: the function says whether the one that runs now plays the last release.
    pub fn play_last_release(when: fn() -> bool) {
        IS_LAST_RELEASE.get_or_init(|| when);
    }

    /// Breaks one rule in this process, or none.
    pub fn set(broken: Option<Self>) {
        BROKEN.store(
            broken.map_or(u8::MAX, |broken| broken as u8),
            Ordering::Relaxed,
        );
    }
}
