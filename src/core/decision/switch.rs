//! A switch: one change of a service's active region, from authorised to observed.
//!
//! ```text
//!            due + authorised in apply              provider accepted          every nameserver answers
//! Serving(a) ────────────────────────▶ Authorised(e,a→b) ─────────▶ Written(e) ─────────▶ Serving(b)
//!     ▲                                   │    ▲ new leader resumes the same epoch
//!     └── superseded by epoch e+1 ────────┘    └─ indeterminate: read, then write again under the same epoch
//! ```
//! The intent outlives its leader: the next leader finishes the same epoch (invariant 10). Every change of mind is a new epoch,
//! which fences the old one at the provider. An abort is a new epoch too, back to the region that was active before.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::{Epoch, LogTime, NodeId, RegionName, ServiceName, Site};
use crate::health::opinion::{Opinion};
use crate::health::report::{Outcome};
use crate::rollout::plan::{Share};
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::seal::{Hash, Sealed, seal, seal_json};
use crate::decision::sentence::{Sentence};
use crate::health::verdict::{Tally};

/// A leader's proposal to switch. It authorises nothing until the state has checked it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    pub service: ServiceName,
    /// The epoch of the switch; refused unless it is the next one.
    pub epoch: Epoch,
    pub to: RegionName,
    pub cause: Cause,
}

/// Why a switch is made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The first switch of a service: the record answers this region already, or nothing at all.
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
    },
    /// A new service file changed the values of the active region.
    Revise {
        /// The name in the operator's certificate.
        by: String,
    },
    /// An operator aborted the open switch: back to the region that was active before it.
    ///
    /// No rule blocks an abort: it only undoes an unfinished switch, and the operator's judgement overrides the
    /// verdict. The evidence keeps the results of the rules.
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
    /// The reason of the open automatic switch is gone: back to the region that was active before it.
    Withdraw,
    /// Somebody changed the record to this region outside Quorate. The region is up, so it becomes the active one.
    Outside,
    /// The record was changed outside Quorate to a region that is down. It is written again.
    Restore { changed_to: RegionName },
}

impl Cause {
    /// The word for it in tables and events.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Adopt => "adopt",
            Self::Failover => "failover",
            Self::Failback => "failback",
            Self::Manual { .. } => "manual",
            Self::Revise { .. } => "revise",
            Self::Abort { .. } => "abort",
            Self::Rollout { .. } => "rollout",
            Self::TakeBack { .. } => "take-back",
            Self::Practice { .. } => "practice",
            Self::Withdraw => "withdraw",
            Self::Outside => "outside",
            Self::Restore { .. } => "restore",
        }
    }

    /// The operator who asked for it; empty if the cluster decided it.
    pub fn by(&self) -> &str {
        match self {
            Self::Manual { by, .. }
            | Self::Revise { by }
            | Self::Abort { by, .. }
            | Self::Rollout { by, .. } => by,
            _ => "",
        }
    }

    /// In the operator's words; empty if none were given.
    pub fn reason(&self) -> &str {
        match self {
            Self::Manual { reason, .. }
            | Self::Abort { reason, .. }
            | Self::Rollout { reason, .. } => reason,
            _ => "",
        }
    }

    /// Whether the cluster decided to move traffic.
    pub fn is_automatic(&self) -> bool {
        matches!(self, Self::Failover | Self::Failback)
    }

    /// Whether the operator overrides `rule`. An abort overrides every rule but drift, which protects changes made outside
    /// Quorate.
    pub fn overrides(&self, rule: Rule) -> bool {
        match self {
            Self::Manual { overrides, .. } => overrides.contains(&rule),
            Self::Abort { .. } => rule != Rule::Drift,
            _ => false,
        }
    }
}

/// When an entry was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    pub at: LogTime,
    /// Wall time in ms since 1970, for people only.
    pub wall: u64,
    pub term: u64,
    pub index: u64,
}

/// An authorised switch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    pub epoch: Epoch,
    /// The region that the record answered before; `None` for an adoption.
    pub from: Option<RegionName>,
    pub to: RegionName,
    /// The region that gets a part of the traffic beside it, during a rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
    pub cause: Cause,
    /// When the state authorised it.
    pub authorised: Stamp,
    /// When the provider had accepted every record.
    pub written: Option<Stamp>,
    /// When the leader had asked the nameservers.
    pub observed: Option<Stamp>,
    /// When a later epoch replaced it before it was observed.
    pub superseded: Option<Stamp>,
    /// Quorate would have made it, but only observes the service: nothing was written.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub simulated: bool,
    /// Why it was authorised, and what provider and nameservers answered.
    pub evidence: Evidence,
    /// If an earlier release decided it, by its own rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited: Option<Inherited>,
}

/// What a switch of an earlier release has that today's types cannot hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inherited {
    /// The switch as that release sealed it, where today's JSON would give another hash.
    pub sealed_json: Option<String>,
    /// The answers of rules that no longer exist.
    pub retired_rules: Vec<RuleResult<String>>,
}

/// The rules that decide switches today. A sealed switch names them, so that no release judges it by others.
pub const RULES_VERSION: u64 = 2;

/// A switch of this release as it is sealed.
#[derive(Serialize)]
struct Decided<'s> {
    rules_version: u64,
    #[serde(flatten)]
    switch: &'s Switch,
}

/// How far a switch has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SwitchStatus {
    /// The intent is committed.
    Authorised,
    /// The provider has accepted every record.
    Written,
    /// The leader has asked the nameservers. The switch is over.
    Observed,
    /// A later epoch replaced it. The switch is over.
    Superseded,
    /// Nothing was written, because Quorate only observes the service.
    Simulated,
}

impl Switch {
    /// Seals it after the switch with the hash `previous`. An inherited switch keeps the hash that it had.
    pub fn seal(&self, service: &ServiceName, previous: Option<&Hash>) -> Sealed {
        match &self.inherited {
            None => seal(
                service,
                previous,
                &Decided {
                    rules_version: RULES_VERSION,
                    switch: self,
                },
            ),
            Some(Inherited {
                sealed_json: Some(json),
                ..
            }) => seal_json(service, previous, json),
            Some(_) => seal(
                service,
                previous,
                &Self {
                    inherited: None,
                    ..self.clone()
                },
            ),
        }
    }

    /// How far it has come.
    pub fn status(&self) -> SwitchStatus {
        if self.simulated {
            SwitchStatus::Simulated
        } else if self.superseded.is_some() {
            SwitchStatus::Superseded
        } else if self.observed.is_some() {
            SwitchStatus::Observed
        } else if self.written.is_some() {
            SwitchStatus::Written
        } else {
            SwitchStatus::Authorised
        }
    }

    /// Where traffic goes: `us-east-1`, or `95% blue, 5% green`.
    pub fn traffic(&self) -> String {
        let to = &self.to;
        self.share.as_ref().map_or_else(
            || to.to_string(),
            |Share { region, percent }| format!("{}% {to}, {percent}% {region}", 100 - percent),
        )
    }

    /// The switch in an operator's words: `failover app: eu-west-3 -> us-east-1 (3 of 3 sites report eu-west-3 down)`.
    pub fn describe(&self, service: &ServiceName) -> String {
        let Switch {
            from,
            to,
            cause,
            evidence,
            ..
        } = self;
        let route = match from {
            Some(from) if from != to => format!("{from} -> {to}"),
            _ => self.traffic(),
        };
        let requested = |by: &str, reason: &str| {
            if reason.is_empty() {
                format!("requested by {by}")
            } else {
                format!("requested by {by}: {reason}")
            }
        };
        let (word, reason) = match cause {
            Cause::Adopt => (
                "adopt",
                "Quorate begins with what the record answers".to_owned(),
            ),
            Cause::Failover => {
                let left = from
                    .as_ref()
                    .and_then(|from| Some((from, evidence.regions.get(from)?.tally)));
                let reason = left.map(|(from, tally)| {
                    format!("{} of {} sites report {from} down", tally.down, tally.sites)
                });
                ("failover", reason.unwrap_or_default())
            }
            Cause::Failback => ("failback", format!("{to} is preferred and up again")),
            Cause::Manual { by, reason, .. } => ("switch", requested(by, reason)),
            Cause::Abort { by, reason } => ("abort", requested(by, reason)),
            Cause::Rollout { by, reason } => ("rollout", requested(by, reason)),
            Cause::TakeBack { why } => ("take back", why.to_string()),
            Cause::Practice {
                by,
                is_return: false,
            } => ("practice", format!("{by} chose this window for it")),
            Cause::Practice {
                is_return: true, ..
            } => ("practice", "the way back".to_owned()),
            Cause::Withdraw => ("withdraw", "the reason of the switch is gone".to_owned()),
            Cause::Outside => (
                "follow",
                format!("the record was changed to {to} outside Quorate"),
            ),
            Cause::Restore { changed_to } => (
                "restore",
                format!("the record was changed to {changed_to}, which is down"),
            ),
            Cause::Revise { by } => ("revise", format!("{by} changed the service file")),
        };
        if self.simulated {
            return format!(
                "{service}: would have switched {route}, because {reason}; nothing was written"
            );
        }
        format!("{word} {service}: {route} ({reason})")
    }
}

/// Everything that a switch rests on, and the answers of provider and nameservers.
///
/// It is sealed when the switch ends ([`crate::decision::seal`]), so a new field must be left out while it is empty.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The index at which the service file was applied.
    pub revision: u64,
    /// The voting members and their sites.
    pub electorate: BTreeMap<NodeId, Site>,
    /// The votes on each region.
    pub regions: BTreeMap<RegionName, RegionEvidence>,
    /// The answer of every rule.
    pub rules: Vec<RuleResult>,
    /// What the provider answered, by record.
    pub receipts: BTreeMap<String, String>,
    /// What each nameserver answered.
    pub answers: Vec<NameserverLine>,
    /// The SHA-256 of the service file.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub file: Hash,
    /// The self-check of each voter that reported in this term.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub self_checks: BTreeMap<NodeId, SelfCheckEvidence>,
    /// What the switch may lose: writes that may not have arrived in the new region. `None` where there is no table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_writes: Option<LagBound>,
}

/// A node's self-check when a switch was authorised.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelfCheckEvidence {
    pub site: Site,
    /// Why it called itself blind.
    pub blind: Option<String>,
    /// Its controls, each with its error; `None` for one that worked.
    pub controls: Vec<(String, Option<String>)>,
    /// Its peers, and whether it reached them.
    pub peers: BTreeMap<NodeId, bool>,
}

/// The votes on one region when a switch was authorised.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionEvidence {
    pub tally: Tally,
    /// Every node's opinion and its runs.
    pub votes: Vec<Vote>,
}

/// One node's opinion on one region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    pub node: NodeId,
    pub site: Site,
    pub opinion: Opinion,
    pub reason: Sentence,
    /// The runs behind the opinion, at most one per probe.
    pub runs: Vec<RunEvidence>,
}

/// A run behind a vote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunEvidence {
    /// The region's probe, from 0.
    pub probe: usize,
    /// The outcome of every observation in the run.
    pub outcome: Outcome,
    /// Its length when it was last reported.
    pub count: u32,
    /// The term in which it was logged.
    pub term: u64,
    /// The index of the entry that reported it last.
    pub index: u64,
    /// Why the last observation failed.
    pub reason: String,
}

/// How far a replica lags behind, at most.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LagBound {
    /// What the active region wrote within this time may not have arrived; `None` if that is not known.
    pub bound: Option<Duration>,
    /// What was measured, or why it is not known.
    pub text: Sentence,
}

/// One nameserver's answer for one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameserverLine {
    pub record: String,
    pub server: String,
    /// Its answer, or why it gave none.
    pub answer: String,
    /// Whether the answer is what the switch wrote.
    pub agrees: bool,
}

impl NameserverLine {
    /// The beginning of `answer` when the nameserver gave none.
    pub const SILENT: &str = "no usable answer: ";

    /// Whether it gave no usable answer.
    pub fn is_silent(&self) -> bool {
        self.answer.starts_with(Self::SILENT)
    }
}
