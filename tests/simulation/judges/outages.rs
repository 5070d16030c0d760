//! Invariants 9, 12 and 24: no record keeps a dead region or a dead server while live ones are allowed.

use super::case::{Case, HANDOVER, Route};
use super::court::{Court, Excuse, unless};
use crate::simulation::script::{Fault, Region, Servers};

pub fn look(case: &Case<'_>, court: &mut Court) {
    for route in case.routes() {
        let dead = route.traffic.servers & case.health.dead & case.file.servers;
        for region in dead.regions() {
            let dead = dead & region.servers();
            let Some(refuge) = refuge(case, region) else {
                continue;
            };
            let check = match case.is_dead(region) {
                true if case.service.switches.len() <= 2 && case.deployment.history.len() == 2 => {
                    "9/first-outage"
                }
                true => "12/dead-region",
                false => "24/dead-server",
            };
            // Each change of health may need a verdict of its own, and each decision its steps.
            let subject = (
                route.name(),
                dead.0,
                case.deployment.changed_at(),
                case.file
                    .has("steps")
                    .then_some(case.service.switches.len()),
            );
            court.owe(check, subject, limit(case, route, region, refuge), || {
                format!(
                    "{} holds {dead}, which is dead, and {refuge} lives",
                    route.name()
                )
            });
        }
    }
}

/// The live servers that may take the traffic of the dead ones in this region.
pub fn refuge(case: &Case<'_>, region: Region) -> Option<Servers> {
    let own = case.file.of(region);
    // From version 1 on, the region's own live servers always may.
    if case.had_version(case.now).is_ok() && case.file.has_addresses() && own.meets(case.sound()) {
        return Some(own & case.sound());
    }
    let not_dead = (own - case.health.dead).len();
    let enough = |key| {
        case.file
            .settings
            .value::<u64>(key)
            .filter(|least| not_dead >= *least)
    };
    if enough("need").is_some() {
        return None;
    }
    if let Some(least) = enough("min_up") {
        return Some(own & case.sound()).filter(|sound| sound.len() >= least);
    }

    let whole: Servers = case
        .others(region)
        .filter(|other| case.is_sound(*other))
        .map(|other| case.file.of(other))
        .collect();
    let is_clear = |region: &Region| {
        case.file.has_addresses()
            && (case.sound() | case.health.dead & case.proven).contains(case.file.of(*region))
    };
    let refuge = if whole.is_empty() && not_dead == 0 {
        case.others(region)
            .filter(is_clear)
            .map(|other| case.file.of(other) & case.sound())
            .collect()
    } else {
        whole
    };
    (!refuge.is_empty()).then_some(refuge)
}

fn limit(
    case: &Case<'_>,
    route: Route<'_>,
    region: Region,
    refuge: Servers,
) -> Result<u64, Excuse> {
    let file = case.file;
    let mut limit = file.detection().max(file.recovery())
        + case.time_to_decide()?
        + case.time_to_write(route, case.is_dead(region))?;
    unless(case.is_in_window(), "a maintenance window")?;
    unless(
        !case.proven.contains(file.of(region)),
        "a probe has never passed",
    )?;
    unless(case.poll.primary.is_none(), "the records are not adopted")?;
    limit += time_for_edit(case, route)? + case.time_for_late_write(route);

    // A leader that hears too few sites hands over.
    if case
        .world
        .faults
        .any(|fault| matches!(fault, Fault::Cut(..) | Fault::OneWay(..)))
    {
        limit += HANDOVER;
    }
    if refuge.meets(region.servers()) {
        return Ok(limit);
    }

    let held = route.traffic.servers;
    let has_live_partner = file.has("active") && held.meets(refuge);
    let is_full = file.min_active() > 1 && held.regions().count() <= file.min_active();
    let needs_join =
        is_full || file.has("active") && !has_live_partner && case.poll.primary != Some(region);
    let can_enter = |other: Region| {
        case.has_open_gates(other)
            && (!needs_join
                || !held.meets(other.servers()) && case.is_clean(other) && !case.is_drained(other))
    };
    if is_full || !has_live_partner {
        unless(
            !refuge.regions().any(can_enter),
            if needs_join {
                "no region can join the active ones"
            } else {
                "a gate"
            },
        )?;
    }

    let steady = case.longest_steady();
    if !case
        .deployment
        .were_sound(refuge, case.last(steady + file.recovery()))
        || case.service.file_since() > case.ago(steady)
            && (case.service.files.len() > 1 || case.is_reborn())
        || needs_join
        || case.was_shaken(case.ago(steady).max(1))
    {
        limit += steady;
    }
    if file.has_tolerance
        && !case
            .deployment
            .were_sound(refuge, case.last(100 * file.interval))
    {
        limit += 20 * file.interval;
    }
    Ok(limit)
}

/// A record that somebody sets to a dead region is written again, but only once.
fn time_for_edit(case: &Case<'_>, route: Route<'_>) -> Result<u64, Excuse> {
    let Some((_, record)) = route.record.filter(|_| route.is_edited()) else {
        return Ok(0);
    };
    let servers = route.traffic.servers;
    let is_one_dead_region = servers
        .regions()
        .all(|region| case.is_dead(region) && servers == case.file.of(region));
    unless(
        !is_one_dead_region
            || route.traffic.has_foreign_value && case.poll.primary != Some(servers.first().0),
        "somebody wrote values of no region",
    )?;
    unless(
        record.edits().count() > 1
            || case.records().any(|(_, other)| {
                other
                    .edits()
                    .any(|edit| edit.at != record.versions[record.versions.len() - 1].at)
            }),
        "somebody keeps writing the records",
    )?;
    unless(
        case.poll
            .primary
            .is_some_and(|primary| !case.is_sound(primary) && !servers.meets(primary.servers())),
        "the primary is in trouble too",
    )?;
    Ok(case.time_to_read(route))
}
