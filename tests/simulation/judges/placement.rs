//! Where traffic comes to rest: invariant 23, and the moves that end no outage.

use super::case::{Case, Route};
use super::court::{Court, Excuse, unless};
use super::users::WINDOW_CHECKS;
use crate::simulation::clock::time_of;
use crate::simulation::script::{Region, Servers};

/// How long a practice stays away.
const PRACTICE: u64 = 60_000;

pub fn look(case: &Case<'_>, court: &mut Court) {
    let Some(primary) = case.poll.primary else {
        return;
    };
    if case.file.is_observed() {
        return;
    }
    for route in case.routes() {
        judge_rest(case, route, primary, court);
        for region in (route.traffic.servers & case.file.servers).regions() {
            judge_drain(case, route, region, court);
        }
    }
    judge_practice(case, court);
}

pub fn is_ready(case: &Case<'_>, region: Region) -> bool {
    case.is_clean(region) && !case.is_drained(region) && case.has_open_gates(region)
}

/// The time for a move away from a region, if enough others can take its traffic.
pub fn time_to_leave(case: &Case<'_>, route: Route<'_>, region: Region) -> Result<u64, Excuse> {
    let time = case.time_to_improve(route)?;
    unless(
        case.others(region)
            .filter(|other| is_ready(case, *other))
            .count()
            < case.file.min_active(),
        "no other region is ready",
    )?;
    Ok(time + case.longest_steady())
}

/// Whatever has happened before, the records hold the live servers of the primary, or of all active regions.
fn judge_rest(case: &Case<'_>, route: Route<'_>, primary: Region, court: &mut Court) {
    let is_wanted =
        |region: &Region| *region == primary || case.file.has("active") && is_ready(case, *region);
    let wanted: Servers = case
        .file
        .servers
        .regions()
        .filter(is_wanted)
        .map(|region| case.file.of(region))
        .collect();
    let missing = (wanted & case.sound()) - route.traffic.servers;
    if missing.is_empty() {
        return;
    }
    let limit = || {
        let time = case.time_to_improve(route)?;
        unless(case.is_in_window(), "a maintenance window")?;
        unless(
            !case.poll.up.meets(primary.servers()),
            "the primary is not up",
        )?;
        unless(
            case.service.verdict.step_progress.is_some(),
            "steps are under way",
        )?;
        // A server that has left must be clean again, as a region must.
        unless(
            case.file.has_tolerance && missing.each().all(|it| !case.are_clean(it)),
            "it may not be clean yet",
        )?;
        Ok(time + case.file.recovery() + case.longest_wait_of(missing))
    };
    case.owe_or_show(
        court,
        "23/at-rest",
        (route.name(), missing.0, case.poll.epoch),
        limit(),
        &["servers-out", "moved", "not-protected"],
        || format!("{} lacks {missing}, which lives", route.name()),
    );
}

fn judge_drain(case: &Case<'_>, route: Route<'_>, region: Region, court: &mut Court) {
    if case.is_drained(region) {
        let needs_join = case.is_in_window() && case.file.has("active");
        let is_unheard_since = |at: u64| case.writer(region).reported_at <= at;
        let may_miss_restore = case.file.has("fence")
            && case.world.restored_at.is_some_and(is_unheard_since)
            && !case.world.hears_watchdog(case.app, region);
        let limit = unless(needs_join, "a maintenance window")
            .and(unless(
                may_miss_restore,
                "its watchdog may have missed the restore",
            ))
            .and(time_to_leave(case, route, region));
        let limit = limit.and_then(|time| Ok(time + time_to_call_grey(case, region)?));
        case.owe_or_show(
            court,
            "15/drain",
            (route.name(), region.0, case.service.switches.len()),
            limit,
            &["drain-unfinished"],
            || format!("{} holds {region}, which is drained", route.name()),
        );
    }
}

/// A region that was down, and has no new verdict, leaves once the sites call it degraded.
fn time_to_call_grey(case: &Case<'_>, region: Region) -> Result<u64, Excuse> {
    let mut polls = case.service.polls.iter().rev();
    let last_verdict = polls.find(|poll| (poll.up | poll.down).meets(region.servers()));
    let was_down = last_verdict.is_some_and(|poll| poll.down.meets(region.servers()));
    if !was_down || case.poll.down.meets(region.servers()) {
        return Ok(0);
    }
    unless(case.file.has("steps"), "the steps wait for a verdict")?;
    Ok(WINDOW_CHECKS * case.file.interval)
}

fn judge_practice(case: &Case<'_>, court: &mut Court) {
    let mut switches = case.service.switches.values();
    let Some(away) = switches
        .next_back()
        .filter(|switch| switch.cause == "practice")
    else {
        return;
    };
    if switches.any(|switch| switch.cause == "practice") {
        return;
    }
    let home = Region::named(away.from());
    let began = time_of(away.authorised_at);
    let limit = || {
        let time = case.time_to_decide()?;
        unless(
            case.was_commanded(began) || case.had_edit(began) || case.is_reborn(),
            "people interfere",
        )?;
        unless(
            !case
                .deployment
                .were_sound(case.file.of(home), began..case.now)
                || !is_ready(case, home),
            "the first region is not ready",
        )?;
        Ok(time + PRACTICE + case.max_publication())
    };
    let (check, subject) = ("15/practice-returns", (away.status, case.poll.term));
    let what = || format!("the practice has not returned to {home}");
    // After a failover, a practice may lead to the first region. Traffic that is there needs no finding.
    if away.to == case.file.servers.first().0.name() {
        court.owe(check, subject, limit(), what);
    } else {
        case.owe_or_show(court, check, subject, limit(), &["moved"], what);
    }
}
