//! What the checks of a service's set-up have found. They decide nothing: only readiness reads them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::names::{RegionName, ServiceName};
use crate::model::setup_check::SetupCheck;
use crate::model::text::cut;

/// How many findings a report carries.
const FINDINGS_LIMIT: usize = 2_000;
/// How many of them keep their words. A drill has those of the others.
const WORDED_LIMIT: usize = 100;
/// The longest detail or hint, in bytes.
const TEXT_LIMIT: usize = 300;

/// The best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SetupOutcome {
    /// The check could not be made.
    Unknown,
    /// It will fail soon.
    Expiring,
    Failed,
}

/// The result of a check that has not passed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetupFinding {
    #[serde(rename = "c")]
    pub check: SetupCheck,
    /// The region that it is about, if any.
    #[serde(rename = "r", default, skip_serializing_if = "Option::is_none")]
    pub region: Option<RegionName>,
    #[serde(rename = "o")]
    pub outcome: SetupOutcome,
    /// The evidence. It has no running time, so it changes only with its cause.
    #[serde(rename = "d", default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    #[serde(rename = "h", default, skip_serializing_if = "String::is_empty")]
    pub hint: String,
}

impl SetupFinding {
    /// A node has at most one finding for each.
    pub fn subject(&self) -> (SetupCheck, Option<&RegionName>) {
        (self.check, self.region.as_ref())
    }

    /// Whether it matters while this region has all traffic. Nobody fails over to that one.
    pub fn concerns(&self, only_active: Option<&RegionName>) -> bool {
        self.check != SetupCheck::Standby
            || only_active.is_none()
            || self.region.as_ref() != only_active
    }

    /// Whether only the leader makes its check. No other node can then agree with it.
    pub fn is_of_leader(&self) -> bool {
        self.check == SetupCheck::Write
    }

    /// The worst finding on each subject that most of the nodes share. A node that could not make a check has no vote on it.
    pub fn agreed<'a>(of_nodes: &[&'a [Self]]) -> Vec<&'a Self> {
        let all = || {
            let findings = of_nodes.iter().copied().flatten();
            findings.filter(|finding| !finding.is_of_leader())
        };
        let subjects: BTreeSet<_> = all().map(Self::subject).collect();
        let agree = |subject| {
            let (unknown, mut known): (Vec<_>, Vec<_>) = all()
                .filter(|finding| finding.subject() == subject)
                .partition(|finding| finding.outcome == SetupOutcome::Unknown);
            let votes = of_nodes.len().saturating_sub(unknown.len());
            if votes == 0 {
                return unknown.first().copied();
            }
            known.sort_by_key(|finding| std::cmp::Reverse(finding.outcome));
            known.get(votes / 2).copied()
        };
        subjects.into_iter().filter_map(agree).collect()
    }
}

impl fmt::Display for SetupFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&*self.detail, &*self.hint) {
            ("", _) => write!(f, "the check `{}` does not pass", self.check.word()),
            (detail, "") => f.write_str(detail),
            (detail, hint) => write!(f, "{detail}: {hint}"),
        }
    }
}

/// What one node has found. It names only the services that have findings.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetupReport {
    /// It says nothing of services with a later revision.
    #[serde(rename = "r")]
    pub revision: u64,
    #[serde(rename = "s", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<ServiceName, Vec<SetupFinding>>,
    /// When the leader made the findings that it has. Each node repeats the latest, so that they outlast that leader.
    #[serde(rename = "t", default, skip_serializing_if = "Option::is_none")]
    pub leader_round: Option<LeaderRound>,
}

/// Orders the results of the leaders' checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeaderRound {
    #[serde(rename = "t")]
    pub term: u64,
    /// It rises whenever the results change.
    #[serde(rename = "n")]
    pub number: u64,
}

impl SetupReport {
    /// `None` if the node has not checked this revision of the service.
    pub fn of(&self, service: &ServiceName, revision: u64) -> Option<&[SetupFinding]> {
        let findings = self.services.get(service).map_or(&[][..], Vec::as_slice);
        (revision <= self.revision).then_some(findings)
    }

    /// Cuts it to the room that a report has. The worst findings stay, and only the first of them keep their words.
    pub fn bound(&mut self) {
        let services = std::mem::take(&mut self.services).into_iter();
        let mut all: Vec<_> = services
            .flat_map(|(name, findings)| findings.into_iter().map(move |it| (name.clone(), it)))
            .collect();
        all.sort_by_key(|(_, finding)| std::cmp::Reverse(finding.outcome));
        // A failure that is left out would count as a pass.
        let left_out = all.get(FINDINGS_LIMIT);
        if left_out.is_some_and(|(_, finding)| finding.outcome == SetupOutcome::Failed) {
            self.revision = 0;
        }

        for (place, (name, mut finding)) in all.into_iter().take(FINDINGS_LIMIT).enumerate() {
            let room = if place < WORDED_LIMIT { TEXT_LIMIT } else { 0 };
            finding.detail = cut(&finding.detail, room);
            finding.hint = cut(&finding.hint, room);
            self.services.entry(name).or_default().push(finding);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SetupOutcome::{Expiring, Failed, Unknown};
    use super::*;

    fn finding(outcome: SetupOutcome) -> SetupFinding {
        SetupFinding {
            check: SetupCheck::Delegation,
            region: None,
            outcome,
            detail: "why".to_owned(),
            hint: String::new(),
        }
    }

    #[test]
    fn a_finding_needs_most_of_the_nodes_that_could_check() {
        for (outcomes, wanted) in [
            ([Some(Failed), None, None], None),
            ([Some(Failed), Some(Failed), None], Some(Failed)),
            ([Some(Failed), Some(Expiring), None], Some(Expiring)),
            ([Some(Failed), Some(Unknown), None], None),
            ([Some(Failed), Some(Unknown), Some(Unknown)], Some(Failed)),
            ([None, Some(Unknown), Some(Unknown)], None),
            ([Some(Unknown); 3], Some(Unknown)),
        ] {
            let nodes = outcomes.map(|outcome| Vec::from_iter(outcome.map(finding)));
            let agreed = SetupFinding::agreed(&nodes.each_ref().map(Vec::as_slice));
            assert_eq!(agreed.first().map(|it| it.outcome), wanted, "{outcomes:?}");
        }
    }

    #[test]
    fn a_failure_without_room_is_never_taken_for_a_pass() {
        for (outcome, revision) in [(Unknown, 7), (Failed, 0)] {
            let service = |i| (format!("s{i}").parse().unwrap(), vec![finding(outcome)]);
            let mut report = SetupReport {
                revision: 7,
                services: (0..=FINDINGS_LIMIT).map(service).collect(),
                leader_round: None,
            };
            report.bound();
            let all = report.services.values().flatten();
            let worded = all.filter(|it| !it.detail.is_empty()).count();
            assert_eq!((report.revision, worded), (revision, WORDED_LIMIT));
        }
    }
}
