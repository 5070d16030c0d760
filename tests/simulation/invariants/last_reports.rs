//! When each node last reported. Computed from the log alone, as a check of the state's own bookkeeping.

use std::collections::BTreeMap;

use quorate::core::{Action, LogTime, NodeId};
use quorate::raft::simulated::AppliedEntry;

use super::View;
use crate::simulation::services::OPINION_TTL;

#[derive(Default)]
pub struct LastReports {
    /// Term and log time of each node's last report.
    reports: BTreeMap<NodeId, (u64, LogTime)>,
}

impl LastReports {
    pub fn record(&mut self, view: &View<'_>, entry: &AppliedEntry) {
        if let Some(Action::Reports(reports)) = &entry.action {
            let at = (entry.position.term, view.state().log_time());
            self.reports
                .extend(reports.iter().map(|report| (report.node, at)));
        }
    }

    /// Whether the node's last report is of the same term as this entry and has not expired.
    pub fn is_fresh(&self, view: &View<'_>, entry: &AppliedEntry, node: NodeId) -> bool {
        let is_fresh = |(term, at): &(u64, LogTime)| {
            *term == entry.position.term && view.state().log_time() <= at.after(OPINION_TTL)
        };
        self.reports.get(&node).is_some_and(is_fresh)
    }
}
