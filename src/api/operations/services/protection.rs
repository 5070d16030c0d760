//! Whether a file would leave its service not protected.
//!
//! Only what the file causes counts. A service whose standby is down today stays unprotected with any file, and that is no reason
//! against this one. Nor is what a file asks for by name, such as `mode = "observe"` or a maintenance window.

use std::mem::discriminant;

use super::change::{ServiceChange, Subject};
use quorate_rules::{Outcome, Probe, RegionName, ServiceState};
use quorate_telling::{ClusterState, Defect, Hindrance, StepDefect};

/// Whether this line of a preview keeps traffic from moving in an outage.
pub(super) fn is_defect(change: &ServiceChange) -> bool {
    let prevents_failover = match change.subject {
        // Without a record, the line is about records that the service had before.
        Subject::Record => change.record.is_some(),
        Subject::Probe => !change.is_known_outage,
        Subject::Action | Subject::Heartbeat | Subject::Setup => true,
        Subject::Answer
        | Subject::Dropped
        | Subject::Failback
        | Subject::Fence
        | Subject::Join
        | Subject::Lease
        | Subject::Mode
        | Subject::Node
        | Subject::Switch
        | Subject::Value
        | Subject::Wildcard => false,
    };
    // What is harmless or was there before needs no confirmation.
    prevents_failover && change.needs_confirmation
}

/// Whether a new probe asks a server that fails the service's present probe too.
pub(super) fn is_known_outage(
    state: &ClusterState,
    before: &ServiceState,
    region: &RegionName,
    new: &Probe,
) -> bool {
    before.probes(region).any(|(old, id)| {
        let nodes = state.observations().values();
        let runs = nodes.filter_map(|node| node.runs.get(id));
        let failures = runs.filter(|run| run.outcome == Outcome::Fail).count();
        let fails_at_most_nodes = failures * 2 > state.voters().len();

        // A probe that has never passed may be wrong itself, and excuses no other one.
        let endpoint = state.endpoints().get(id);
        let has_passed = endpoint.is_some_and(|endpoint| endpoint.unproven.is_empty());
        let asks_same_server = old.check.target() == new.check.target();
        fails_at_most_nodes && (old.check == new.check || has_passed && asks_same_server)
    })
}

/// The defects that the state finds with the new file and not with the old one, in words.
///
/// For example, the file removes the only standby that is up.
pub(super) fn new_defects(
    (state, before): (&ClusterState, &ServiceState),
    (state_after, after): (&ClusterState, &ServiceState),
    has_new_probes: bool,
) -> Option<String> {
    let is_lasting = |defect: &Defect| match defect {
        Defect::Steps(StepDefect::Watchdog(_)) => true,
        // No node has reported on a new probe yet, so its region only seems unable to take over.
        Defect::MinActive(_)
        | Defect::Disputed { .. }
        | Defect::Standby {
            why: Hindrance::Down | Hindrance::PartlyUp | Hindrance::Fenced,
            ..
        } => !has_new_probes,
        _ => false,
    };
    let known = state.readiness(before).defects;
    let is_known = |new: &Defect| {
        known
            .iter()
            .any(|old| discriminant(old) == discriminant(new))
    };

    let mut readiness = state_after.readiness(after);
    readiness
        .defects
        .retain(|defect| is_lasting(defect) && !is_known(defect));
    readiness.not_protected()
}
