//! Drained servers (invariant 15), and the spread that is the exception from invariants 3, 15 and 24.

use super::case::{Case, Decision};
use super::court::{Court, unless};
use crate::simulation::script::{Command, Region, Servers};

/// Whether the region has enough servers without the drained ones, and has had them for a while.
fn can_spare(case: &Case<'_>, region: Region, among: Servers) -> bool {
    let settings = &case.file.settings;
    let least = settings
        .value("min_up")
        .or(settings.value("need"))
        .unwrap_or(1);
    let others = among & case.file.of(region) & case.sound();
    let memory = if case.file.has_tolerance {
        25 * case.file.interval
    } else {
        0
    };
    others.len() >= least
        && case
            .deployment
            .were_sound(others, case.last(memory + case.file.recovery() + 5_000))
}

pub fn look(case: &Case<'_>, court: &mut Court) {
    if case.file.is_observed() {
        return;
    }
    for route in case.routes() {
        for server in (route.traffic.servers & case.poll.drained_servers).each() {
            let is_needed = !can_spare(case, server.first().0, route.traffic.servers);
            let limit = unless(is_needed, "its region needs it").and(case.time_to_improve(route));
            case.owe_or_show(
                court,
                "15/server-drain",
                (route.name(), server.0, case.service.switches.len()),
                limit.map(|time| time + case.file.recovery()),
                &["drain-unfinished"],
                || format!("{} holds {server}, which is drained", route.name()),
            );
        }
    }
}

pub fn judge(case: &Case<'_>, decision: &Decision<'_>, court: &mut Court) {
    let summary = &decision.switch.summary;
    let since = case.service.polls_since(decision.at)[0].asked;
    let entered = decision.after.servers - decision.before.servers;
    if decision.is_automatic() || decision.cause == "manual" {
        for server in (entered & case.poll.drained_servers).each() {
            let region = server.first().0;
            let has_other = case.others(region).any(|other| {
                case.is_clean(other)
                    && !case.is_drained(other)
                    && case.deployment.were_sound(
                        case.file.of(other),
                        case.last(case.longest_steady() + 10_000),
                    )
            });
            let could_go_elsewhere = has_other
                && decision.cause != "manual"
                && !case.file.has_gate()
                && !case.file.has("table")
                && !case.file.has("steps");
            // A drain can end and begin again between two reads.
            let mut commands = case.seen.commands_since(since);
            let is_clear = unless(
                !case.was_always(decision.at, |poll| poll.drained_servers.contains(server))
                    || commands.any(|command| matches!(command, Command::UndrainServer(..))),
                "the drains change",
            )
            .and(unless(
                case.was_shaken(since.saturating_sub(10_000)),
                "verdicts may be undecided",
            ))
            .and(case.has_same_file(since.saturating_sub(10_000)));
            court.judge(
                "15/to-a-drained-server",
                is_clear.map(|()| {
                    !could_go_elsewhere && !can_spare(case, region, decision.after.servers)
                }),
                || format!("{server} is no last resort: {summary}"),
            );
        }
    }

    if decision.cause == "spread" {
        let has_swung = case.service.switches.range(..decision.switch.epoch).count() > 2;
        let only_adds = (decision.before.servers - decision.after.servers)
            .regions()
            .all(|region| decision.after.servers.meets(region.servers()));
        let may_be_together = case.file.has("active")
            || entered
                .regions()
                .all(|region| decision.before.servers.meets(region.servers()));
        let is_allowed = case.file.has("overload")
            && !case.file.has("steps")
            && has_swung
            && only_adds
            && may_be_together;
        court.judge(
            "15/spread",
            case.has_same_file(since).map(|()| is_allowed),
            || format!("nothing allows it: {summary}"),
        );
    }
}
