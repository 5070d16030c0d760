//! Invariant 27: each election has a cause, and a cause has few. A slow disk is none, and a slow link only while the nodes learn of it.

use std::ops::Range;

use super::court::Court;
use super::scene::{RECONNECTION, Scene};
use crate::simulation::script::{Command, Fault};

/// Nodes know a link's speed after a few status requests, and a handover follows its reason within seconds.
const AFTERMATH: u64 = RECONNECTION + 10_000;
/// A fault may cost a term when it begins and one when it ends, and a vote may be split each time.
const TERMS_PER_CAUSE: u64 = 4;

#[derive(Default)]
pub struct Elections {
    term: u64,
    /// When a read last had that term.
    read_at: u64,
    /// The last term that no cause could change, and when it was read.
    calm: (u64, u64),
    /// When nodes were restarted, upgraded or lost.
    changes_of_machines: Vec<u64>,
}

impl Elections {
    pub fn look(&mut self, scene: &Scene<'_>, court: &mut Court) {
        let changed_at = scene.world.nodes_changed_at;
        if changed_at > self.changes_of_machines.last().copied().unwrap_or(0) {
            self.changes_of_machines.push(changed_at);
        }
        let reach = AFTERMATH + scene.slowness();
        let since = self.read_at.saturating_sub(reach);
        let is_restored = scene.world.restored_at.is_some_and(|at| at >= self.read_at);
        if self.term == 0 || is_restored {
            self.calm = (scene.seen.term, scene.seen.read_at);
        } else if self.causes_since(scene, since) == 0 {
            self.calm = (self.term, self.read_at);
        }
        (self.term, self.read_at) = (scene.seen.term, scene.seen.read_at);

        let (calm_term, calm_at) = self.calm;
        let causes = self.causes_since(scene, since.min(calm_at));
        let is_bounded = self.term <= calm_term + causes * TERMS_PER_CAUSE;
        court.require("27/elections", is_bounded, || {
            format!(
                "term {} follows term {calm_term} for {causes} causes",
                self.term
            )
        });
    }

    fn causes_since(&self, scene: &Scene<'_>, since: u64) -> u64 {
        let is_cause = |(fault, time): &&(Fault, Range<u64>)| {
            (may_cost_the_lead(fault) && time.end >= since)
                || (fault.slows_links() && time.start >= since)
        };
        let faults = scene.world.faults.spells().filter(is_cause);
        let commands = (scene.seen.commands_since(since))
            .filter(|command| command.changes_members() || matches!(command, Command::Lead(_)));
        let machines = self.changes_of_machines.iter().filter(|at| **at >= since);
        // The simulated providers lose every write to a renamed record, so the leader may hand over.
        let services = scene.seen.services.values();
        let unwritable = services.filter(|service| service.file().has("renamed"));
        (faults.count() + commands.count() + machines.count() + unwritable.count()) as u64
    }
}

/// Whether the others may lose the leader, or the leader may hand over because it cannot write.
fn may_cost_the_lead(fault: &Fault) -> bool {
    // A packet that is lost twice silences a link for up to 1.5 s. Nobody can tell that from a dead leader.
    let is_lost = fault.disturbs_consensus() && !fault.slows_log() || *fault == Fault::PacketLoss;
    let cannot_write = fault.broken_api().is_some()
        || matches!(
            fault,
            Fault::WrongKey(_) | Fault::NoRight(..) | Fault::WrongClock(..) | Fault::TableDown(_)
        );
    is_lost || cannot_write
}
