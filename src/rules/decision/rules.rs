//! The rules that a switch must pass: their names and what each one answers.
//!
//! An automatic switch needs every rule that applies to it. An operator may override a rule, but only by its name.
//! [`Checks`](crate::Checks) checks them.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::decision::sentence::Sentence;
use crate::model::action::RuleOutcome;
use crate::model::names::{ActionName, LogTime, RegionName, stored_as_text};
use crate::model::service::{GateUnknown, Policy};
use crate::model::text::clip;
use crate::reports::verdict::{Tally, Verdict};

macro_rules! rules {
    ($($(#[$doc:meta])* $rule:ident = $word:literal,)*) => {
        /// The rules by name.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub enum Rule {
            $($(#[$doc])* $rule,)*
        }

        impl Rule {
            /// Every rule.
            pub const ALL: &[Self] = &[$(Self::$rule,)*];

            /// Its name.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$rule => $word,)*
                }
            }
        }
    };
}

rules! {
    /// A quorum of sites reports the active region as down.
    ActiveDown = "active-down",
    /// A quorum of sites reports the candidate as up.
    CandidateUp = "candidate-up",
    /// Neither the service nor the cluster is frozen.
    Frozen = "frozen",
    /// The candidate has been up long enough, see `steady`, and the primary's database has had its lease for long enough.
    Steady = "steady",
    /// Nobody gave the record values of no region. Only an operator's switch checks this; the leader never overwrites them.
    Drift = "drift",
    /// The policy allows an automatic failback.
    Failback = "failback",
    /// No maintenance window is open.
    Window = "window",
    /// The candidate's replica of the table is active.
    GateReplica = "gate:dynamodb-replica",
    /// The candidate's replica does not lag too far behind.
    GateLag = "gate:dynamodb-lag",
    /// A quorum of sites sees the active region exceed a `fall` such as "5 of 20".
    ActiveDegraded = "active-degraded",
    /// The candidate is not degraded itself.
    CandidateClean = "candidate-clean",
    /// The candidate is not drained, or it is the last resort of a failover.
    Drained = "drained",
    /// The policy's `min_active` regions stay in the records, and one of them can take the traffic.
    MinActive = "min-active",
    /// A quorum of sites reports each address that leaves as down, and each that returns as up.
    Addresses = "addresses",
    /// The check of an action passes for the candidate. Each `[[gate]]` has a result of its own.
    GateAction = "gate:action",
}

impl Rule {
    /// Whether it is a condition on the candidate's data.
    pub fn is_gate(self) -> bool {
        matches!(self, Self::GateReplica | Self::GateLag | Self::GateAction)
    }

    /// Whether another candidate could pass it.
    pub fn is_about_candidate(self) -> bool {
        matches!(
            self,
            Self::CandidateUp
                | Self::CandidateClean
                | Self::Steady
                | Self::Drained
                | Self::GateReplica
                | Self::GateLag
                | Self::GateAction
        )
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// A text that is not the name of a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a rule; the rules are {list}", list = Rule::ALL.iter().map(|rule| rule.as_str()).collect::<Vec<_>>().join(", "))]
pub struct UnknownRule(String);

impl FromStr for Rule {
    type Err = UnknownRule;
    fn from_str(text: &str) -> Result<Self, UnknownRule> {
        let rule = Self::ALL.iter().find(|rule| rule.as_str() == text);
        rule.copied().ok_or_else(|| UnknownRule(clip(text, 40)))
    }
}

stored_as_text!(Rule, UnknownRule);

/// A rule's answer for one switch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleResult<R = Rule> {
    pub rule: R,
    pub outcome: RuleOutcome,
    /// The measured value: `4 m 12 s left`.
    pub detail: Sentence,
    /// The log time at which it passes, if time alone is enough.
    pub clears_at: Option<LogTime>,
    /// It does not pass, but the operator named it, or the policy accepts the unknown or limits how long a gate holds.
    pub overridden: bool,
}

impl RuleResult {
    pub(crate) fn new(rule: Rule, passes: bool, detail: Sentence) -> Self {
        let outcome = if passes {
            RuleOutcome::Pass
        } else {
            RuleOutcome::Fail
        };
        Self {
            rule,
            outcome,
            detail,
            clears_at: None,
            overridden: false,
        }
    }

    pub(crate) fn unknown(rule: Rule, detail: Sentence) -> Self {
        Self {
            outcome: RuleOutcome::Unknown,
            ..Self::new(rule, false, detail)
        }
    }

    /// The rule `active-down`. `latest` counts each site's last probe, which shows a change before the opinions do.
    pub fn active_down(active: &RegionName, tally: Tally, latest: Tally) -> Self {
        let is_down = tally.verdict() == Verdict::Down;
        if is_down && latest.verdict() == Verdict::Up {
            return Self::new(
                Rule::ActiveDown,
                false,
                Sentence::ComesBack(active.clone(), latest),
            );
        }
        Self::new(
            Rule::ActiveDown,
            is_down,
            Sentence::SitesDown(active.clone(), tally),
        )
    }

    /// The rule `candidate-up`, with `latest` as in [`Self::active_down`].
    pub fn candidate_up(candidate: &RegionName, tally: Tally, latest: Tally) -> Self {
        let is_up = tally.verdict() == Verdict::Up;
        if is_up && latest.verdict() == Verdict::Down {
            return Self::new(
                Rule::CandidateUp,
                false,
                Sentence::BeginsToFail(candidate.clone(), latest),
            );
        }
        Self::new(
            Rule::CandidateUp,
            is_up,
            Sentence::SitesUp(candidate.clone(), tally),
        )
    }

    /// The count of the last probes, if that decided the rule.
    pub fn latest_results(&self) -> Option<Tally> {
        match &self.detail {
            Sentence::ComesBack(_, latest) | Sentence::BeginsToFail(_, latest) => Some(*latest),
            _ => None,
        }
    }

    /// The action, if this is the result of such a gate.
    pub(crate) fn gate_action(&self) -> Option<&ActionName> {
        let why = match &self.detail {
            Sentence::HoldLimit { gate, .. } => gate.as_ref(),
            why => why,
        };
        match why {
            Sentence::OfAction(action, _) => Some(action),
            _ => None,
        }
    }

    /// Whether a gate is unknown only because the leader has no fresh reading.
    pub(crate) fn lacks_reading(&self) -> bool {
        let why = match &self.detail {
            Sentence::OfAction(_, why) => why.as_ref(),
            why => why,
        };
        matches!(
            why,
            Sentence::NotRead
                | Sentence::NotReadInTerm
                | Sentence::NotReadSince(_)
                | Sentence::LastRead(_)
        )
    }

    /// Whether too little is known, and the policy accepts that.
    pub(crate) fn is_accepted_unknown(&self, policy: &Policy) -> bool {
        self.outcome == RuleOutcome::Unknown && policy.gate_unknown == GateUnknown::Pass
    }

    /// Whether it lets the switch through.
    pub fn permits(&self) -> bool {
        self.outcome == RuleOutcome::Pass || self.overridden
    }
}
