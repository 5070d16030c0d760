//! Invariants 17 and 24: an alarm is on while nameservers send users to the dead for longer than the policy allows.

use super::case::Case;
use super::court::{Court, Excuse, unless};
use super::outages::refuge;
use crate::simulation::script::{Fault, Region, Servers};

/// A problem must last this long before its notice begins, and the leader looks every 2 s.
const NOTICE_DELAY: u64 = 10_000 + 2_000;

pub fn look(case: &Case<'_>, court: &mut Court) {
    if case.health.dead.is_empty() || case.world.inbox.has_alarm(case.app) {
        return;
    }
    let served: Servers = if case.file.asks_nameservers() {
        case.world.records.served(case.app)
    } else {
        case.routes()
            .iter()
            .map(|route| route.traffic.servers)
            .collect()
    };
    let dead = served & case.health.dead & case.proven;
    for region in dead.regions() {
        let is_held = case.poll.is_frozen && refuge(case, region).is_some();
        let check = match case.is_dead(region) {
            true => "17/alarm",
            false if is_held => "24/alarm",
            false => continue,
        };
        // A new decision has the policy's time again, and a new leader the delay of a notice.
        let subject = (
            region.0,
            case.service.switches.len(),
            case.poll.epoch,
            case.poll.term,
            case.deployment.changed_at(),
        );
        court.owe(check, subject, limit(case, region), || {
            format!(
                "users get {}, which is dead, and no alarm is on",
                dead & region.servers()
            )
        });
    }
}

fn limit(case: &Case<'_>, region: Region) -> Result<u64, Excuse> {
    unless(case.file.is_observed(), "Quorate only observes")?;
    unless(
        !case.proven.contains(case.file.of(region)),
        "a probe has never passed",
    )?;
    let time = case.time_to_judge()? + case.file.detection() + NOTICE_DELAY;
    unless(
        case.was_commanded(case.seen.read_at),
        "a command is under way",
    )?;
    let is_hopeless = case.poll.is_frozen
        || case
            .file
            .servers
            .regions()
            .all(|region| case.is_dead(region));
    let is_decided = case.poll.primary == Some(region)
        && case
            .decided()
            .is_some_and(|decided| decided.servers.meets(case.health.dead));
    if is_hopeless
        && is_decided
        && !case.file.has("steps")
        && !case.world.faults.any(Fault::cuts_links)
    {
        return Ok(time);
    }
    let reading = case
        .routes()
        .iter()
        .map(|route| case.time_to_read(*route))
        .max()
        .unwrap_or(0);
    Ok(time + case.file.max_publication() + reading + case.time_for_steps().unwrap_or(0))
}
