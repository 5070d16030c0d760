//! A set of times, in the ms of [`Moment`](crate::Moment).

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The end of a span that goes on.
pub const ENDLESS: u64 = u64::MAX;

/// They neither overlap nor touch, and the oldest is first.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spans(Vec<(u64, u64)>);

impl Spans {
    pub const EMPTY: Self = Self(vec![]);

    pub fn iter(&self) -> impl Iterator<Item = Range<u64>> {
        self.0.iter().map(|(from, until)| *from..*until)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn last(&self) -> Option<Range<u64>> {
        self.0.last().map(|(from, until)| *from..*until)
    }

    /// When the span began that has no end yet.
    pub fn open_since(&self) -> Option<u64> {
        Some(self.last().filter(|last| last.end == ENDLESS)?.start)
    }

    pub fn contains(&self, at: u64) -> bool {
        let next = self.0.partition_point(|(_, until)| *until <= at);
        self.0.get(next).is_some_and(|(from, _)| *from <= at)
    }

    pub fn meets(&self, other: &Range<u64>) -> bool {
        self.iter()
            .any(|span| span.start < other.end && other.start < span.end)
    }

    pub fn insert(&mut self, mut span: Range<u64>) {
        if span.is_empty() {
            return;
        }
        // Most spans come in order.
        if self.0.last().is_none_or(|(_, until)| *until < span.start) {
            self.0.push((span.start, span.end));
            return;
        }
        let first = self.0.partition_point(|(_, until)| *until < span.start);
        let touched = self.0[first..].partition_point(|(from, _)| *from <= span.end);
        for (from, until) in self.0.drain(first..first + touched) {
            span = span.start.min(from)..span.end.max(until);
        }
        self.0.insert(first, (span.start, span.end));
    }

    pub fn add(&mut self, other: &Self) {
        other.iter().for_each(|span| self.insert(span));
    }

    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let common = |own: Range<u64>| {
            let first = other.0.partition_point(|(_, until)| *until <= own.start);
            other.0[first..]
                .iter()
                .take_while(move |(from, _)| *from < own.end)
                .map(move |(from, until)| own.start.max(*from)..own.end.min(*until))
        };
        self.iter().flat_map(common).collect()
    }

    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let starts = std::iter::once(0).chain(other.iter().map(|span| span.end));
        let ends = other.iter().map(|span| span.start).chain([ENDLESS]);
        self.intersection(&starts.zip(ends).map(|(start, end)| start..end).collect())
    }

    /// The part from `at` on.
    #[must_use]
    pub fn since(&self, at: u64) -> Self {
        self.iter()
            .map(|span| span.start.max(at)..span.end)
            .collect()
    }

    /// Drops all times from `at` on.
    pub fn end_at(&mut self, at: u64) {
        self.0.retain_mut(|(from, until)| {
            *until = at.min(*until);
            from < until
        });
    }

    /// Drops the spans that ended before `oldest`.
    pub fn forget_before(&mut self, oldest: u64) {
        self.0.retain(|(_, until)| *until >= oldest);
    }
}

impl FromIterator<Range<u64>> for Spans {
    fn from_iter<I: IntoIterator<Item = Range<u64>>>(all: I) -> Self {
        let mut spans = Self::default();
        all.into_iter().for_each(|span| spans.insert(span));
        spans
    }
}
