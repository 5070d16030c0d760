//! Invariants 3 and 4: an automatic switch needs a quorum of sites that have really seen its reason, a moment ago.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate::proto::v1 as pb;

use super::case::{Case, Decision};
use super::court::Court;
use crate::simulation::script::file::DATABASE_INTERVAL;
use crate::simulation::script::{Fault, Region, Seat, Servers};

/// A site needs this long to notice that it is blind, or a report to reach the log.
const REPORT_DELAY: u64 = 3_000;

pub fn judge(case: &Case<'_>, decision: &Decision<'_>, court: &mut Court) {
    let Some(evidence) = case.service.evidence.get(&decision.switch.epoch) else {
        return;
    };
    let summary = &decision.switch.summary;
    let needed = case
        .file
        .quorum(evidence.electorate.values().collect::<BTreeSet<_>>().len());
    let is_known = case.has_same_file(decision.at.saturating_sub(1_000));

    let (left, entered) = match decision.cause {
        "failover" | "degraded" | "short" => (
            Region::named(decision.switch.from()).servers(),
            Region::named(&decision.switch.to).servers(),
        ),
        "failback" => (Servers::NONE, Region::named(&decision.switch.to).servers()),
        // A region may leave for servers that had left before it.
        "leave" => (
            (decision.before.servers - decision.after.servers)
                .regions()
                .map(Region::servers)
                .collect(),
            decision.after.servers - decision.before.servers,
        ),
        // The first decision after an adoption also leaves out what was drained before.
        "join" | "addresses" => (
            decision.before.servers - decision.after.servers - case.poll.drained_servers,
            decision.after.servers - decision.before.servers,
        ),
        _ => return,
    };
    let may_be_drained = case
        .service
        .polls_since(decision.at)
        .iter()
        .any(|poll| poll.drained.meets(left))
        || case.was_commanded(decision.at.saturating_sub(5_000));
    let may_be_slow = case.file.has_tolerance && case.file.has("max_latency");
    let has_other_reason = decision.cause == "leave" && may_be_drained
        || ["leave", "degraded", "addresses"].contains(&decision.cause) && may_be_slow;

    for (servers, has_passed) in [
        (
            if has_other_reason {
                Servers::NONE
            } else {
                left
            },
            false,
        ),
        (entered, true),
    ] {
        if !servers.is_empty() {
            let sites = witnesses(case, evidence, decision.at, servers, has_passed);
            let what = if has_passed { "pass" } else { "fail" };
            court.judge("3/witnesses", is_known.map(|()| sites >= needed), || {
                format!("{sites} sites saw {servers} {what}, {needed} needed: {summary}")
            });
        }
    }

    let regions = evidence
        .regions
        .iter()
        .filter(|region| decision.cause == "failover" && region.region == decision.switch.from());
    for vote in regions
        .flat_map(|region| &region.votes)
        .filter(|vote| vote.opinion() == pb::Opinion::Down)
    {
        let is_of_term = vote.runs.iter().any(|run| run.term == decision.switch.term);
        court.require("3/same-term", is_of_term, || {
            format!("node {} has voted in an earlier term: {summary}", vote.node)
        });

        let seat = case.world.nodes[&vote.node].seat;
        let silence = decision.at.saturating_sub(memory(case, decision.at))..decision.at;
        let lasted = |fault| {
            let faults = &case.world.faults;
            faults.lasted(silence.clone(), |own| *own == fault)
        };
        let is_silent = lasted(Fault::PowerOff(seat))
            || lasted(Fault::Blind(seat)) && !is_blind_unawares(case, seat, &silence);
        court.judge("4/silence", is_known.map(|()| !is_silent), || {
            format!(
                "node {} is off or blind, and counts as down: {summary}",
                vote.node
            )
        });
    }
}

pub(super) fn is_blind_unawares(case: &Case<'_>, seat: Seat, span: &Range<u64>) -> bool {
    let mut spells = unnoticed_blindness(case, seat).into_iter();
    spells.any(|blind| blind.start <= span.end && span.start <= blind.end)
}

/// A site whose controls have failed first cannot notice that it reaches nothing else either. Invariant 4 lets it count.
pub(super) fn unnoticed_blindness(case: &Case<'_>, seat: Seat) -> Vec<Range<u64>> {
    let faults = &case.world.faults;
    let follows_controls = |blind: &&Range<u64>| {
        let mut earlier = faults.times(|fault| *fault == Fault::NoControls(seat));
        earlier.any(|it| (it.start..it.end.saturating_add(REPORT_DELAY)).contains(&blind.start))
    };
    let spells = faults.times(|fault| *fault == Fault::Blind(seat));
    spells.filter(follows_controls).cloned().collect()
}

/// For how long a probe's result may count.
pub(super) fn memory(case: &Case<'_>, at: u64) -> u64 {
    let was_slow = case
        .world
        .faults
        .any_since(at.saturating_sub(10_000), |fault| {
            fault.slows_log() || matches!(fault, Fault::Pause(_))
        });
    // The probe of a database has its own interval, and a timeout below that.
    let of_database = case.file.has("database_probe") && !case.file.has("opinion_ttl");
    let ttl = if of_database {
        4 * DATABASE_INTERVAL
    } else {
        case.file.opinion_ttl()
    };
    ttl + REPORT_DELAY + if was_slow { 10_000 } else { 0 }
}

/// How many sites got such an answer from one of the servers, by their access logs.
fn witnesses(
    case: &Case<'_>,
    evidence: &pb::Evidence,
    at: u64,
    servers: Servers,
    has_passed: bool,
) -> usize {
    // An opinion stays until so many checks in a row contradict it.
    let checks = match (has_passed, case.file.has_tolerance) {
        (true, _) => case.file.fall,
        (false, true) => 20,
        (false, false) => case.file.rise,
    };
    let interval = if !has_passed && case.file.has("database_probe") {
        DATABASE_INTERVAL
    } else {
        case.file.interval
    };
    let span = at.saturating_sub(memory(case, at) + checks * interval)..at + 101;
    let has_seen = |node: &u64| {
        let seat = case.world.nodes[node].seat;
        let logs = servers
            .each()
            .filter_map(|server| case.deployment.access_log.get(&(seat, server)));
        logs.flatten()
            .any(|(time, result)| span.contains(time) && *result == has_passed)
            || !has_passed && is_blind_unawares(case, seat, &span)
    };
    evidence
        .electorate
        .iter()
        .filter(|(node, _)| has_seen(node))
        .map(|(_, site)| site)
        .collect::<BTreeSet<_>>()
        .len()
}
