//! Puts the nodes' reports into the log.
//!
//! An entry does not wait long for the commit of the one before it. So however slow the disks are, each decision follows reports that
//! were fresh when it was proposed, and no opinion expires only because commits take long.
//!
//! In a calm cluster, all nodes report at about the same time. Their reports wait for each other, and share one entry.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream::FuturesOrdered};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::{Leader, LeadershipLost, Log};
use quorate_rules::{Action, NodeId, Report, Response, millis};

/// How many reports may wait for the next log entry.
pub(super) const PENDING_LIMIT: usize = 64;
/// How long the reports in one log entry may be together, in bytes. A longer one has an entry of its own.
pub(super) const REPORTS_LIMIT: usize = 512 * 1024;
/// How long an entry waits for the commit of the one before it. The reports that arrive meanwhile share it.
const SPACING: Duration = Duration::from_millis(50);
/// How long a report without news waits for those of the other nodes, in a calm cluster.
const LONGEST_GATHERING: Duration = Duration::from_millis(300);
/// How many entries wait for their commit at a time.
const ENTRIES_AT_ONCE: usize = 256;

/// The leader's answer to a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportReply {
    /// The reporter must send a full report with a number above this one.
    pub needs_full: Option<u64>,
}

/// A report that waits for the next log entry.
pub(super) struct PendingReport {
    report: Report,
    received: Instant,
    reply: oneshot::Sender<ReportReply>,
}

impl PendingReport {
    /// Notes how long the report waited: a leader that was cut off must not log old observations as fresh ones.
    fn stamp(mut self) -> (Report, oneshot::Sender<ReportReply>) {
        self.report.waited += millis(self.received.elapsed());
        (self.report, self.reply)
    }
}

impl<L: Log> Leader<L> {
    /// Takes a node's report; answers once it is committed.
    pub async fn report(&self, report: Report) -> Result<ReportReply, LeadershipLost> {
        let (reply, answer) = oneshot::channel();
        let pending = PendingReport {
            report,
            received: Instant::now(),
            reply,
        };
        self.reports
            .send(pending)
            .await
            .map_err(|_| LeadershipLost)?;
        answer.await.map_err(|_| LeadershipLost)
    }

    /// Runs until a proposal fails.
    pub(super) async fn log_reports(self: Arc<Self>, mut inbox: mpsc::Receiver<PendingReport>) {
        let mut pending: Vec<PendingReport> = Vec::with_capacity(PENDING_LIMIT);
        let mut entries = FuturesOrdered::new();
        let mut next_entry = Instant::now();
        loop {
            let has_room = entries.len() < ENTRIES_AT_ONCE;
            let gathering_end = self.gathering_end(&pending);
            let may_propose = entries.is_empty() || Instant::now() >= next_entry;
            if has_room && may_propose && gathering_end.is_none() {
                let entry = take_entry(&mut pending);
                if !entry.is_empty() {
                    next_entry = Instant::now() + SPACING;
                    entries.push_back(self.commit_reports(entry));
                }
            }
            let room = PENDING_LIMIT - pending.len();
            let is_waiting = has_room && !pending.is_empty();
            tokio::select! {
                biased;
                Some(committed) = entries.next() => if committed == Err(LeadershipLost) {
                    return;
                },
                // The leader itself has a sender, so the channel stays open.
                _ = inbox.recv_many(&mut pending, room), if room > 0 => {}
                () = sleep_until(gathering_end.unwrap_or(next_entry)), if is_waiting => {}
            }
        }
    }

    /// Until when these reports wait for others. `None` if they do not.
    fn gathering_end(&self, pending: &[PendingReport]) -> Option<Instant> {
        let oldest = pending.iter().map(|waiting| waiting.received).min()?;
        if !pending.iter().all(|waiting| waiting.report.has_no_news()) {
            return None;
        }
        self.log.with_state(|state| {
            let end = oldest + LONGEST_GATHERING.min(state.longest_report_interval() / 4);
            let has_reported =
                |node: &NodeId| pending.iter().any(|waiting| waiting.report.node == *node);
            let is_complete = state.voters().keys().all(has_reported);
            (Instant::now() < end && !is_complete && state.is_calm()).then_some(end)
        })
    }

    async fn commit_reports(&self, entry: Vec<PendingReport>) -> Result<(), LeadershipLost> {
        let (reports, replies): (Vec<_>, Vec<_>) =
            entry.into_iter().map(PendingReport::stamp).unzip();
        let nodes: Vec<NodeId> = reports.iter().map(|report| report.node).collect();
        let needs_full: BTreeMap<NodeId, u64> = match self.propose(Action::Reports(reports)).await?
        {
            Response::Reports { needs_full } => needs_full.into_iter().collect(),
            other => {
                warn!(?nodes, ?other, "reports were refused");
                return Ok(());
            }
        };
        for (node, reply) in nodes.into_iter().zip(replies) {
            let _ = reply.send(ReportReply {
                needs_full: needs_full.get(&node).copied(),
            });
        }
        Ok(())
    }
}

/// Takes the reports that fit into one entry: at most one of each node, because incidents read only the last.
fn take_entry(pending: &mut Vec<PendingReport>) -> Vec<PendingReport> {
    // A sender that gave up sends a newer report.
    pending.retain(|it| !it.reply.is_closed());
    // Reports that have waited for this leader arrive in any order, and each builds on the one before.
    let mut next = BTreeMap::new();
    for PendingReport { report, .. } in &*pending {
        let seq = next.entry(report.node).or_insert(report.seq);
        *seq = report.seq.min(*seq);
    }
    let mut length = None;
    let is_taken = |PendingReport { report, .. }: &mut PendingReport| {
        let fits = length.is_none_or(|length| length + report.length() <= REPORTS_LIMIT);
        let is_taken = fits && next.get(&report.node) == Some(&report.seq);
        if is_taken {
            next.remove(&report.node);
            *length.get_or_insert(0) += report.length();
        }
        is_taken
    };
    pending.extract_if(.., is_taken).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_the_oldest_report_of_each_node() {
        let (mut pending, mut answers) = (vec![], vec![]);
        for (node, seq) in [(1, 8), (2, 3), (1, 7), (1, 9)] {
            let (reply, answer) = oneshot::channel();
            answers.push(answer);
            pending.push(PendingReport {
                report: Report {
                    node,
                    seq,
                    ..Report::default()
                },
                received: Instant::now(),
                reply,
            });
        }
        let mut take = || -> Vec<_> {
            let entry = take_entry(&mut pending);
            entry.iter().map(|it| it.report.seq).collect()
        };
        assert_eq!([take(), take(), take()], [vec![3, 7], vec![8], vec![9]]);
    }
}
