//! Invariant 27: a slow disk causes no election, and a slow link only while the nodes learn of it.

use super::court::{Court, Excuse, unless};
use super::scene::{RECONNECTION, Scene};
use crate::simulation::script::Fault;

/// Nodes know a link's speed after a few status requests, and a handover follows its reason within seconds.
const AFTERMATH: u64 = RECONNECTION + 10_000;

#[derive(Default)]
pub struct Elections {
    term: u64,
    /// When a read last had that term.
    read_at: u64,
}

impl Elections {
    pub fn look(&mut self, scene: &Scene<'_>, court: &mut Court) {
        let (term, since) = (self.term, self.read_at.saturating_sub(AFTERMATH));
        (self.term, self.read_at) = (scene.seen.term, scene.seen.read_at);
        if term > 0 {
            let is_calm = has_no_cause(scene, since).map(|()| self.term == term);
            court.judge("27/elections", is_calm, || {
                format!("term {} follows term {term} without a cause", self.term)
            });
        }
    }
}

fn has_no_cause(scene: &Scene<'_>, since: u64) -> Result<(), Excuse> {
    let since = since.saturating_sub(scene.slowness());
    let faults = &scene.world.faults;
    unless(
        faults.any_since(since, |fault| !is_harmless(fault)),
        "a fault may cause an election or a handover",
    )?;
    unless(
        faults
            .times(Fault::slows_links)
            .any(|time| time.start >= since),
        "a link has just become slow",
    )?;
    unless(scene.has_other_members(since), "the members change")
}

fn is_harmless(fault: &Fault) -> bool {
    fault.slows_log()
        || matches!(
            fault,
            Fault::Down(..)
                | Fault::Gone(..)
                | Fault::Hangs(..)
                | Fault::Grey(..)
                | Fault::Lossy(..)
                | Fault::Slow(..)
                | Fault::Fragile(..)
        )
}
