//! Invariants 10, 16 and 17: each record follows the decision, a switch comes to its end, and its status is true.

use std::collections::BTreeSet;

use quorate::proto::v1::{Phase, SwitchStatus};

use super::case::{Case, Route};
use super::court::{Court, Excuse, unless};
use crate::model::steps::host::Host;
use crate::simulation::clock::time_of;
use crate::simulation::world::records::{StoredRecord, Version};

pub fn look(case: &Case<'_>, court: &mut Court) {
    if case.file.is_observed() {
        return;
    }
    let routes = case.routes();
    let subject = (case.poll.epoch, case.service.verdict.phase);
    for route in &routes {
        match case.decided() {
            Some(decided) if decided != route.traffic => {
                let what = || {
                    format!(
                        "{} holds {}, and not {}",
                        route.name(),
                        route.traffic.describe(case.file),
                        decided.describe(case.file)
                    )
                };
                case.owe_or_show(
                    court,
                    "16/converges",
                    (route.name(), subject),
                    time_to_deliver(case, *route),
                    &[],
                    what,
                );
            }
            Some(_) => {}
            None => {
                let limit = unless(
                    routes
                        .iter()
                        .any(|other| other.traffic != route.traffic || other.is_edited()),
                    "the records differ",
                );
                let is_known = unless(
                    !case.file.servers.contains(route.traffic.servers),
                    "the file lacks a value of the record",
                );
                let is_whole = unless(
                    route.traffic.is_divided(),
                    "only a person can choose between the shares of a lost rollout",
                );
                let servers = route.traffic.servers;
                let is_part = servers
                    .regions()
                    .any(|region| !servers.contains(case.file.of(region)));
                let has_lost_fence = route
                    .record
                    .is_some_and(|(_, record)| record.fence_edited_at.is_some());
                let knows_part = unless(
                    is_part && has_lost_fence,
                    "no fence shows who left the servers out",
                );
                // Nobody knows where an unread record leads, and taking over a new one must move no traffic.
                let written_at = route.record.and_then(|(_, record)| Some(record.held()?.at));
                let is_failing = case.had_fault(20_000, |fault| {
                    fault
                        .broken_api()
                        .is_some_and(|provider| case.file.providers.contains(&provider))
                });
                let is_readable = unless(
                    is_failing && written_at > case.world.restored_at,
                    "a record cannot be read, and the other is not from before a restore",
                );
                let limit = limit
                    .and(is_known)
                    .and(is_whole)
                    .and(knows_part)
                    .and(is_readable)
                    .and(unless(
                        may_miss_promotion(case, *route),
                        "a restore cannot tell where the writer is",
                    ))
                    .and(time_to_deliver(case, *route))
                    .map(|time| time + case.time_to_read(*route));
                case.owe_or_show(court, "16/adopted", route.name(), limit, &[], || {
                    format!(
                        "{} holds {} by Quorate, which does not adopt it",
                        route.name(),
                        route.traffic.describe(case.file)
                    )
                });
            }
        }
    }

    if matches!(
        case.service.verdict.phase(),
        Phase::Authorised | Phase::Written
    ) {
        let limit = || -> Result<u64, Excuse> {
            let times: Result<Vec<_>, _> = routes
                .iter()
                .map(|route| time_to_deliver(case, *route))
                .collect();
            let is_late = case.world.faults.any(|fault| {
                fault
                    .late_nameservers()
                    .is_some_and(|provider| case.file.providers.contains(&provider))
            });
            unless(is_late, "a nameserver is late")?;
            unless(routes.len() < case.file.providers.len(), "no record exists")?;
            let steps = if case.file.has("steps") {
                case.time_to_decide()?
            } else {
                0
            };
            // If the values stay, a higher TTL at the nameservers may be the earlier one.
            let keeps_values = case.decision(case.poll.epoch).is_none_or(|decision| {
                decision.before == decision.after
                    || ["adopt", "outside", "revise", "rollout", "restore"]
                        .contains(&decision.cause)
            });
            let mut held = case.records().filter_map(|(_, record)| record.held());
            let publication = if keeps_values && held.any(|held| held.listed_ttl < held.rrset.ttl) {
                case.max_publication()
            } else {
                0
            };
            Ok(times?.into_iter().max().ok_or("no record exists")? + steps + publication + 5_000)
        };
        let changes = case
            .records()
            .map(|(_, record)| record.versions.len())
            .sum::<usize>()
            + case.service.switches.len();
        match limit() {
            Ok(limit) => court.owe("10/finished", (subject, changes), Ok(limit), || {
                "a switch is open, and nothing hinders it".to_owned()
            }),
            Err(_) if case.has_finding(&["stuck", "drift"]) => {
                court.note_kept("10/finished", (subject, changes))
            }
            Err(hold) => court.owe("10/finished", case.era(), time_to_give_up(case), || {
                format!("a switch is open, and is not called stuck. The cause is: {hold}")
            }),
        }
    }
}

/// Whether there is a fence, and no watchdog that has armed it reaches the nodes.
fn are_watchdogs_silent(case: &Case<'_>) -> bool {
    let reports = |region| {
        let host = &case.world.actions.writers[&case.app][&region].host;
        host.as_ref().is_some_and(Host::is_armed) && case.world.hears_watchdog(case.app, region)
    };
    case.file.has("fence") && !case.file.servers.regions().any(reports)
}

/// After a restore, an unread record or the backup may show that steps have led elsewhere. So may a silent watchdog.
fn may_miss_promotion(case: &Case<'_>, route: Route<'_>) -> bool {
    let mut routes = case.routes().into_iter();
    let fence = route.record.and_then(|(_, record)| record.fence.as_ref());
    let runs = case.world.actions.runs.iter();
    let mut runs = runs.filter(|run| fence.is_none_or(|fence| run.epoch >= fence.epoch.0));
    case.world.restored_at.is_some()
        && case.file.has("steps")
        && (are_watchdogs_silent(case)
            || routes.any(|other| case.time_to_write(other, false).is_err())
            || runs
                .any(|run| run.app == case.app && !route.traffic.servers.meets(run.to.servers())))
}

/// Whatever hinders a switch, it may stay open without an alarm only for so long.
fn time_to_give_up(case: &Case<'_>) -> Result<u64, Excuse> {
    Ok(case.time_to_log()? + case.time_for_steps()? + case.max_publication())
}

fn time_to_deliver(case: &Case<'_>, route: Route<'_>) -> Result<u64, Excuse> {
    let time = case.time_to_log()? + case.time_to_write(route, false)?;
    case.has_same_file(case.seen.read_at)?;
    unless(route.is_edited(), "somebody else wrote a record")?;
    unless(
        case.world.restored_at.is_some() && case.poll.is_frozen,
        "the restore may not be confirmed",
    )?;
    let is_limited = route
        .record
        .is_some_and(|(provider, _)| case.world.call_limit(provider).is_some());
    Ok(time + case.time_for_late_write(route) + if is_limited { 10_000 } else { 0 })
}

/// Whether the record had values of somebody else at that time or later.
fn was_foreign(record: &StoredRecord, since: u64) -> bool {
    let later = record.versions.iter().filter(|version| version.at > since);
    let mut versions = record.held_at(since).into_iter().chain(later);
    versions.any(|version| version.fence.is_none())
}

/// The switches and statuses that are judged.
#[derive(Default)]
pub struct Success(BTreeSet<(u64, i32)>);

impl Success {
    pub fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        let Some(switch) = case.service.in_effect(u64::MAX) else {
            return;
        };
        let is_claim = matches!(
            switch.status(),
            SwitchStatus::Written | SwitchStatus::Observed
        );
        // A restored cluster only observes, until a person confirms it. Then it has no primary until it adopts again.
        let is_only_read = case.file.is_observed()
            || case.world.restored_at.is_some()
                && (case.poll.is_frozen || case.poll.primary.is_none())
                && ["adopt", "outside"].contains(&switch.cause.as_str());
        if is_only_read {
            self.0.insert((switch.epoch, switch.status));
        }
        // The switches are read after the verdict, which may lack the drift that came with the claim.
        let is_verdict_older = case.service.verdict.phase() == Phase::Authorised;
        if !is_claim || is_verdict_older || !self.0.insert((switch.epoch, switch.status)) {
            return;
        }
        let decided_at = time_of(switch.authorised_at);
        let decided = case.service.traffic_of(switch);
        let is_known = case.has_same_file(decided_at);

        let mut versions = case.records().flat_map(|(_, record)| &record.versions);
        let has_moved_some = versions.any(|version| {
            version
                .fence
                .as_ref()
                .is_some_and(|fence| fence.epoch.0 == switch.epoch)
        });
        for (provider, record) in case.records() {
            // A switch goes on without a record of somebody else, but never without all. The drift must then be shown.
            let is_skipped = was_foreign(record, decided_at)
                && has_moved_some
                && !case.seen.has_last_releases_rules
                && (case.service.verdict.drift.is_some()
                    || record.held().is_some_and(|held| held.at >= decided_at));
            // Whether a version with the decision was there at any time after it, if each version is there from this time on.
            let was_there = |from: &dyn Fn(&Version) -> Option<u64>| {
                let first = record
                    .versions
                    .iter()
                    .rposition(|version| from(version).is_some_and(|at| at <= decided_at))
                    .unwrap_or(0);
                is_skipped
                    || record.versions[first..]
                        .iter()
                        .any(|version| from(version).is_some() && version.traffic == decided)
            };
            court.judge(
                "17/written",
                is_known.map(|()| was_there(&|version| Some(version.at))),
                || format!("{provider} has not held: {}", switch.summary),
            );
            if switch.status() == SwitchStatus::Observed && case.file.asks_nameservers() {
                let was_answered = [0, 1]
                    .iter()
                    .all(|nameserver| was_there(&|version| version.published[*nameserver]));
                court.judge("17/observed", is_known.map(|()| was_answered), || {
                    format!(
                        "a nameserver of {provider} has not answered: {}",
                        switch.summary
                    )
                });
            }
        }
    }
}
