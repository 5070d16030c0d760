//! Limits on a number in a JSON answer, for probes and for the guards of rollouts.

use serde::{Deserialize, Serialize};

/// A number of a service file, which is finite.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Number(pub f64);

/// Validation refuses NaN, the only number that does not equal itself.
impl Eq for Number {}

/// The least and the most that a number may be, both included.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    pub least: Option<Number>,
    pub most: Option<Number>,
}

impl Bounds {
    /// Whether the value is within them. NaN never is.
    pub fn contain(self, value: f64) -> bool {
        self.least.is_none_or(|Number(least)| value >= least)
            && self.most.is_none_or(|Number(most)| value <= most)
    }

    /// `0.08, at most 0.01 allowed`
    pub fn compare(self, value: f64) -> String {
        // Rust writes 1e300 with all its digits.
        let value = match value.to_string() {
            digits if digits.len() > 20 => format!("{value:.3e}"),
            digits => digits,
        };
        match (self.least, self.most) {
            (Some(Number(least)), Some(Number(most))) => {
                format!("{value}, {least} to {most} allowed")
            }
            (Some(Number(least)), None) => format!("{value}, at least {least} needed"),
            (None, Some(Number(most))) => format!("{value}, at most {most} allowed"),
            (None, None) => value,
        }
    }
}
