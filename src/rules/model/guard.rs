//! What a rollout checks besides the probes.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::bounds::{Bounds, Number};
use crate::model::names::{ActionName, GuardName};

/// A check of the new region during a rollout, besides its probes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    /// Unique in the service.
    pub name: GuardName,
    /// Where its result comes from.
    pub source: GuardSource,
    /// The time between two checks.
    pub interval: Duration,
    /// Whether traffic also returns when the result is unknown. Otherwise the rollout waits.
    pub unknown_returns: bool,
}

/// Where a guard's result comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuardSource {
    /// A number in a JSON answer of the region's first HTTP endpoint.
    Json {
        /// Path and query, beginning with `/`.
        path: String,
        /// Where the number is, as a JSON pointer (RFC 6901).
        pointer: String,
        /// What it must not exceed.
        limit: Limit,
    },
    /// A program on the node, named like the guard. Exit code 0 passes, 1 fails, and anything else is unknown.
    Program,
    /// The check of an action.
    Action(ActionName),
}

/// The limits of a value. It passes if it is within `most` or `times`, because the ratio of two small numbers means little.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    /// It always applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub least: Option<Number>,
    pub most: Option<Number>,
    /// The limit as a multiple of the old region's value.
    pub times: Option<Number>,
}

impl Limit {
    /// Compares the new region's value with the limit. `old` is needed only for `times`.
    /// `None`: a value is not known.
    pub fn check(
        &self,
        new: Result<f64, String>,
        old: Result<f64, String>,
    ) -> (Option<bool>, String) {
        let bounds = Bounds {
            least: self.least,
            most: self.most,
        };
        let checked = new.and_then(|value| {
            let is_too_small = self.least.is_some_and(|Number(least)| value < least);
            let is_always_good = self.most.is_some() && bounds.contain(value);
            match self.times {
                Some(Number(times)) if !is_too_small && !is_always_good => {
                    let old = old?;
                    let detail =
                        format!("{value}, at most {times} times the old region's {old} allowed");
                    Ok((value <= times * old, detail))
                }
                _ => Ok((bounds.contain(value), bounds.compare(value))),
            }
        });
        match checked {
            Ok((is_good, detail)) => (Some(is_good), detail),
            Err(why) => (None, why),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_compared_with_a_number_or_with_the_old_region() {
        let (most, times) = (Some(Number(0.01)), Some(Number(1.5)));
        let limit = |most, times| Limit {
            least: None,
            most,
            times,
        };
        let both = limit(most, times);
        let (most, times) = (limit(most, None), limit(None, times));
        let least = Limit {
            least: Some(Number(5.0)),
            ..times.clone()
        };
        assert_eq!(
            least.check(Ok(4.0), Ok(4.0)),
            (Some(false), "4, at least 5 needed".into())
        );
        let outcome = |limit: &Limit, new, old| limit.check(new, old).0;
        let unknown = || Err("no answer".to_owned());
        assert_eq!(
            most.check(Ok(0.08), unknown()),
            (Some(false), "0.08, at most 0.01 allowed".into())
        );
        assert_eq!(outcome(&most, Ok(0.01), unknown()), Some(true));
        assert_eq!(outcome(&times, Ok(180.0), Ok(120.0)), Some(true));
        assert_eq!(outcome(&times, Ok(181.0), Ok(120.0)), Some(false));
        assert_eq!(outcome(&times, Ok(181.0), unknown()), None);
        assert_eq!(outcome(&most, unknown(), Ok(1.0)), None);
        assert_eq!(
            outcome(&both, Ok(0.01), Ok(0.0)),
            Some(true),
            "the old region has no traffic any more"
        );
        assert_eq!(outcome(&both, Ok(0.02), Ok(0.02)), Some(true));
        assert_eq!(outcome(&both, Ok(0.02), Ok(0.01)), Some(false));
        assert_eq!(
            outcome(&most, Ok(f64::NAN), Ok(1.0)),
            Some(false),
            "never good by accident"
        );
    }
}
