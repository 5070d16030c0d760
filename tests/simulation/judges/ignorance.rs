//! Truthful (invariant 17) where the nodes cannot know what users get: they must stop vouching for what they knew.

use std::collections::BTreeSet;
use std::hash::Hash;

use super::case::Case;
use super::court::{Court, Excuse};
use super::quorum::memory;
use super::truthful::CHECK;
use crate::simulation::script::Fault;

/// The observer has had no confirmed answer if its last one is older.
const READ_PAUSE: u64 = 2_000;

/// The status disagrees with what users get, and must agree within `limit`.
///
/// A lost majority and blind sites excuse nothing. Then the status must admit that it does not know.
pub fn owe_truth(
    case: &Case<'_>,
    court: &mut Court,
    subject: impl Hash,
    limit: Result<u64, Excuse>,
    what: impl FnOnce() -> String,
) {
    if limit.is_ok() || may_have_other_voters(case) {
        return court.owe(CHECK, subject, limit, what);
    }
    let (has_admitted, limit, pretence) = if !can_have_leader(case) {
        (
            case.seen.read_at < case.ago(READ_PAUSE),
            Ok(2 * READ_PAUSE + 20 * case.world.round_trip() + case.slowness()),
            "a node confirms that without a majority",
        )
    } else if !can_most_sites_probe(case) {
        let forgetting = memory(case, case.now) + case.file.detection();
        (
            case.poll.up.is_empty(),
            case.time_to_log().map(|time| time + forgetting),
            "it calls a region up that most sites cannot probe",
        )
    } else {
        return court.owe(CHECK, subject, limit, what);
    };

    if has_admitted {
        court.note_kept(CHECK, subject);
    } else {
        court.owe(CHECK, subject, limit, || format!("{}; {pretence}", what()));
    }
}

/// A change of members that has stopped halfway completes at any later time.
fn may_have_other_voters(case: &Case<'_>) -> bool {
    case.seen.calls.iter().any(|call| {
        let is_in_doubt = call.accepted().is_none() && !call.is_refused();
        call.command.changes_members() && (is_in_doubt || call.may_act_since(case.seen.read_at))
    })
}

/// Whether any voter reaches a majority. Its followers need not reach each other.
fn can_have_leader(case: &Case<'_>) -> bool {
    let present = || case.voters().filter(|machine| !machine.is_lost);
    let faults = &case.world.faults;
    present().any(|leader| {
        let reached = present().filter(|other| faults.connects(leader.seat, other.seat));
        reached.count() * 2 > case.seen.voters.len()
    })
}

fn can_most_sites_probe(case: &Case<'_>) -> bool {
    let faults = &case.world.faults;
    let probing = case.voters().filter(|machine| {
        !machine.is_lost
            && faults.has_power(machine.seat)
            && !faults.has(&Fault::Blind(machine.seat))
    });
    let sites: BTreeSet<_> = probing.map(|machine| machine.site).collect();
    sites.len() * 2 > case.sites()
}
