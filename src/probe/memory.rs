//! What a node remembers of an endpoint beside its runs: lapses and warnings. For a healthy endpoint that is a counter.

use std::collections::{BTreeMap, VecDeque};

use quorate_rules::{Observation, Outcome, Recent, Tolerance, WINDOWS, WarningKind, Warnings};

/// A warning ends after so many passes without it. It may come from one of several servers.
const WARNING_PASSES: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct Memory {
    /// How many there were.
    checks: u64,
    /// The numbers of the bad checks in the span, each with whether it was a lapse.
    bad: VecDeque<(u64, bool)>,
    /// Why the last bad check was bad.
    reason: String,
    /// Each with the passes since its text was last seen.
    warnings: BTreeMap<WarningKind, (String, u32)>,
}

impl Memory {
    /// `goes_on`: the check before it had the same outcome.
    pub fn note(&mut self, observation: &Observation, goes_on: bool, tolerance: Option<Tolerance>) {
        self.checks += 1;
        let span = tolerance.unwrap_or(Tolerance::USUAL).span();
        while self
            .bad
            .pop_front_if(|(check, _)| self.checks - *check >= span.into())
            .is_some()
        {}
        if observation.is_bad() {
            self.bad
                .push_back((self.checks, observation.is_slow || !goes_on));
            self.reason.clone_from(&observation.reason);
        } else if self.bad.is_empty() {
            (self.bad, self.reason) = (VecDeque::new(), String::new());
        }

        // A probe that fails may not have come far enough to see a warning.
        if observation.outcome == Outcome::Pass {
            self.warnings.retain(|kind, (text, passes)| {
                *passes = if observation.warnings.get(kind) == Some(text) {
                    0
                } else {
                    *passes + 1
                };
                *passes < WARNING_PASSES
            });
        }
        for (kind, text) in &observation.warnings {
            self.warnings
                .entry(*kind)
                .or_insert_with(|| (text.clone(), 0));
        }
    }

    /// What the state needs to know. Without a tolerance in the policy a single lapse means nothing, so an outage causes no further reports.
    pub fn recent(&self, tolerance: Option<Tolerance>) -> Recent {
        let Tolerance { fall, among } = tolerance.unwrap_or(Tolerance::USUAL);
        let lapses = self
            .bad
            .iter()
            .filter(|(_, is_lapse)| *is_lapse)
            .take(fall as usize)
            .count();
        if tolerance.is_none() && lapses < 2 {
            return Recent::default();
        }
        let in_window = self
            .bad
            .iter()
            .rev()
            .take_while(|(check, _)| self.checks - check < among.into());
        let windows = tolerance.map_or(0, |_| {
            (self.checks / u64::from(among.max(1))).min(WINDOWS.into())
        });
        Recent {
            bad: u8::try_from(in_window.count()).unwrap_or(u8::MAX),
            lapses: u8::try_from(lapses).unwrap_or(u8::MAX),
            windows: u8::try_from(windows).unwrap_or(u8::MAX),
        }
    }

    pub fn checks(&self) -> u64 {
        self.checks
    }

    /// Forgets the bad checks that came after so many checks.
    pub fn forgive_after(&mut self, checks: u64) {
        self.bad.retain(|(check, _)| *check <= checks);
    }

    pub fn reason(&self) -> &str {
        &self.reason
    }

    pub fn warnings(&self) -> Warnings {
        self.warnings
            .iter()
            .map(|(kind, (text, _))| (*kind, text.clone()))
            .collect()
    }
}
