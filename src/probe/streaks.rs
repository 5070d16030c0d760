//! Keeps the times in which an endpoint was down for this node until the state has them, however long there is no leader.

use std::collections::VecDeque;
use std::time::Instant;

use quorate_rules::{
    EndpointId, Observation, Outcome, ReportedStreak, StreakEnd, Thresholds, millis,
};

/// How many streaks of one endpoint wait for a leader. Older ones are dropped.
const STREAKS_LIMIT: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Streaks {
    /// The results in a row that would begin or end a streak: when the first was asked for, and how many there are.
    turning: Option<(Instant, u32)>,
    number: u32,
    kept: VecDeque<Streak>,
}

#[derive(Debug)]
struct Streak {
    number: u32,
    began: Instant,
    end: Option<(StreakEnd, Instant)>,
    /// Empty once the state has heard of the streak, because its run had the reason then.
    reason: String,
    /// The last report that had it as it is now.
    sent_in: Option<u64>,
    /// Whether it was sent a second time as it is now, because the first answer was late.
    is_repeated: bool,
}

impl Streaks {
    pub fn observe(&mut self, observation: &Observation, started: Instant, thresholds: Thresholds) {
        let has_failed = observation.outcome == Outcome::Fail;
        if has_failed == self.kept.back().is_some_and(|last| last.end.is_none()) {
            self.turning = None;
            return;
        }
        let (since, count) = self
            .turning
            .take()
            .map_or((started, 1), |(since, count)| (since, count + 1));
        if has_failed && count >= thresholds.fall {
            self.begin(since, &observation.reason);
        } else if !has_failed && count >= thresholds.rise {
            self.end(StreakEnd::Passed, since);
        } else {
            self.turning = Some((since, count));
        }
    }

    fn begin(&mut self, began: Instant, reason: &str) {
        if self.kept.len() == STREAKS_LIMIT {
            // The state may know the first as going on, so it must hear of that end.
            self.kept.remove(1);
        }
        self.number = self.number.wrapping_add(1);
        self.kept.reserve_exact(1);
        self.kept.push_back(Streak {
            number: self.number,
            began,
            end: None,
            reason: reason.to_owned(),
            sent_in: None,
            is_repeated: false,
        });
    }

    pub fn end(&mut self, how: StreakEnd, at: Instant) {
        self.turning = None;
        if let Some(open) = self.kept.back_mut().filter(|last| last.end.is_none()) {
            open.end = Some((how, at));
            open.sent_in = None;
            open.is_repeated = false;
        }
    }

    /// The streaks of this report are news again. Only once, because slow disks make every answer late.
    pub fn repeat(&mut self, seq: u64) {
        for streak in &mut self.kept {
            if streak.sent_in == Some(seq) && !streak.is_repeated {
                streak.sent_in = None;
                streak.is_repeated = true;
            }
        }
    }

    /// The state has accepted this report. Returns whether there is more that it must accept.
    pub fn confirm(&mut self, seq: u64) -> bool {
        self.kept.retain_mut(|streak| {
            let is_known = streak.sent_in == Some(seq);
            if is_known {
                streak.reason = String::new();
            }
            !is_known || streak.end.is_none()
        });
        let is_open = |streak: &Streak| streak.sent_in.is_none_or(|sent_in| sent_in > seq);
        self.kept.iter().any(is_open)
    }

    pub fn has_news(&self) -> bool {
        self.kept.iter().any(|streak| streak.sent_in.is_none())
    }

    /// A full report follows.
    pub fn send_again(&mut self) {
        for streak in &mut self.kept {
            streak.sent_in = None;
        }
    }

    /// The news for report `seq`, as far as `room` has bytes left.
    pub fn report(
        &mut self,
        endpoint: EndpointId,
        seq: u64,
        now: Instant,
        room: &mut usize,
    ) -> Vec<ReportedStreak> {
        let age = |at| millis(now.saturating_duration_since(at));
        let mut news = vec![];
        for streak in self
            .kept
            .iter_mut()
            .filter(|streak| streak.sent_in.is_none())
        {
            let reported = ReportedStreak {
                endpoint,
                number: streak.number,
                began_ago: age(streak.began),
                end: streak.end.map(|(how, at)| (how, age(at))),
                reason: streak
                    .end
                    .map(|_| streak.reason.clone())
                    .unwrap_or_default(),
            };
            let Some(left) = room.checked_sub(reported.length()) else {
                break;
            };
            *room = left;
            streak.sent_in = Some(seq);
            news.push(reported);
        }
        news
    }
}
