//! The result of the checks before a fence. It is sealed with the evidence.

use serde::{Deserialize, Serialize};

use crate::model::action::{ActionAnswer, RuleOutcome};
use crate::model::names::StepName;
use crate::model::stamp::Stamp;

/// The name under which a person skips it.
pub const PREFLIGHT: &str = "checks";

/// What follows this in the detail of a check is for the person who switches.
const WARNING_MARK: &str = "warning: ";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Preflight {
    Passed { at: Stamp, warnings: Vec<String> },
    Failed { step: StepName, why: String },
    Skipped { by: String, reason: String },
}

impl Preflight {
    pub(crate) fn of(at: Stamp, answers: &[(StepName, ActionAnswer)]) -> Self {
        let mut warnings = vec![];
        for (step, answer) in answers {
            let detail = answer.bounded_detail();
            if answer.outcome != RuleOutcome::Pass {
                return Self::Failed {
                    step: step.clone(),
                    why: detail,
                };
            }
            warnings.extend(
                detail
                    .split_once(WARNING_MARK)
                    .map(|(_, warning)| warning.to_owned()),
            );
        }
        warnings.dedup();
        Self::Passed { at, warnings }
    }
}
