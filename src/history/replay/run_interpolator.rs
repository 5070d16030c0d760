//! Fills in the counts of long runs that nodes did not report.
//!
//! A node reports each count of a run up to the greater of rise and fall, and then only its end. A candidate policy with higher
//! thresholds needs the counts in between. So a run that goes on grows by one each interval since its last report, and never
//! beyond its recorded final count.

use std::{collections::BTreeMap, time::Duration};

use super::recorded_history::RecordedHistory;
use quorate_rules::{EndpointId, LogTime, NodeId, Report, Run, ServiceName, State};

/// A run that is still going on, as it was last reported.
#[derive(Debug)]
struct GrowingRun {
    run: Run,
    reported_at: LogTime,
    /// The count that the replay has reached.
    count: u32,
}

/// Up to which count an endpoint's runs were reported, and up to which they are needed.
#[derive(Debug, Clone, Copy)]
struct Thresholds {
    recorded: u32,
    needed: u32,
    interval: Duration,
}

/// The runs of all nodes whose counts are filled in.
#[derive(Debug, Default)]
pub(super) struct RunInterpolator {
    thresholds: BTreeMap<EndpointId, Thresholds>,
    growing: BTreeMap<(NodeId, EndpointId), GrowingRun>,
}

impl RunInterpolator {
    /// Takes over the endpoints of `state`; `recorded` has the count up to which nodes reported, by service.
    pub(super) fn set_endpoints(&mut self, state: &State, recorded: &BTreeMap<ServiceName, u32>) {
        self.thresholds.clear();
        for endpoint in state.catalogue().endpoints {
            let needed = endpoint.report_threshold;
            if let Some(recorded) = recorded
                .get(&endpoint.service)
                .copied()
                .filter(|recorded| *recorded < needed)
            {
                let interval = endpoint.probe.interval.max(Duration::from_millis(1));
                self.thresholds.insert(
                    endpoint.id,
                    Thresholds {
                        recorded,
                        needed,
                        interval,
                    },
                );
            }
        }
        self.growing
            .retain(|(_, endpoint), _| self.thresholds.contains_key(endpoint));
    }

    /// Whether the recorded reports have every count that is needed.
    pub(super) fn is_idle(&self) -> bool {
        self.thresholds.is_empty()
    }

    /// Forgets every run: entries are missing.
    pub(super) fn clear(&mut self) {
        self.growing.clear();
    }

    /// The report that the node would have sent under the candidate policy.
    pub(super) fn fill_in(
        &mut self,
        report: &Report,
        now: LogTime,
        index: u64,
        history: &RecordedHistory,
    ) -> Report {
        let mut report = report.clone();
        let node = report.node;
        if report.names_all_runs() {
            self.growing.retain(|(of, _), _| *of != node);
        }
        for lost in &report.lost {
            self.growing.remove(&(node, *lost));
        }
        for run in &report.runs {
            self.growing.remove(&(node, run.endpoint));
        }
        let all_of_node = (node, EndpointId(0))..=(node, EndpointId(u32::MAX));
        let mut filled_in = vec![];
        for ((_, endpoint), growing) in self.growing.range_mut(all_of_node) {
            let Some(thresholds) = self.thresholds.get(endpoint) else {
                continue;
            };
            let intervals =
                now.since(growing.reported_at).as_millis() / thresholds.interval.as_millis();
            let grown = growing
                .run
                .count
                .saturating_add(u32::try_from(intervals).unwrap_or(u32::MAX));
            let last = history
                .final_count(node, *endpoint, growing.run.number, index)
                .unwrap_or(u32::MAX);
            let count = grown.min(thresholds.needed).min(last);
            if count > growing.count {
                growing.count = count;
                filled_in.push(Run {
                    count,
                    ..growing.run.clone()
                });
            }
        }
        for run in &report.runs {
            let thresholds = self.thresholds.get(&run.endpoint);
            if thresholds.is_some_and(|of| (of.recorded..of.needed).contains(&run.count)) {
                let growing = GrowingRun {
                    run: Run {
                        before: None,
                        ..run.clone()
                    },
                    reported_at: now,
                    count: run.count,
                };
                self.growing.insert((node, run.endpoint), growing);
            }
        }
        for run in filled_in {
            report.unchanged = report.unchanged.saturating_sub(1);
            report.runs.push(run);
        }
        report
    }
}
