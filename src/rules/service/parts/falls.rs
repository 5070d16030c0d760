//! The targets that have failed while they had traffic. That shows which of them flap, and which die in turn.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::placement::Placement;
use crate::decision::target::TargetName;
use crate::model::names::LogTime;
use crate::model::version::Version;
use crate::sabotage::Sabotage;

const REMEMBERED: usize = 128;

const HOUR: Duration = Duration::from_hours(1);

/// How often the wait of a server doubles. The others carry its traffic meanwhile, so it may wait longer than a region does.
const DOUBLINGS: u32 = 5;
/// So many other targets that collapse in turn are no coincidence.
const LONG_ROUND: usize = 3;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Fall {
    target: TargetName,
    at: LogTime,
    /// When it lost its traffic for that.
    left: Option<LogTime>,
    /// It had just got the traffic of another target.
    is_under_load: bool,
    /// No other target with traffic lived, and its port was open. From version 2 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_collapse: bool,
}

/// The falls of the last hour, the oldest first.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Falls(VecDeque<Fall>);

/// Targets that die in turn as they get each other's traffic.
pub(crate) struct Swing<'a> {
    pub targets: BTreeSet<&'a TargetName>,
    pub first: LogTime,
    pub last: LogTime,
}

impl Falls {
    /// `onset` is the time in which the load of a target that has left arrives at the others.
    pub fn note_failure(
        &mut self,
        target: TargetName,
        present: &Placement,
        is_collapse: bool,
        onset: Duration,
        now: LogTime,
    ) {
        if self.0.iter().any(|it| it.target == target && it.at == now) {
            return;
        }
        let gave_load = |other: &Fall| {
            other.target.is_apart_from(&target)
                && !other.target.is_in(present)
                && other.left.is_some_and(|left| now <= left.after(onset))
        };
        let is_under_load = self.0.iter().any(gave_load);

        let is_harmless = |it: &Fall| it.target == target && it.left.is_none() && !it.is_under_load;
        self.0
            .retain(|it| now < it.at.after(HOUR) && !is_harmless(it));
        if self.0.len() == REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back(Fall {
            target,
            at: now,
            left: None,
            is_under_load,
            is_collapse,
        });
    }

    /// A target has lost its traffic for its last failure.
    pub fn note_departure(&mut self, target: &TargetName, now: LogTime) {
        if let Some(last) = self.0.iter_mut().rfind(|it| it.target == *target) {
            last.left.get_or_insert(now);
        }
        // The fall of a region stands for those of the servers that leave with it.
        if target.server.is_none() {
            self.0.retain(|it| {
                it.target.region != target.region || it.target == *target || it.left.is_some()
            });
        }
    }

    pub fn has_since(&self, target: &TargetName, since: LogTime) -> bool {
        self.0
            .iter()
            .any(|it| it.target == *target && it.at >= since)
    }

    /// How often a target has lost its traffic in the last hour.
    pub fn departures_of(&self, target: &TargetName, now: LogTime) -> u32 {
        let is_counted =
            |it: &&Fall| it.target == *target && it.left.is_some() && now < it.at.after(HOUR);
        u32::try_from(self.0.iter().filter(is_counted).count()).unwrap_or(u32::MAX)
    }

    /// When a server may return that is up since then. One that was only degraded counts from when it left.
    pub fn return_of(
        &self,
        server: &TargetName,
        up_since: LogTime,
        steady: Duration,
        now: LogTime,
    ) -> LogTime {
        let own = self.0.iter().filter(|it| it.target == *server);
        let since = own.filter_map(|it| it.left).fold(up_since, LogTime::max);
        // Log time 0 marks a server that was never down.
        if since == LogTime::default() {
            return since;
        }
        let limit = if Sabotage::EqualWaits.active() {
            0
        } else {
            DOUBLINGS
        };
        let doublings = self.departures_of(server, now).saturating_sub(1).min(limit);
        since.after(steady.saturating_mul(1 << doublings))
    }

    /// A swing needs a target that has recovered without traffic, and has died of it again. Targets that die for good make none.
    ///
    /// A deploy that restarts servers in turn looks alike. But a restart closes the port, leaves the others alive, or comes once. So from version 2 on,
    /// two targets must each have collapsed again. From version 3 on, one is enough after [`LONG_ROUND`] others.
    pub fn swing(&self, memory: Duration, version: Version, now: LogTime) -> Option<Swing<'_>> {
        let recent = || self.0.iter().filter(|it| now <= it.at.after(memory));
        let under_load = || recent().filter(|it| it.is_under_load);
        let is_relapse = |fall: &&Fall| {
            recent().any(|before| {
                before.target == fall.target && before.left.is_some() && before.at < fall.at
            })
        };
        let turns = || under_load().filter(|fall| fall.is_collapse || !version.knows_restarts());
        let follows_other = |fall: &&Fall| {
            turns().any(|other| {
                other.target.is_apart_from(&fall.target)
                    && other.at < fall.at
                    && (is_relapse(&other) || !version.knows_restarts())
            })
        };
        let ends_round = |fall: &&Fall| {
            let earlier = turns().filter(|other| other.at < fall.at);
            let others = earlier.filter(|other| other.target.is_apart_from(&fall.target));
            let targets: BTreeSet<_> = others.map(|other| &other.target).collect();
            version.knows_long_swings() && targets.len() >= LONG_ROUND
        };
        turns()
            .filter(is_relapse)
            .find(|fall| follows_other(fall) || ends_round(fall))?;
        Some(Swing {
            targets: under_load().map(|it| &it.target).collect(),
            first: under_load().next()?.at,
            last: turns().next_back()?.at,
        })
    }
}
