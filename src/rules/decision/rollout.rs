//! Rollouts: traffic moves to another region in steps, and returns if that region is worse.
//!
//! A region is one deployment, so this also serves blue and green. Each step, and the way back, is a switch with an epoch of its own.
//! Besides the verdicts, *guards* compare a value of the new region with a limit, or with the old region's value.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::action::RuleOutcome;
use crate::model::names::{Epoch, GuardName, LogTime, RegionName, Site, stored_as_text};
use crate::model::text::clip;

/// The percentages of a rollout: `5,25,50,100`. They rise, and the last one is 100.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Steps(Vec<u8>);

/// A text that is not the steps of a rollout.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` are not the steps of a rollout: write rising percentages that end with 100, such as 5,25,50,100"
)]
pub struct StepsError(String);

impl Steps {
    /// The percentage of a step, from 0.
    pub fn get(&self, step: usize) -> Option<u8> {
        self.0.get(step).copied()
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.0.len()
    }
}

impl FromStr for Steps {
    type Err = StepsError;

    fn from_str(text: &str) -> Result<Self, StepsError> {
        let steps: Result<Vec<u8>, _> = text
            .split(',')
            .map(|step| step.trim().trim_end_matches('%').parse())
            .collect();
        let rises = |steps: &Vec<u8>| {
            steps.is_sorted_by(|a, b| a < b) && steps[0] > 0 && steps.last() == Some(&100)
        };
        steps
            .ok()
            .filter(rises)
            .map(Self)
            .ok_or_else(|| StepsError(clip(text, 80)))
    }
}

impl fmt::Display for Steps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &self
                .0
                .iter()
                .map(u8::to_string)
                .collect::<Vec<_>>()
                .join(","),
        )
    }
}

stored_as_text!(Steps, StepsError);

/// What an operator asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutPlan {
    /// The region that gets the traffic.
    pub to: RegionName,
    /// How much it gets, one step after the other.
    pub steps: Steps,
    /// How long each step must go well.
    pub every: Duration,
    /// The name in the operator's certificate.
    pub by: String,
    pub reason: String,
}

/// A change of a service's rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RolloutChange {
    /// Begins one.
    Start(RolloutPlan),
    /// Takes no further step.
    Pause,
    /// Goes on.
    Resume,
    /// The last step went well.
    Complete,
    /// What a guard found.
    Guard {
        /// The rollout's `since` when the check began. The result is refused if another step was observed meanwhile.
        since: LogTime,
        result: GuardResult,
    },
}

impl fmt::Display for RolloutChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start(RolloutPlan { to, steps, .. }) => {
                write!(f, "to {to} in steps of {steps} %")
            }
            Self::Pause => f.write_str("pause"),
            Self::Resume => f.write_str("resume"),
            Self::Complete => f.write_str("complete"),
            Self::Guard { result, .. } => write!(f, "guard {}", result.guard),
        }
    }
}

/// How far a rollout is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RolloutStatus {
    /// It goes on by itself.
    Running,
    /// A person paused it. Traffic still returns automatically if the new region is worse.
    Paused,
    /// All traffic has moved, and that went well.
    Complete,
    /// The switch of this epoch ended it.
    Ended(Epoch),
}

/// A rollout and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollout {
    /// What was asked for.
    pub plan: RolloutPlan,
    /// The region that the traffic leaves.
    pub from: RegionName,
    /// How many steps were authorised.
    pub done: usize,
    /// When the last step was written, and then when it was observed.
    pub since: LogTime,
    /// How far it is.
    pub status: RolloutStatus,
    /// Whether it was paused when a switch ended it. That switch may still be withdrawn.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) was_paused: bool,
    /// What each guard found last, and when.
    pub guards: BTreeMap<GuardName, (GuardResult, LogTime)>,
}

/// A practice: traffic leaves its home for a minute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excursion {
    pub home: RegionName,
    pub away: RegionName,
    /// Who enabled it.
    pub by: String,
    /// When it was decided.
    pub left: LogTime,
    /// When its delivery last came further.
    pub arrived: LogTime,
}

impl Rollout {
    /// Whether it has not ended. It may be paused.
    pub fn is_running(&self) -> bool {
        matches!(self.status, RolloutStatus::Running | RolloutStatus::Paused)
    }

    /// Whether it has given traffic to a region, or took traffic from there.
    pub(crate) fn has_used(&self, region: &RegionName) -> bool {
        *region == self.from || *region == self.plan.to && self.done > 0
    }

    /// Goes back to the step at which the new region has `percent`.
    pub(crate) fn rewind(&mut self, percent: u8) {
        self.done = self.plan.steps.0.partition_point(|step| *step <= percent);
    }

    /// How much traffic the new region has, or gets by the step that is under way.
    pub fn percent(&self) -> u8 {
        self.done
            .checked_sub(1)
            .and_then(|last| self.plan.steps.get(last))
            .unwrap_or_default()
    }
}

/// What a guard found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardResult {
    pub guard: GuardName,
    /// The site that asked.
    pub site: Site,
    /// Whether the new region is good enough.
    pub outcome: RuleOutcome,
    /// The value and its limit: `0.08, at most 0.01 allowed`.
    pub detail: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_rise_to_100() {
        for (text, read) in [
            ("5,25,50,100", "5,25,50,100"),
            ("100", "100"),
            (" 5%, 100% ", "5,100"),
        ] {
            assert_eq!(text.parse::<Steps>().unwrap().to_string(), read);
        }
        for bad in [
            "", "0,100", "5,25", "25,5,100", "5,5,100", "5,101", "5;100", "100,100",
        ] {
            assert!(bad.parse::<Steps>().is_err(), "{bad}");
        }
    }
}
