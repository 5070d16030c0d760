//! From runs to opinions. Flapping is damped here and nowhere else: probes report plain results.
//!
//! ```text
//!              rise passes                    fall failures
//!  Unknown ───────────────▶ Up      Unknown ───────────────▶ Down
//!              fall failures                  rise passes
//!       Up ───────────────▶ Down      Down ───────────────▶ Up
//! ```
//! Anything short of a threshold leaves the opinion as it was. A node starts from unknown, and so does every node in a new
//! term: an election delays a failover and never causes one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::model::names::{EndpointId, LogTime};
use crate::model::shared_map::SharedMap;
use crate::model::tolerance::Recent;
use crate::reports::node::{Outcome, Report, Run, SelfCheck};
use crate::reports::warning::Warnings;
use crate::sabotage::Sabotage;

/// A site's opinion on a region, or a node's opinion on an endpoint.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Opinion {
    /// Enough successes in a row.
    Up,
    /// Enough failures in a row.
    Down,
    /// Neither, or no fresh report, or the node is blind. Never counted as down (invariant 4).
    #[default]
    Unknown,
}

/// How many equal observations in a row form an opinion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Thresholds {
    /// Failures that make it down.
    pub fall: u32,
    /// Successes that make it up.
    pub rise: u32,
}

impl Opinion {
    pub(crate) fn up_if(is_good: bool) -> Self {
        if is_good { Self::Up } else { Self::Down }
    }

    /// The opinion after a run of `count` equal outcomes, if it was `self` before.
    #[must_use]
    pub fn after(self, outcome: Outcome, count: u32, thresholds: Thresholds) -> Self {
        match outcome {
            Outcome::Fail if count >= thresholds.fall => Self::Down,
            Outcome::Pass if count >= thresholds.rise => Self::Up,
            _ => self,
        }
    }

    /// A node's opinion on a region, from its opinions on the region's probes, of which `spare` may fail.
    pub fn from_probes(probes: impl IntoIterator<Item = Self>, spare: usize) -> Self {
        let (mut up, mut down, mut unknown) = (0, 0, 0);
        for opinion in probes {
            match opinion {
                Self::Up => up += 1,
                Self::Down => down += 1,
                Self::Unknown => unknown += 1,
            }
        }
        if down > spare {
            Self::Down
        } else if up > 0 && down + unknown <= spare {
            Self::Up
        } else {
            Self::Unknown
        }
    }

    /// A site's opinion, from those of its nodes. The nodes that have one speak for the site, if they agree.
    pub fn from_nodes(nodes: impl IntoIterator<Item = Self>) -> Self {
        let mut known = nodes.into_iter().filter(|it| *it != Self::Unknown);
        let first = known.next().unwrap_or_default();
        if known.all(|opinion| opinion == first) {
            first
        } else {
            Self::Unknown
        }
    }
}

/// A run as the log knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedRun {
    /// The node's own number of the run.
    pub number: u32,
    /// The outcome of every observation in it.
    pub outcome: Outcome,
    /// Its length when it was last reported.
    pub count: u32,
    /// The opinion after it.
    pub opinion: Opinion,
    /// The index of the entry that reported it last.
    pub index: u64,
    /// The log time of that entry.
    pub at: LogTime,
    /// Why the last bad observation was bad.
    pub reason: String,
    /// The dependencies that the endpoint reports as failing.
    pub dependencies: Vec<String>,
    #[serde(default, skip_serializing_if = "Recent::is_empty")]
    pub recent: Recent,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub warnings: Warnings,
}

impl LoggedRun {
    /// Whether nothing listened at its last failure. The words are those of `probe/connect.rs`, whose test holds them.
    pub(crate) fn has_found_port_closed(&self) -> bool {
        self.reason.contains("cannot connect: connection refused")
    }

    /// What its last observation alone says.
    pub(crate) fn latest(&self) -> Opinion {
        if self.outcome == Outcome::Pass {
            Opinion::Up
        } else {
            Opinion::Down
        }
    }

    /// Whether a run in a full report can be this one. It cannot after a restart of the node.
    fn continues_as(&self, run: &Run) -> bool {
        self.number == run.number && self.outcome == run.outcome && run.count >= self.count
    }
}

/// What one node has reported.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeObservations {
    /// The number of its last report.
    pub seq: u64,
    /// The term in which that was logged.
    pub term: u64,
    /// When the leader received it. Every run below was still going on then.
    pub received_at: LogTime,
    /// Why the node calls itself blind. It then reports only the endpoints that it has reached since.
    pub blind: Option<String>,
    pub runs: SharedMap<EndpointId, LoggedRun>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub self_check: Option<SelfCheck>,
    /// As in its last report.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub overdue: BTreeSet<EndpointId>,
}

impl NodeObservations {
    /// Applies a report. False if it does not continue what is known here: then the node must send a full one.
    pub fn apply(
        &mut self,
        report: &Report,
        term: u64,
        index: u64,
        now: LogTime,
        thresholds: impl Fn(EndpointId) -> Option<Thresholds>,
    ) -> bool {
        let accepted = match report.base {
            None => report.seq > self.seq,
            Some(base) => {
                self.term == term
                    && base == self.seq
                    && report.seq > base
                    && self.all_runs_covered(report)
            }
        };
        if !accepted {
            return false;
        }
        let is_full = report.base.is_none();
        let mut known = std::mem::take(&mut self.runs);
        if self.term != term && !Sabotage::KeepOpinions.active() {
            known = SharedMap::default();
        }
        let mut runs = if report.names_all_runs() {
            SharedMap::default()
        } else {
            std::mem::take(&mut known)
        };
        for run in &report.runs {
            let Some(thresholds) = thresholds(run.endpoint) else {
                continue;
            };
            let continued = || known.get(&run.endpoint).filter(|it| it.continues_as(run));
            let before = runs.get(&run.endpoint).or_else(continued);
            let opinion = before.map_or(Opinion::Unknown, |before| before.opinion);
            let logged = LoggedRun {
                number: run.number,
                outcome: run.outcome,
                count: run.count,
                opinion: opinion.after(run.outcome, run.count, thresholds),
                index,
                at: now,
                reason: run.reason.clone(),
                dependencies: run.dependencies.clone(),
                recent: run.recent,
                warnings: run.warnings.clone(),
            };
            runs.insert(run.endpoint, logged);
        }
        for lost in &report.lost {
            runs.remove(lost);
        }
        let self_check = report
            .self_check
            .clone()
            .or_else(|| self.self_check.take().filter(|_| !is_full));
        // The wait for a quorum counts towards a report's age: a leader that was cut off must not treat it as fresh.
        let received_at = LogTime(now.0.saturating_sub(report.waited));
        *self = Self {
            seq: report.seq,
            term,
            received_at,
            blind: report.blind.clone(),
            runs,
            self_check,
            overdue: report.overdue.clone(),
        };
        true
    }

    /// Whether a delta speaks of every run known here. A run that it leaves out would stay fresh although nobody observes it.
    fn all_runs_covered(&self, report: &Report) -> bool {
        if report.names_all_runs() {
            return true;
        }
        let named = report.named_endpoints();
        let known: BTreeSet<_> = named.filter(|id| self.runs.contains_key(id)).collect();
        self.runs.len() - known.len() <= report.unchanged as usize
    }

    /// Why the node cannot probe an endpoint.
    pub fn trouble(&self, id: EndpointId) -> Option<&String> {
        self.self_check.as_ref()?.troubles.get(&id)
    }

    pub fn sees(&self) -> bool {
        self.blind.is_none() || !self.runs.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::{Opinion::*, *};
    use crate::reports::node::Outcome::*;

    const THRESHOLDS: Thresholds = Thresholds { fall: 3, rise: 2 };

    #[test]
    fn only_thresholds_change_opinions() {
        for (before, outcome, count, after) in [
            (Unknown, Fail, 2, Unknown),
            (Unknown, Fail, 3, Down),
            (Unknown, Pass, 1, Unknown),
            (Unknown, Pass, 2, Up),
            (Up, Fail, 2, Up),
            (Up, Fail, 3, Down),
            (Down, Pass, 1, Down),
            (Down, Pass, 2, Up),
        ] {
            assert_eq!(
                before.after(outcome, count, THRESHOLDS),
                after,
                "{before:?} {outcome:?} {count}"
            );
        }
    }

    #[test]
    fn several_endpoints_and_several_nodes() {
        for (opinions, region, site) in [
            (vec![], Unknown, Unknown),
            (vec![Up], Up, Up),
            (vec![Up, Up], Up, Up),
            (vec![Up, Unknown], Unknown, Up),
            (vec![Up, Down], Down, Unknown),
            (vec![Unknown, Down], Down, Down),
            (vec![Down, Down], Down, Down),
        ] {
            assert_eq!(
                Opinion::from_probes(opinions.clone(), 0),
                region,
                "{opinions:?}"
            );
            assert_eq!(Opinion::from_nodes(opinions.clone()), site, "{opinions:?}");
        }
    }

    #[test]
    fn two_of_three_probes() {
        for (opinions, region) in [
            ([Up, Up, Down], Up),
            ([Up, Up, Unknown], Up),
            ([Up, Down, Unknown], Unknown),
            ([Up, Down, Down], Down),
            ([Unknown, Down, Down], Down),
        ] {
            assert_eq!(Opinion::from_probes(opinions, 1), region, "{opinions:?}");
        }
    }

    fn run(endpoint: u32, outcome: Outcome, count: u32) -> Run {
        Run::new(EndpointId(endpoint), outcome, 1, count)
    }

    fn report(seq: u64, base: Option<u64>, runs: Vec<Run>, unchanged: u32) -> Report {
        Report {
            node: 1,
            seq,
            base,
            runs,
            unchanged,
            ..Report::default()
        }
    }

    fn apply(node: &mut NodeObservations, report: &Report, term: u64) -> bool {
        node.apply(report, term, report.seq, LogTime(report.seq * 1000), |_| {
            Some(THRESHOLDS)
        })
    }

    #[test]
    fn a_delta_needs_its_base_and_a_new_term_needs_a_full_report() {
        let mut node = NodeObservations::default();
        assert!(
            !apply(&mut node, &report(1, Some(0), vec![], 0), 1),
            "there is no base in this term"
        );
        assert!(apply(
            &mut node,
            &report(1, None, vec![run(1, Pass, 9), run(2, Pass, 9)], 0),
            1
        ));
        assert!(apply(
            &mut node,
            &report(2, Some(1), vec![run(1, Fail, 3)], 1),
            1
        ));
        assert_eq!(
            (
                node.runs[&EndpointId(1)].opinion,
                node.runs[&EndpointId(2)].opinion
            ),
            (Down, Up)
        );
        assert!(
            !apply(&mut node, &report(2, Some(1), vec![], 2), 1),
            "a duplicate"
        );
        assert!(
            !apply(&mut node, &report(4, Some(3), vec![], 2), 1),
            "report 3 was lost"
        );
        assert!(
            !apply(&mut node, &report(3, Some(2), vec![], 1), 1),
            "one run is missing"
        );
        assert!(
            !apply(&mut node, &report(3, Some(2), vec![], 2), 2),
            "the term is another"
        );
        assert!(apply(
            &mut node,
            &report(3, None, vec![run(1, Fail, 2)], 0),
            2
        ));
        assert_eq!(
            node.runs[&EndpointId(1)].opinion,
            Unknown,
            "opinions do not outlive their term"
        );
        assert!(!node.runs.contains_key(&EndpointId(2)));
    }

    #[test]
    fn a_report_that_waited_at_the_leader_is_older() {
        let mut node = NodeObservations::default();
        let late = Report {
            waited: 3_500,
            ..report(5, None, vec![run(1, Fail, 3)], 0)
        };
        assert!(apply(&mut node, &late, 1));
        assert_eq!(node.received_at, LogTime(1_500));
        assert!(apply(
            &mut node,
            &Report {
                waited: u64::MAX,
                ..report(6, Some(5), vec![], 1)
            },
            1
        ));
        assert_eq!(node.received_at, LogTime(0), "however long");
    }

    #[test]
    fn blindness_voids_earlier_opinions() {
        let mut node = NodeObservations::default();
        assert!(apply(
            &mut node,
            &report(1, None, vec![run(1, Fail, 3)], 0),
            1
        ));
        let blind = Report {
            blind: Some("2 of 3 controls fail".into()),
            ..report(2, Some(1), vec![], 0)
        };
        assert!(apply(&mut node, &blind, 1));
        assert!(node.runs.is_empty());
        assert!(apply(
            &mut node,
            &report(3, Some(2), vec![run(1, Fail, 1)], 0),
            1
        ));
        assert_eq!(node.runs[&EndpointId(1)].opinion, Unknown);
    }

    #[test]
    fn a_restarted_node_starts_from_unknown() {
        let mut node = NodeObservations::default();
        assert!(apply(
            &mut node,
            &report(1, None, vec![run(1, Pass, 500)], 0),
            1
        ));
        assert!(apply(
            &mut node,
            &report(2, None, vec![run(1, Pass, 1)], 0),
            1
        ));
        assert_eq!(node.runs[&EndpointId(1)].opinion, Unknown);
        assert!(apply(
            &mut node,
            &report(3, Some(2), vec![run(1, Pass, 2)], 0),
            1
        ));
        assert!(apply(
            &mut node,
            &report(4, None, vec![run(1, Pass, 2)], 0),
            1
        ));
        assert_eq!(
            node.runs[&EndpointId(1)].opinion,
            Up,
            "the same run in a full report"
        );
    }
}
