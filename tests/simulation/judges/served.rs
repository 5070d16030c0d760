//! Served (invariants 9, 12, 17 and 24): users get what fails only for a bounded time. After that a hold or a fault of the world is the
//! cause, and an alarm is on.

use super::case::{Case, Route};
use super::court::{Court, Excuse, unless};
use super::{deploys, holds};
use crate::simulation::script::{Fault, Region, Servers};

const CHECK: &str = "9/served";

/// A problem must last this long before its notice begins, and the leader looks every 2 s.
const NOTICE_DELAY: u64 = 10_000 + 2_000;

pub fn look(case: &Case<'_>, court: &mut Court) {
    if case.file.is_observed() {
        return;
    }
    let is_alarmed = case.world.inbox.has_alarm(case.app) && case.is_paged();
    for route in case.routes() {
        let held = route.traffic.servers & case.file.servers;
        for region in held.regions() {
            let own = held & region.servers();
            let dead = own & case.health.dead;
            let grey = own & case.grey();
            if !dead.is_empty() {
                let limit = holds::time_to_leave_dead(case, route, region);
                owe_move(case, route, dead, limit, is_alarmed, court);
            }
            if !grey.is_empty() {
                let limit = holds::time_to_leave_grey(case, route, region, grey);
                owe_move(case, route, grey, limit, is_alarmed, court);
            }
        }
    }
    if !is_alarmed {
        owe_alarm(case, court);
    }
}

/// `limit` has the hold or the fault that keeps them, if there is one. Then the alarm is all that users can get.
fn owe_move(
    case: &Case<'_>,
    route: Route<'_>,
    failing: Servers,
    limit: Result<u64, holds::Hold>,
    is_alarmed: bool,
    court: &mut Court,
) {
    // Each change of health may need a verdict of its own, and each decision its steps.
    let decisions = case
        .file
        .has("steps")
        .then_some(case.service.switches.len());
    let subject = (
        route.name(),
        failing.0,
        case.deployment.changed_at(),
        decisions,
    );
    match limit {
        Ok(limit) => court.owe(CHECK, subject, Ok(limit), || {
            format!(
                "{} holds {failing}, which fails, and nothing keeps it there",
                route.name()
            )
        }),
        Err(_) if is_alarmed => court.note_kept(CHECK, subject),
        Err(_) => {}
    }
}

fn owe_alarm(case: &Case<'_>, court: &mut Court) {
    let failing = case.failing();
    for region in failing.regions() {
        let failing = failing & region.servers();
        // A new decision has the policy's time again, and a new leader or a command the delay of a notice.
        let subject = (
            failing.0,
            case.service.switches.len(),
            case.poll.epoch,
            case.poll.term,
            case.poll.is_deploying,
            case.calls_since(0).count(),
            case.deployment.changed_at(),
        );
        court.owe(CHECK, subject, time_to_alarm(case, region, failing), || {
            format!("users get {failing}, which fails, and no alarm is on")
        });
    }
}

fn time_to_alarm(case: &Case<'_>, region: Region, failing: Servers) -> Result<u64, Excuse> {
    unless(
        case.had_fault(0, |fault| matches!(fault, Fault::Blind(_)))
            && case.world.inbox.has_alarm(case.app),
        "a node cannot reach the channel",
    )?;
    let time = case.time_to_see(failing)? + NOTICE_DELAY + deploys::time_in_silence(case)?;

    // Nobody needs to wait for a provider if no decision can come.
    let mut regions = case.file.servers.regions();
    let is_hopeless = case.poll.is_frozen || regions.all(|region| case.is_dead(region));
    let is_decided = case
        .decided()
        .is_some_and(|decided| decided.servers.meets(failing));
    if is_hopeless
        && is_decided
        && case.poll.primary == Some(region)
        && !case.file.has("steps")
        && !case.world.faults.any(Fault::cuts_links)
    {
        return Ok(time);
    }
    let routes = case.routes().into_iter();
    let reading = routes.map(|route| case.time_to_read(route)).max();
    Ok(time + case.max_publication() + reading.unwrap_or(0) + case.time_for_steps().unwrap_or(0))
}
