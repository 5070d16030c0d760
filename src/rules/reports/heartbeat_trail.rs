//! What the log remembers of a table's heartbeats, so that the lag is the same for every leader, also for one that has just started.
//!
//! When a table dies, its last heartbeat stays in the other regions, with the term and the log time of its author. Log time stands
//! still between two leaders, so a successor's clock is behind the author's by a *gap*. All of the outage is dated by the author's clock:
//!
//! ```text
//!   the author's clock   ──┬───────╳─────────────────────┬───▶
//!                      heartbeat  outage                 now + gap
//!   log time             ──┴──┤ no leader ├──────────────┴───▶
//! ```
//! A successor that ran beside the author knows the gap by its own clock. For any other, the log has both leaders' times of day.
//! Once the log has dated the outage, no later gap changes the lag.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::LogTime;
use crate::model::stamp::Stamp;

/// How many terms a trail has.
const TERMS_LIMIT: usize = 8;

/// A request that gets no answer may have found its server alive so long after it was sent.
const IN_FLIGHT: Duration = Duration::from_secs(1);

/// The last heartbeat that has arrived in a region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArrivedHeartbeat {
    #[serde(rename = "t")]
    pub term: u64,
    #[serde(rename = "h")]
    pub at: LogTime,
    /// How far its author's clock is ahead of this term's at most, if the leader's own clock can tell.
    #[serde(rename = "g")]
    pub gap: Option<Duration>,
}

/// What the probes say of an active region that is down.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RegionOutage {
    pub verdict: LogTime,
    /// The least time from a first failure to a verdict.
    pub confirmation: Duration,
    /// How long ago the failures began that led to the verdict, with the time without a leader.
    pub began_ago: Option<Duration>,
    /// For how long all its servers have been dead.
    pub dead_for: Option<Duration>,
}

impl RegionOutage {
    /// When the verdict would have come if the cluster had never lacked a leader. `now` and `died` are by the author's clock.
    fn verdict_with_quorum(self, now: LogTime, gap: Duration, died: Option<LogTime>) -> LogTime {
        let by_first_failure = self
            .began_ago
            .map(|ago| now.before(ago).after(self.confirmation).max(self.verdict));
        let by_death = died.map(|died| died.after(self.confirmation));
        earliest(self.verdict.after(gap), [by_first_failure, by_death])
    }
}

/// A sample by the clock of its heartbeat's author.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Timeline {
    pub gap: Duration,
    pub seen: LogTime,
    /// When the outage began; `None` while the active region takes heartbeats.
    pub failing: Option<LogTime>,
    /// The log time of the verdict on the active region, and when it would have come with a quorum.
    down: Option<(LogTime, LogTime)>,
}

impl Timeline {
    /// That of a sample whose leader wrote the heartbeat.
    pub fn of_own(seen: LogTime, failing: Option<LogTime>) -> Self {
        Self {
            gap: Duration::ZERO,
            seen,
            failing,
            down: None,
        }
    }

    /// A log time of the sample's term.
    pub fn convert(self, at: LogTime) -> LogTime {
        at.after(self.gap)
    }

    /// When the region with this verdict was down. The verdict may be of any term.
    pub fn down(self, verdict: LogTime) -> LogTime {
        match self.down {
            Some((known, down)) if known == verdict => down,
            _ => self.convert(verdict),
        }
    }
}

/// It is empty in cluster version 0.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trail {
    /// A sample of each term, from that of the newest heartbeat on. In that term it is the last one before the outage.
    stamps: Vec<Stamp>,
    /// The term of that heartbeat, and when the outage began by its clock. An unknown lag keeps it.
    pub outage: Option<(u64, LogTime)>,
    /// That of the last sample, if it is of an outage or an inherited heartbeat, and can be dated.
    pub timeline: Option<Timeline>,
}

impl Trail {
    pub fn is_empty(&self) -> bool {
        self.stamps.is_empty()
    }

    /// Goes on with another sample.
    pub fn advance(&mut self, stamp: Stamp) {
        self.timeline = None;
        if self
            .stamps
            .last()
            .is_none_or(|last| last.term != stamp.term)
        {
            self.stamps.push(stamp);
        }
        if self.stamps.len() > TERMS_LIMIT {
            self.stamps.remove(1);
        }
    }

    /// The table takes heartbeats, and one of this term has arrived.
    pub fn begin_again(&mut self, stamp: Stamp) {
        self.stamps = vec![stamp];
        self.outage = None;
    }

    /// Dates the sample by the clock of its heartbeat's author. `failing` is in the sample's log time.
    pub fn date(
        &mut self,
        stamp: Stamp,
        heartbeat: ArrivedHeartbeat,
        failing: Option<LogTime>,
        region_outage: Option<RegionOutage>,
    ) {
        // A later heartbeat shows that the table had recovered.
        self.outage
            .take_if(|began| failing.is_none() || *began < (heartbeat.term, heartbeat.at));
        let logged_outage = self.logged_outage(heartbeat);

        // An author that logged no sample has no stamp. That of its predecessor gives a greater gap.
        let author = self
            .stamps
            .iter()
            .rfind(|known| known.term <= heartbeat.term)
            .copied();
        let gap = heartbeat
            .gap
            .or_else(|| gap_between(author?, stamp))
            // With a wrong time of day, the log still knows the lag.
            .or_else(|| Some(logged_outage?.since(stamp.at)))
            // A heartbeat from the future is one of another cluster with the same name.
            .filter(|gap| heartbeat.at <= stamp.at.after(*gap));
        let Some(gap) = gap else {
            return;
        };
        if let Some(author) = author {
            self.stamps.retain(|known| known.term >= author.term);
        }

        // Without a quorum nobody writes heartbeats, but the nodes go on probing. So the probes may know of an earlier death.
        // A wrong time of day must not date it before what a predecessor has measured.
        let now = stamp.at.after(gap);
        let predecessor = author.filter(|author| author.term < stamp.term);
        let last_alive = predecessor.map_or(heartbeat.at, |sample| sample.at.max(heartbeat.at));
        let died = region_outage
            .and_then(|outage| outage.dead_for)
            .map(|ago| now.before(ago).max(last_alive).after(IN_FLIGHT));

        let failing = failing.map(|since| earliest(since.after(gap), [logged_outage, died]));
        self.outage = failing.map(|since| (heartbeat.term, since));
        self.timeline = Some(Timeline {
            gap,
            seen: heartbeat.at,
            failing,
            down: region_outage
                .map(|outage| (outage.verdict, outage.verdict_with_quorum(now, gap, died))),
        });
    }

    /// When the outage after this heartbeat began, if an earlier sample has dated it.
    fn logged_outage(&self, heartbeat: ArrivedHeartbeat) -> Option<LogTime> {
        let (_, since) = self.outage.filter(|(term, _)| *term == heartbeat.term)?;
        if since > heartbeat.at {
            Some(since)
        } else {
            // The heartbeat whose write seemed to fail has arrived, so the table still lived then.
            Some(heartbeat.at.after(IN_FLIGHT))
        }
    }
}

/// The time without a leader. `None` if the two leaders' times of day cannot both be right.
fn gap_between(earlier: Stamp, later: Stamp) -> Option<Duration> {
    let passed = Duration::from_millis(later.wall.checked_sub(earlier.wall)?);
    passed.checked_sub(later.at.since(earlier.at))
}

fn earliest(certain: LogTime, others: [Option<LogTime>; 2]) -> LogTime {
    others.into_iter().flatten().fold(certain, LogTime::min)
}
