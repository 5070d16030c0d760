//! Sends the node's reports to the leader: at each tick, and at once when there is news or a new leader.
//!
//! The leader answers a report when it is committed. If that takes long, the next reports go out all the same.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::Node;
use super::certificates::{self, seconds_since_1970};
use quorate_base::runtime::WallClock;
use quorate_leader::{ReportReply, TermClocks};
use quorate_rules::{Report, millis};

/// The longest time between two reports while a region is not up, or traffic moves.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// The least time between an answer and the next report. When a whole region dies, the failures of its endpoints share a few reports.
const SPACING: Duration = Duration::from_millis(30);
/// How long a report waits for the answer to the one before it.
const MAX_WAIT: Duration = Duration::from_millis(100);
/// A report whose answer takes this long may have been held up on its way.
const LATE_ANSWER: Duration = Duration::from_millis(500);
/// How many reports may wait for their answers.
const UNANSWERED_LIMIT: usize = 64;
/// How many reports the state of a follower may be behind, and still show the leader's clock.
const ACCEPTED_LIMIT: usize = 8;

/// The number of a report, when it was sent, and its answer.
type Answer = (u64, Instant, Result<ReportReply, String>);

struct Reporter<'n> {
    node: &'n Node,
    /// Differs between two starts of the node.
    process: u64,
    unanswered: FuturesOrdered<BoxFuture<'n, Answer>>,
    /// The last reports that the leader took, each with the time from the question to the answer.
    accepted: VecDeque<(u64, RangeInclusive<Instant>)>,
    /// Until a leader has taken one, the numbers of this process may be those of an earlier one. Nothing may build on them.
    was_accepted: bool,
    has_leader: bool,
}

impl Node {
    /// Reports until dropped. `clocks` learns from the reports how each leader's clock relates to this node's.
    pub(super) async fn report(self: Arc<Self>, every: Duration, clocks: TermClocks) {
        let mut next_tick = Instant::now();
        let mut leadership = self.raft.leadership();
        let mut reporter = Reporter {
            node: &self,
            process: millis(WallClock::default().now()),
            unanswered: FuturesOrdered::new(),
            accepted: VecDeque::new(),
            was_accepted: false,
            has_leader: true,
        };
        let mut not_before = Instant::now();
        loop {
            let (may_send, has_leader) = (reporter.may_send(), reporter.has_leader);
            let is_due = async {
                if not_before > Instant::now() {
                    sleep_until(not_before).await;
                }
                tokio::select! {
                    () = sleep_until(next_tick) => {}
                    // Without a leader the news stays, and would trigger the next report at once.
                    () = self.prober.wait_until_urgent(), if has_leader => {}
                }
            };
            let is_new_leader = tokio::select! {
                biased;
                Ok(()) = leadership.changed() => true,
                Some(answer) = reporter.unanswered.next() => {
                    if reporter.unanswered.is_empty() {
                        not_before = Instant::now() + SPACING;
                    }
                    reporter.take(answer);
                    continue;
                }
                () = is_due, if may_send => false,
            };
            reporter.read_leaders_clock(&clocks);
            // Opinions do not outlive their term, so a new leader needs all of them.
            reporter.send(is_new_leader);
            let now = Instant::now();
            let interval = self.time_to_next_report(every);
            not_before = now + MAX_WAIT.min(interval);
            if next_tick <= now || next_tick > now + interval {
                next_tick = now + interval;
            }
        }
    }

    /// `every` is the interval of the node file. Short-lived opinions need a shorter one.
    fn time_to_next_report(&self, every: Duration) -> Duration {
        let (longest, is_calm, log_time) = self.raft.with_state(|state| {
            (
                state.longest_report_interval(),
                state.is_calm(),
                state.log_time(),
            )
        });
        let interval = every.min(longest).max(SPACING);
        let last_entry = *self.last_applied.borrow();
        let (true, Some(applied_at)) = (is_calm, last_entry) else {
            return interval.min(BUSY_INTERVAL);
        };

        // Calm nodes report at the multiples of the interval in log time, so that the leader can log their reports together.
        let now = log_time.after(applied_at.elapsed());
        let left = interval.saturating_sub(Duration::from_millis(now.0 % millis(interval)));
        if left < interval / 4 {
            left + interval
        } else {
            left
        }
    }
}

impl Reporter<'_> {
    fn may_send(&self) -> bool {
        let may_overlap =
            || self.was_accepted && self.node.raft.leadership().borrow().leader.is_some();
        self.unanswered.is_empty() || self.unanswered.len() < UNANSWERED_LIMIT && may_overlap()
    }

    fn send(&mut self, is_full: bool) {
        let (node, sent) = (self.node, Instant::now());
        let report = self.next_report(is_full, sent);
        if report.base.is_none() {
            // It replaces them.
            self.unanswered = FuturesOrdered::new();
        }
        if self.was_accepted {
            node.prober.tracker().build_on(report.seq);
        }
        let answer = async move { (report.seq, sent, node.send_report(report).await) };
        self.unanswered.push_back(answer.boxed());
    }

    fn next_report(&self, is_full: bool, now: Instant) -> Report {
        let node = self.node;
        let peers = node.reachable_peers.borrow().clone();
        let expires = certificates::expires_soon(&node.tls.borrow()).map(seconds_since_1970);
        let version = node.raft.with_state(|state| state.version().number);

        let own_links = node.raft.broken_links().into_iter();
        let own_links = own_links.filter(|link| link.from == node.raft.id());
        let own_links = own_links.map(|link| (link.to, link.fault)).collect();

        let mut tracker = node.prober.tracker();
        tracker.set_peers(&peers);
        if version.reports_node_faults() {
            tracker.set_node_faults(own_links, node.is_disk_scarce.load(Ordering::Relaxed));
        }
        tracker.allow_application_warnings(version.reports_application_warnings());
        tracker.set_certificate_expires(expires);
        tracker.set_lack_of_public_port(node.public_port.is_none());
        let mut report = tracker.next_report(now.into_std(), is_full);
        report.timing = tracker.timing(&report, self.process, now.into_std());
        report
    }

    fn take(&mut self, (seq, sent, answer): Answer) {
        self.has_leader = answer.is_ok();
        let mut tracker = self.node.prober.tracker();
        match answer.map(|reply| reply.needs_full) {
            Ok(None) => {
                debug!(seq, "the leader took the report");
                if sent.elapsed() >= LATE_ANSWER {
                    tracker.repeat_streaks(seq);
                }
                tracker.on_accepted(seq);
                self.was_accepted = true;
                if self.accepted.len() == ACCEPTED_LIMIT {
                    self.accepted.pop_front();
                }
                self.accepted.push_back((seq, sent..=Instant::now()));
            }
            Ok(Some(last)) => tracker.on_refused(seq, last),
            Err(why) => {
                debug!(seq, "the report reached no leader: {why}");
                tracker.on_unanswered();
            }
        }
    }

    /// Notes when the leader received the last report of this node that the state has.
    fn read_leaders_clock(&mut self, clocks: &TermClocks) {
        let raft = &self.node.raft;
        raft.with_state(|state| {
            let Some(logged) = state.observations().get(&raft.id()) else {
                return;
            };
            let is_applied = |(seq, _): &mut (u64, _)| *seq <= logged.seq;
            while let Some((seq, within)) = self.accepted.pop_front_if(is_applied) {
                if seq == logged.seq {
                    clocks.note(logged.term, logged.received_at, within);
                }
            }
        });
    }
}
