//! What a node counts of one endpoint during a deploy: the passes since the script's end. It takes the time as data.

use std::time::Instant;

use quorate_rules::Outcome;

/// A script that only orders a restart leaves the old process up for a moment. So one pass proves little, whatever `rise` says.
pub(super) fn needed_passes(rise: u32) -> u32 {
    rise.max(3)
}

#[derive(Debug)]
pub(super) struct DeployProgress {
    /// How many checks the node had made of the endpoint before the deploy.
    pub checks_before: u64,
    script_end: Option<ScriptEnd>,
}

#[derive(Debug)]
struct ScriptEnd {
    /// That of its entry in the log.
    index: u64,
    /// Probes that began earlier may have met the old process.
    learnt_at: Instant,
    /// The passes in a row of later probes. `None` before the first result.
    passes: Option<u32>,
}

impl DeployProgress {
    pub fn after(checks_before: u64) -> Self {
        Self {
            checks_before,
            script_end: None,
        }
    }

    /// The end of a further script begins the count again.
    pub fn set_script_end(&mut self, index: Option<u64>, now: Instant) {
        if self.script_end.as_ref().map(|end| end.index) != index {
            self.script_end = index.map(|index| ScriptEnd {
                index,
                learnt_at: now,
                passes: None,
            });
        }
    }

    pub fn observe(&mut self, outcome: Outcome, started: Instant) {
        if let Some(end) = &mut self.script_end
            && started >= end.learnt_at
        {
            end.passes = Some(match outcome {
                Outcome::Pass => end.passes.unwrap_or(0).saturating_add(1),
                Outcome::Fail => 0,
            });
        }
    }

    /// The index of the script's end, once enough probes have passed since.
    pub fn passed_after(&self, rise: u32) -> Option<u64> {
        let end = self.script_end.as_ref()?;
        (end.passes? >= needed_passes(rise)).then_some(end.index)
    }

    /// Whether only some more passes are missing.
    pub fn awaits_passes(&self, rise: u32) -> bool {
        let is_hopeful = |end: &ScriptEnd| end.passes != Some(0);
        self.script_end.as_ref().is_some_and(is_hopeful) && self.passed_after(rise).is_none()
    }
}
