//! The probes of one endpoint that have begun and are not counted yet.
//!
//! They count in the order in which they began. A failure takes a whole timeout and a pass does not, so in the order of their ends, failures
//! with passes between them would look like a run.

use std::collections::VecDeque;

use futures::future::AbortHandle;
use tokio::time::Instant;

use quorate_rules::{Observation, Outcome};

/// How many probes of one endpoint may overlap.
const IN_FLIGHT: usize = 4;

/// Dropping it aborts the probes.
#[derive(Debug, Default)]
pub(super) struct Flights(VecDeque<Flight>);

#[derive(Debug)]
struct Flight {
    started: Instant,
    abort: AbortHandle,
    landing: Option<Box<Landing>>,
}

/// A probe that has ended.
#[derive(Debug)]
pub(super) struct Landing {
    pub started: Instant,
    pub ended: Instant,
    /// Whether it came sooner only to form an opinion.
    pub was_hastened: bool,
    /// As from [`probe_once`](super::probe_once).
    pub result: Result<Observation, String>,
}

impl Flights {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// No two begin at the same time.
    pub fn begin(&mut self, started: Instant, abort: AbortHandle) {
        // Most endpoints never have a second one.
        self.0.reserve_exact(1);
        self.0.push_back(Flight {
            started,
            abort,
            landing: None,
        });
    }

    /// Whether the oldest is the one that began then.
    pub fn waits_for(&self, started: Instant) -> bool {
        self.0
            .front()
            .is_some_and(|flight| flight.started == started)
    }

    /// Whether one more could help to see `missing` failures in a row.
    pub fn has_room(&self, missing: u32) -> bool {
        let mut results = self
            .0
            .iter()
            .filter_map(|flight| Some(&flight.landing.as_ref()?.result));
        self.0.len() < IN_FLIGHT.min(missing as usize)
            && results.all(|result| result.as_ref().is_ok_and(|it| it.outcome == Outcome::Fail))
    }

    pub fn land(&mut self, landing: Box<Landing>) {
        if let Some(flight) = self.0.iter_mut().find(|it| it.started == landing.started) {
            flight.landing = Some(landing);
        }
    }

    /// The oldest, if it has ended.
    pub fn next_to_count(&mut self) -> Option<Box<Landing>> {
        self.0
            .pop_front_if(|flight| flight.landing.is_some())?
            .landing
    }
}

impl Drop for Flights {
    fn drop(&mut self) {
        for flight in &self.0 {
            flight.abort.abort();
        }
    }
}
