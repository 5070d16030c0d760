//! The spans of time in which users were sent to a dead region, in the ms of [`Moment`](quorate_rules::Moment).

use std::time::Duration;

use quorate_rules::{ENDLESS, Moment, Spans};
use serde::{Deserialize, Serialize};

/// How many periods are kept apart. Further ones are joined, which keeps their sum.
const PERIODS_LIMIT: usize = 32;

/// The same for the periods of many months. Only those of one day are joined there.
const DATED_LIMIT: usize = 64;

const DAY_MS: u64 = 86_400_000;

/// Two clocks never agree to the millisecond, so parts of one period that are dated apart may seem to have a gap.
const CLOCK_JITTER_MS: u64 = 1_000;

/// How a service did for its users in some span of time.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Availability {
    /// For how much of the span the cluster knew the service.
    pub known: Duration,
    /// For how much of that users were sent to a dead region, the TTL included.
    pub affected: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Period {
    from: u64,
    /// In the future while resolvers keep an old answer.
    until: u64,
    /// The time between the periods that were joined to this one.
    gaps: u64,
}

impl Period {
    fn within(self, from: u64, until: u64) -> u64 {
        let overlap = self.until.min(until).saturating_sub(self.from.max(from));
        let length = self.until.saturating_sub(self.from).max(1);
        // Where the gaps were is forgotten, so a part of the period gets its share of them.
        let gaps = u128::from(self.gaps) * u128::from(overlap) / u128::from(length);
        overlap.saturating_sub(u64::try_from(gaps).unwrap_or(overlap))
    }

    /// Keeps the sum of both.
    fn join(&mut self, later: Self) {
        let sum = self
            .within(0, ENDLESS)
            .saturating_add(later.within(0, ENDLESS));
        self.until = later.until.max(self.from.saturating_add(sum));
        self.gaps = self.until.saturating_sub(self.from).saturating_sub(sum);
    }
}

/// They do not overlap, and the oldest is first.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Periods(Vec<Period>);

impl Periods {
    /// Users are affected in this span, which may be empty. It replaces what was expected for the time after `now`.
    pub(crate) fn expect(&mut self, from: u64, until: u64, now: u64) {
        if let Some(last) = self.0.last_mut() {
            last.until = last.until.min(now);
            if from <= last.until {
                last.until = last.until.max(until);
                return;
            }
        }
        if from < until {
            if self.0.len() >= PERIODS_LIMIT {
                self.join_nearest();
            }
            self.0.push(Period {
                from,
                until,
                gaps: 0,
            });
        }
    }

    /// Replaces everything from `from` on. What lies before it is final, and only that is ever joined.
    pub(crate) fn replace_since(&mut self, from: u64, spans: &Spans) {
        self.0.retain_mut(|period| {
            period.until = period.until.min(from);
            period.from < period.until
        });
        while self.0.len() > PERIODS_LIMIT {
            self.join_nearest();
        }
        for span in spans.since(from).iter() {
            match self.0.last_mut() {
                Some(last) if last.until == span.start && last.gaps == 0 => last.until = span.end,
                _ => self.0.push(Period {
                    from: span.start,
                    until: span.end,
                    gaps: 0,
                }),
            }
        }
    }

    fn join_nearest(&mut self) {
        let length = |second: &usize| {
            self.0[*second]
                .until
                .saturating_sub(self.0[second - 1].from)
        };
        if let Some(place) = (1..self.0.len()).min_by_key(length) {
            let second = self.0.remove(place);
            let first = &mut self.0[place - 1];
            let gap = second.from.saturating_sub(first.until);
            first.gaps = first.gaps.saturating_add(gap).saturating_add(second.gaps);
            first.until = second.until;
        }
    }

    /// The part between two times, by the wall clock of `now`.
    pub(crate) fn dated(&self, from: u64, until: u64, now: Moment) -> Self {
        let date = |period: &Period| {
            let sum = period.within(from, until);
            let (from, until) = (period.from.max(from), period.until.min(until));
            (sum > 0).then(|| Period {
                from: now.moved_to(from).wall,
                until: now.moved_to(until).wall,
                gaps: until - from - sum,
            })
        };
        Self(self.0.iter().filter_map(date).collect())
    }

    /// Adds dated periods. The sum of each day in UTC stays exact, so that of each month does.
    pub(crate) fn append(&mut self, later: Self) {
        for period in later.0 {
            match self.0.last_mut() {
                Some(last)
                    if last.gaps < CLOCK_JITTER_MS
                        && period.gaps == 0
                        && last.until.abs_diff(period.from) < CLOCK_JITTER_MS =>
                {
                    last.join(period)
                }
                _ => self.0.push(period),
            }
        }
        let is_in_one_day = |pair: &[Period]| pair[0].from / DAY_MS == pair[1].until / DAY_MS;
        while self.0.len() > DATED_LIMIT
            && let Some(place) = self.0.windows(2).position(is_in_one_day)
        {
            let second = self.0.remove(place + 1);
            self.0[place].join(second);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// In how many ms the last period ends, if it goes on and its end is known.
    pub(crate) fn time_left(&self, now: u64) -> Option<u64> {
        let until = self.0.last()?.until;
        (now < until && until != ENDLESS).then(|| until - now)
    }

    pub(crate) fn forget_before(&mut self, oldest: u64) {
        self.0.retain(|period| period.until >= oldest);
    }

    /// With the gaps of joined periods.
    pub(crate) fn spans(&self) -> Spans {
        self.0
            .iter()
            .map(|period| period.from..period.until)
            .collect()
    }

    pub(crate) fn goes_on(&self, now: u64) -> bool {
        self.0.last().is_some_and(|last| last.until > now)
    }

    pub(crate) fn sum(&self, from: u64, until: u64) -> Duration {
        let parts = self.0.iter().map(|period| period.within(from, until));
        parts.map(Duration::from_millis).sum()
    }
}
