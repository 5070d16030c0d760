//! Why a decision is made, and the one table of what each cause may do.
//!
//! A new cause needs a variant, a row and a wording here, and a function that makes it due. Authorisation, withdrawal, status and
//! the verifier of evidence read the table.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::model::names::RegionName;
use crate::model::service::Policy;

/// Why a decision is made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The first switch of a service: the record answers this region already, or there is none.
    Adopt,
    /// The active region is down.
    Failover,
    /// A preferred region has been up for long.
    Failback,
    /// An operator asked.
    Manual {
        /// The name in the operator's certificate.
        by: String,
        reason: String,
        overrides: BTreeSet<Rule>,
        /// The operator says that the old region's database is dead, whatever the probes find. From version 1 on.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_outage: bool,
    },
    /// A new service file changed the values of the active region.
    Revise {
        /// The name in the operator's certificate.
        by: String,
    },
    /// An operator aborted the open switch or the rollout. No rule blocks that, but the evidence keeps their results.
    Abort {
        /// The name in the operator's certificate.
        by: String,
        reason: String,
    },
    /// A step of a rollout: the new region gets more traffic.
    Rollout {
        /// The name in the operator's certificate.
        by: String,
        reason: String,
    },
    /// The new region of a rollout is worse than the old one, which gets all traffic again.
    TakeBack { why: Sentence },
    /// A real failover, or the way back, in a window that a person chose for it.
    Practice {
        by: String,
        /// Whether it is the way back.
        is_return: bool,
    },
    /// The reason of an automatic decision is gone before it was delivered.
    Withdraw,
    /// Somebody changed the record to this region outside Quorate. The region is up, so it becomes the active one.
    Outside,
    /// The record was changed outside Quorate to a region that is down. It is written again.
    Restore { changed_to: RegionName },
    /// The active region answers, but fails more often than the policy tolerates.
    Degraded,
    /// An active region other than the primary leaves the records.
    Leave { region: RegionName, why: Departure },
    /// A region is up, and becomes active beside the others.
    Join { region: RegionName },
    /// Single addresses of a region have died or come back.
    Addresses { region: RegionName },
    /// An operator has drained the primary.
    Drain { by: String, reason: String },
}

/// Why a region should lose its traffic, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Departure {
    Down,
    Degraded,
    Drained,
}

/// A row of the table: what a cause may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Powers {
    /// The word for it in tables, events and metrics.
    pub word: &'static str,
    pub author: Author,
    pub destination: Destination,
    /// The rules that it must pass, in the order in which `explain` shows them. `candidate-clean` and `drained` may join them.
    pub rules: &'static [Rule],
    /// Whether a region's gates must pass too, if that region is not active already.
    pub has_gates: bool,
    pub recall: Recall,
}

/// Whose will a decision is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Author {
    /// The policy, by the verdicts. Only these decisions count as flapping, and only these are simulated in observe mode.
    Policy,
    /// A plan that a person made before: a rollout, a practice or a drain.
    Plan,
    /// A person, now.
    Person,
    /// The person or system that wrote the records. Quorate follows, also in observe mode.
    Records,
    /// The leader, which keeps traffic where it should be.
    Leader,
}

/// Where a decision may lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination {
    /// Any region, as long as the service has no decision.
    First,
    /// Any region, also the primary.
    Any,
    /// Any region but the primary.
    Other,
    /// A region before the primary in the order of preference.
    Preferred,
    /// The primary.
    Same,
    /// The primary, with the values of a new service file. No intent can ask for this.
    Revised,
    /// The region that the records answer, unless it is down.
    Answered,
    /// What the running rollout asks for now.
    Planned,
    /// The same primary, with the change to another region or to addresses that is wanted now.
    Adjusted,
    /// The way back for an abort.
    Back,
    /// The way back for a withdrawal.
    Unmoved,
}

/// Who may call a decision off while it is being delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recall {
    /// Nobody: it is the end of a way back, or the beginning. So the second abort changes nothing.
    Never,
    /// A person, with an abort.
    ByPerson,
    /// A person, and also the leader as long as it has sent nothing.
    ByAnybody,
    /// Only the leader, as long as it has sent nothing.
    ByLeader,
}

impl Recall {
    pub fn allows_abort(self) -> bool {
        matches!(self, Self::ByPerson | Self::ByAnybody)
    }

    pub fn allows_withdrawal(self) -> bool {
        matches!(self, Self::ByLeader | Self::ByAnybody)
    }
}

impl Cause {
    /// The words of the table.
    pub const WORDS: [&str; 17] = [
        "adopt",
        "outside",
        "failover",
        "failback",
        "rollout",
        "take-back",
        "practice",
        "manual",
        "abort",
        "revise",
        "withdraw",
        "restore",
        "degraded",
        "leave",
        "join",
        "addresses",
        "drain",
    ];

    /// The table.
    #[rustfmt::skip]
    pub fn powers(&self) -> Powers {
        use Author::{Leader, Person, Plan, Policy, Records};
        use Destination::{Adjusted, Answered, Any, Back, First, Other, Planned, Preferred, Revised, Same, Unmoved};
        use Recall::{ByAnybody, ByLeader, ByPerson, Never};
        use Rule::{ActiveDegraded, ActiveDown, Addresses, CandidateClean, CandidateUp, Drift, Failback, Frozen, MinActive, Steady, Window};

        let (word, author, destination, recall, has_gates, rules): (_, _, _, _, _, &[Rule]) = match self {
            Self::Adopt           => ("adopt",     Records, First,     Never,     false, &[]),
            Self::Outside         => ("outside",   Records, Answered,  ByPerson,  false, &[]),
            Self::Failover        => ("failover",  Policy,  Other,     ByAnybody, true,  &[ActiveDown, CandidateUp, Steady, Frozen, Window]),
            Self::Degraded        => ("degraded",  Policy,  Other,     ByAnybody, true,  &[ActiveDegraded, CandidateUp, CandidateClean, Steady, Frozen, Window]),
            Self::Failback        => ("failback",  Policy,  Preferred, ByAnybody, true,  &[Failback, CandidateUp, Steady, Frozen, Window]),
            Self::Rollout { .. }  => ("rollout",   Plan,    Planned,   ByAnybody, true,  &[CandidateUp, Frozen, Drift]),
            Self::TakeBack { .. } => ("take-back", Plan,    Planned,   ByLeader,  true,  &[]),
            Self::Practice { .. } => ("practice",  Plan,    Other,     ByAnybody, true,  &[CandidateUp, Frozen, Window, Drift]),
            Self::Manual { .. }   => ("manual",    Person,  Any,       ByPerson,  true,  &[CandidateUp, Drift]),
            Self::Abort { .. }    => ("abort",     Person,  Back,      Never,     true,  &[CandidateUp]),
            Self::Revise { .. }   => ("revise",    Person,  Revised,   ByPerson,  false, &[]),
            Self::Withdraw        => ("withdraw",  Leader,  Unmoved,   Never,     false, &[]),
            Self::Restore { .. }  => ("restore",   Leader,  Same,      ByPerson,  false, &[CandidateUp, Frozen, Window]),
            Self::Drain { .. }    => ("drain",     Plan,    Other,     ByAnybody, true,  &[CandidateUp, Steady, Frozen, Drift]),
            Self::Join { .. }     => ("join",      Policy,  Adjusted,  ByAnybody, true,  &[CandidateUp, Steady, Frozen, Window]),
            Self::Addresses {..}  => ("addresses", Policy,  Adjusted,  ByAnybody, false, &[Addresses, Frozen, Window]),
            Self::Leave { why, .. } => match why {
              Departure::Down     => ("leave",     Policy,  Adjusted,  ByAnybody, false, &[ActiveDown, MinActive, Frozen, Window]),
              Departure::Degraded => ("leave",     Policy,  Adjusted,  ByAnybody, false, &[ActiveDegraded, MinActive, Frozen, Window]),
              Departure::Drained  => ("drain",     Plan,    Adjusted,  ByAnybody, false, &[MinActive, Frozen, Drift]),
            },
        };
        Powers { word, author, destination, rules, has_gates, recall }
    }

    /// The word for it in tables and events.
    pub fn word(&self) -> &'static str {
        self.powers().word
    }

    /// Whether the policy decided to move traffic.
    pub fn is_automatic(&self) -> bool {
        self.powers().author == Author::Policy
    }

    /// Whether it makes later switches wait longer. An outage counts once, although the region leaves and joins.
    pub(crate) fn counts_as_flapping(&self) -> bool {
        self.is_automatic() && !matches!(self, Self::Join { .. } | Self::Addresses { .. })
    }

    /// The region that it is about, if it keeps the primary.
    pub fn region(&self) -> Option<&RegionName> {
        let (Self::Leave { region, .. } | Self::Join { region } | Self::Addresses { region }) =
            self
        else {
            return None;
        };
        Some(region)
    }

    /// The region that leaves, if that is not the primary.
    pub fn leaving(&self) -> Option<&RegionName> {
        let Self::Leave { region, .. } = self else {
            return None;
        };
        Some(region)
    }

    /// What is wrong with the region that it leaves.
    pub fn departure(&self) -> Option<Departure> {
        match self {
            Self::Failover => Some(Departure::Down),
            Self::Degraded => Some(Departure::Degraded),
            Self::Drain { .. } => Some(Departure::Drained),
            Self::Leave { why, .. } => Some(*why),
            Self::Adopt
            | Self::Outside
            | Self::Failback
            | Self::Manual { .. }
            | Self::Revise { .. }
            | Self::Abort { .. }
            | Self::Rollout { .. }
            | Self::TakeBack { .. }
            | Self::Practice { .. }
            | Self::Withdraw
            | Self::Restore { .. }
            | Self::Join { .. }
            | Self::Addresses { .. } => None,
        }
    }

    /// The operator who asked for it; empty if the cluster decided it.
    pub fn by(&self) -> &str {
        self.request().0
    }

    /// In the operator's words; empty if none were given.
    pub fn reason(&self) -> &str {
        self.request().1
    }

    fn request(&self) -> (&str, &str) {
        match self {
            Self::Manual { by, reason, .. }
            | Self::Abort { by, reason }
            | Self::Drain { by, reason }
            | Self::Rollout { by, reason } => (by, reason),
            Self::Revise { by } => (by, ""),
            Self::Adopt
            | Self::Outside
            | Self::Failover
            | Self::Degraded
            | Self::Failback
            | Self::TakeBack { .. }
            | Self::Practice { .. }
            | Self::Withdraw
            | Self::Leave { .. }
            | Self::Join { .. }
            | Self::Addresses { .. }
            | Self::Restore { .. } => ("", ""),
        }
    }

    /// Whether the operator overrides `rule`. An abort overrides every rule but drift, which protects changes made outside
    /// Quorate.
    pub fn overrides(&self, rule: Rule) -> bool {
        if let Self::Manual { overrides, .. } = self {
            return overrides.contains(&rule);
        }
        matches!(self, Self::Abort { .. }) && rule != Rule::Drift
    }

    /// Whether gates and steps treat the old region as dead on a person's word.
    pub fn declares_outage(&self) -> bool {
        matches!(
            self,
            Self::Manual {
                is_outage: true,
                ..
            }
        )
    }

    /// For how long after the verdict the policy lets a gate hold such a decision, if there is a limit.
    pub(crate) fn gate_limit(&self, policy: &Policy) -> Option<Duration> {
        if *self == Self::Failover {
            policy.max_gate_hold
        } else {
            None
        }
    }

    /// Whether the operator or the policy can let such a decision through although `result` does not pass.
    pub fn may_waive(&self, result: &RuleResult, policy: &Policy) -> bool {
        self.overrides(result.rule)
            || result.is_accepted_unknown(policy)
            || result.rule.is_gate() && self.gate_limit(policy).is_some()
    }

    /// The verb and the reason in the description of a switch to `to`. `outage` says who reports the old region down or degraded.
    pub(crate) fn wording(&self, to: &RegionName, outage: String) -> (&'static str, String) {
        let requested = match self.request() {
            (by, "") => format!("requested by {by}"),
            (by, reason) => format!("requested by {by}: {reason}"),
        };
        match self {
            Self::Adopt => (
                "adopt",
                "Quorate begins with what the record answers".into(),
            ),
            Self::Outside => (
                "follow",
                format!("the record was changed to {to} outside Quorate"),
            ),
            Self::Failover | Self::Degraded => ("failover", outage),
            Self::Failback => ("failback", format!("{to} is preferred and up again")),
            Self::Rollout { .. } => ("rollout", requested),
            Self::TakeBack { why } => ("take back", why.to_string()),
            Self::Practice {
                is_return: true, ..
            } => ("practice", "the way back".into()),
            Self::Practice { by, .. } => ("practice", format!("{by} chose this window for it")),
            Self::Manual {
                is_outage: true, ..
            } => ("switch", format!("as in an outage, {requested}")),
            Self::Manual { .. } => ("switch", requested),
            Self::Abort { .. } => ("abort", requested),
            Self::Revise { by } => ("revise", format!("{by} changed the service file")),
            Self::Withdraw => ("withdraw", "the reason of the switch is gone".into()),
            Self::Drain { .. } => ("drain", requested),
            Self::Leave {
                region,
                why: Departure::Drained,
            } => ("drain", format!("{region} is drained")),
            Self::Leave { .. } => ("leave", outage),
            Self::Join { region } => ("join", format!("{region} is up")),
            Self::Addresses { .. } => ("addresses of", outage),
            Self::Restore { changed_to } if changed_to == to => (
                "restore",
                "the record was changed to an address that is down".into(),
            ),
            Self::Restore { changed_to } => (
                "restore",
                format!("the record was changed to {changed_to}, which is down"),
            ),
        }
    }
}
