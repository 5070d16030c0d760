//! Sends the node's reports to the leader: at each tick, and at once when there is news or a new leader.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tracing::debug;

use super::Node;
use super::certificates::{self, seconds_since_1970};
use quorate_base::runtime::WallClock;
use quorate_core::{State, millis};
use quorate_leader::{ReportReply, TermClocks};
use quorate_raft::ANSWER_TIMEOUT;

/// The least time between two reports. When a whole region dies, the failures of its endpoints share a few reports.
const SPACING: Duration = Duration::from_millis(30);
/// How many reports the state of a follower may be behind, and still show the leader's clock.
const ACCEPTED_LIMIT: usize = 8;

/// A report that the leader took: its number, and the time from the question to the answer.
type Accepted = (u64, RangeInclusive<Instant>);

impl Node {
    /// Reports until dropped. `clocks` learns from the reports how each leader's clock relates to this node's.
    pub(super) async fn report(self: Arc<Self>, every: Duration, clocks: TermClocks) {
        let mut accepted = VecDeque::new();
        let mut tick = interval(every);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut leadership = self.raft.leadership();
        let mut is_answered = true;
        let process = millis(WallClock::default().now());
        let mut was_timed = false;
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                // Without a leader the news stays, and would trigger the next report at once.
                () = self.prober.wait_until_urgent(), if is_answered => {}
                Ok(()) = leadership.changed() => leadership.mark_changed(),
            }
            self.read_leaders_clock(&mut accepted, &clocks);
            let peers = self.reachable_peers.borrow().clone();
            self.prober.tracker().set_peers(&peers);
            let expires = certificates::expires_soon(&self.tls.borrow()).map(seconds_since_1970);
            self.prober.tracker().set_certificate_expires(expires);
            // Opinions do not outlive their term, so a new leader needs all of them.
            let is_full = leadership.has_changed().unwrap_or_default();
            leadership.mark_unchanged();
            // The first report with a timing is full too, so that it has the failures that go on.
            let is_timed = self.raft.with_state(State::dates_outages);
            let is_full = is_full || is_timed != was_timed;
            was_timed = is_timed;
            let sent = Instant::now();
            let report = {
                let mut tracker = self.prober.tracker();
                let mut report = tracker.next_report(sent.into_std(), is_full);
                report.timing = tracker
                    .timing(&report, process, sent.into_std())
                    .filter(|_| is_timed);
                report
            };
            let seq = report.seq;
            let mut successor = leadership.clone();
            let answer = tokio::select! {
                answer = timeout(ANSWER_TIMEOUT, self.send_report(report)) => answer,
                Ok(()) = successor.changed() => Ok(Err("another leader was elected".to_owned())),
            };
            is_answered = matches!(answer, Ok(Ok(_)));
            match answer {
                Ok(Ok(ReportReply { needs_full: None })) => {
                    debug!(seq, "the leader took the report");
                    self.prober.tracker().on_accepted(seq);
                    if accepted.len() == ACCEPTED_LIMIT {
                        accepted.pop_front();
                    }
                    accepted.push_back((seq, sent..=Instant::now()));
                }
                Ok(Ok(ReportReply {
                    needs_full: Some(last),
                })) => self.prober.tracker().on_refused(seq, last),
                Ok(Err(why)) => debug!(seq, "the report reached no leader: {why}"),
                Err(_) => debug!(seq, "the report was not answered in time"),
            }
            if !is_answered {
                self.prober.tracker().on_unanswered();
            }
            sleep(SPACING).await;
        }
    }

    /// Notes when the leader received the last report of this node that the state has.
    fn read_leaders_clock(&self, accepted: &mut VecDeque<Accepted>, clocks: &TermClocks) {
        self.raft.with_state(|state| {
            let Some(logged) = state.observations().get(&self.raft.id()) else {
                return;
            };
            while let Some((seq, within)) = accepted.pop_front_if(|(seq, _)| *seq <= logged.seq) {
                if seq == logged.seq {
                    clocks.note(logged.term, logged.received_at, within);
                }
            }
        });
    }
}
