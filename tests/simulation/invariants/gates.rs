//! Invariant 12, its exception: a gate holds an automatic switch while the replica really lags.

use quorate::core::millis;
use quorate::raft::simulated::AppliedEntry;

use super::{CheckResult, Invariant, View, automatic};
use crate::simulation::services::{MAX_REPLICATION_LAG, Policy, SimulatedService};

/// For how long a lag may be over its limit before the log knows, in ms: a sample without news is logged every 5 s.
const SAMPLE_AGE: u64 = 6_000;

pub struct Gates;

impl Invariant for Gates {
    fn number(&self) -> u8 {
        12
    }

    fn on_applied(&mut self, view: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        let Some((intent, epoch)) = automatic(entry) else {
            return Ok(());
        };
        let name = &intent.service;
        if SimulatedService::named(name.as_str()).policy != Policy::Gate {
            return Ok(());
        }
        let Some((began, until)) = view.truth.replication_stall() else {
            return Ok(());
        };
        // The table accepts heartbeats also while the application is down, so the lag grows until the decision.
        let lag = view.stamped(entry).saturating_sub(began);
        if until == view.now && lag > millis(MAX_REPLICATION_LAG) + SAMPLE_AGE {
            return Err(format!(
                "{name}: epoch {epoch} passed the gate, but the replica was {lag} ms behind"
            ));
        }
        Ok(())
    }
}
