//! Truthful (invariant 17): what the status says of users agrees with what the world's clients get.

use std::hash::Hash;

use quorate::proto::v1 as pb;

use super::agreement::{active_on, time_to_tell};
use super::case::Case;
use super::court::{Court, Excuse, unless};
use super::deploys::time_in_silence;
use super::ignorance::owe_truth;
use super::users::tolerance_window;
use super::writes::holds_late_write;
use crate::simulation::clients::seen::{News, Readiness};
use crate::simulation::script::{Region, Servers};
use crate::simulation::world::records::{StoredRecord, Version};

pub(super) const CHECK: &str = "17/truthful";

/// The conditions in which users get a server that fails.
const FAILING: [&str; 3] = ["down", "dead-server", "degraded"];

/// Notices of several services wait for each other.
const GATHERING: u64 = 15_000;

pub fn look(case: &Case<'_>, court: &mut Court) {
    for judge in [
        judge_harm,
        judge_move,
        judge_page,
        judge_overload,
        judge_protection,
        judge_lost_standby,
        judge_simulation,
    ] {
        judge(case, court);
    }
}

fn findings<'a>(case: &Case<'a>) -> impl Iterator<Item = &'a pb::StatusFinding> {
    case.service.verdict.findings.iter()
}

/// Whether a nameserver answers what no decision of this life has put there, or adopted.
fn is_of_others(case: &Case<'_>, record: &StoredRecord) -> bool {
    let is_unknown = |version: &Version| {
        let is_own = version.fence.is_some() && version.at >= case.service.born_at;
        let was_adopted =
            version.at < case.service.born_at && Some(version.traffic) == case.decided();
        !is_own && !was_adopted
    };
    let mut answers = [0, 1]
        .into_iter()
        .filter_map(|server| record.answer(server));
    case.poll.primary.is_none() || holds_late_write(record) || answers.any(is_unknown)
}

fn sees_dns(case: &Case<'_>) -> Result<(), Excuse> {
    let is_hidden = case.world.faults.any(|fault| case.hides_dns(fault));
    unless(is_hidden, "Quorate cannot know what DNS answers")
}

/// How long the leader may need to read what others have put into the records.
fn time_to_read_others(case: &Case<'_>) -> Result<u64, Excuse> {
    let mut time = 0;
    for route in case.routes() {
        if route
            .record
            .is_some_and(|(_, record)| is_of_others(case, record))
        {
            sees_dns(case)?;
            // A write that a fence refuses logs why, but not the values.
            let is_fenced_off = |finding: &pb::StatusFinding| {
                finding.kind == "stuck" && !finding.text.contains("not the values of one region")
            };
            unless(
                findings(case).any(is_fenced_off),
                "somebody else wrote a record",
            )?;
            time = time.max(case.time_to_write(route, false)? + case.time_to_read(route));
        }
    }
    Ok(time)
}

/// A deadline about the records begins again with each edit too.
fn era_of_records(case: &Case<'_>) -> impl Hash {
    let edits = case.records().map(|(_, record)| record.edits().count());
    (case.era(), edits.sum::<usize>())
}

/// How long the leader may need to learn that users get these servers.
fn time_to_find(case: &Case<'_>, servers: Servers) -> Result<u64, Excuse> {
    let is_decided = case.decided().is_some_and(|it| it.servers.meets(servers));
    if is_decided && case.service.verdict.drift.is_none() {
        return Ok(0);
    }
    // A nameserver may fall back to an earlier write after it has answered the decision.
    let mut time = time_to_read_others(case)?;
    if case.service.verdict.phase() == pb::Phase::Serving {
        for route in case.routes() {
            time = time.max(case.time_to_write(route, false)? + case.time_to_read(route));
        }
    }
    Ok(time)
}

fn judge_harm(case: &Case<'_>, court: &mut Court) {
    let failing = case.failing();
    if !failing.is_empty() && findings(case).all(|finding| finding.harm.is_none()) {
        let limit = || Ok(time_to_find(case, failing)? + case.time_to_see(failing)?);
        owe_truth(case, court, ("harm", era_of_records(case)), limit(), || {
            format!("users get {failing}, which fails, and the status does not say so")
        });
    }

    // After a drain, the status counts what resolvers have cached too.
    let is_about_answers = |finding: &&pb::StatusFinding| {
        FAILING.contains(&finding.condition.as_str()) && finding.kind != "stopped-early"
    };
    let decided = case.decided().unwrap_or_default().servers;
    let reachable = case.answered() | decided;
    if let Some(finding) = findings(case).find(is_about_answers)
        && !case
            .health
            .troubled
            .meets(reachable.regions().map(Region::servers).collect())
    {
        owe_truth(
            case,
            court,
            ("no harm", era_of_records(case)),
            time_to_calm(case),
            || format!("users get {reachable}, which works, but: {}", finding.text),
        );
    }
}

fn time_to_calm(case: &Case<'_>) -> Result<u64, Excuse> {
    unless(case.file.has("typo"), "a probe has a mistake")?;
    let time = case.time_to_see(Servers::NONE)? + tolerance_window(case.file);
    // Where nothing fails, it does not matter what DNS answers. Only an earlier file may have had a dead address.
    if !case.health.troubled.meets(case.file.servers)
        && case
            .possible_files()
            .all(|file| file.servers == case.file.servers)
    {
        return Ok(time);
    }
    time_to_read_others(case)?;
    sees_dns(case)?;
    let mut writing = 0;
    for route in case.routes() {
        writing = writing.max(case.time_to_write(route, false)? + case.time_to_read(route));
    }
    Ok(time + writing)
}

fn judge_move(case: &Case<'_>, court: &mut Court) {
    let says_moved = findings(case).any(|finding| finding.text.starts_with("traffic has moved"));
    let decided = case.decided().unwrap_or_default().servers;
    if says_moved && case.file.asks_nameservers() && !decided.meets(case.answered()) {
        let limit = time_to_read_others(case).and_then(|time| Ok(time + case.time_to_log()?));
        court.owe(CHECK, ("moved", era_of_records(case)), limit, || {
            format!(
                "the status says that traffic has moved, and all users get {}",
                case.answered()
            )
        });
    }
}

/// The page calls no region active that a switch has only decided on.
fn judge_page(case: &Case<'_>, court: &mut Court) {
    let looks = case.seen.news.iter().filter_map(|news| match news {
        News::Outputs(looks) => looks.last(),
        _ => None,
    });
    let active = looks.flat_map(|look| active_on(&look.page));
    for (_, name) in active.filter(|(service, _)| *service == case.app.name()) {
        let servers = Region::named(name).servers();
        let mut versions = case.records().flat_map(|(_, record)| &record.versions);
        let was_answered = versions.any(|version| {
            version.traffic.servers.meets(servers) && version.published.iter().any(Option::is_some)
        });
        let can_know = unless(
            !case.file.asks_nameservers() || case.file.providers.is_empty(),
            "Quorate cannot know what DNS answers",
        );
        court.judge("17/page", can_know.map(|()| was_answered), || {
            format!("the page calls {name} active, and no nameserver has answered it")
        });
    }
}

/// If no server has died of its load, and at most one server or region has stopped twice, people have restarted them in turn.
fn judge_overload(case: &Case<'_>, court: &mut Court) {
    if !case.poll.is_overloaded {
        return;
    }
    let history = &case.deployment.history;
    let has_failed_twice = |server: &Servers| {
        let fails = |place: usize| history[place].1.troubled.meets(*server);
        let is_grey = history
            .iter()
            .any(|(_, health)| (health.troubled - health.dead).meets(*server));
        is_grey
            || (1..history.len())
                .filter(|place| fails(*place) && !fails(place - 1))
                .count()
                > 1
    };
    let repeating: Servers = case
        .deployment
        .file
        .servers
        .each()
        .filter(has_failed_twice)
        .collect();
    let has_load = history
        .iter()
        .any(|(_, health)| !health.overloaded.is_empty());
    // A region can die twice of different servers.
    let has_died_twice = |region: &Region| {
        let switches = case.service.switches.values();
        let failovers = switches.filter(|it| it.cause == "failover" && it.from() == region.name());
        !repeating.meets(region.servers()) && failovers.count() > 1
    };
    let regions = case.file.servers.regions().filter(has_died_twice).count();
    let is_true =
        has_load || repeating.each().count() + regions > 1 || case.service.files.len() > 1;
    court.require(CHECK, is_true, || {
        format!(
            "servers were restarted in turn, but: {}",
            case.service.verdict.overload()
        )
    });
}

fn judge_protection(case: &Case<'_>, court: &mut Court) {
    let has_no_way = case.file.providers.is_empty() && case.world.cluster.has("public_port");
    if has_no_way && case.poll.readiness != Readiness::NotProtected {
        let limit = case.time_to_log();
        court.owe(CHECK, ("protected", case.era()), limit, || {
            "no health check can ask a node, and the service is called protected".to_owned()
        });
    }
}

/// A region has died that nobody has drained. It is no planned work that some of its servers are drained.
fn judge_lost_standby(case: &Case<'_>, court: &mut Court) {
    let least = case.file.settings.value("min_up");
    let least = least.or(case.file.settings.value("need")).unwrap_or(1);
    for region in case.file.servers.regions() {
        let in_service = case.file.of(region) - case.poll.drained_servers;
        let has_died = in_service.len() >= least
            && (case.health.dead & case.proven).contains(in_service)
            && !case.is_drained(region)
            && !case.answered().meets(region.servers());
        if has_died && !case.is_paged() {
            let limit = || {
                let time = case.time_to_see(in_service)? + time_to_tell(case)? + GATHERING;
                Ok(time + time_in_silence(case)?)
            };
            let subject = ("standby", region.0, case.era(), case.poll.is_deploying);
            court.owe(CHECK, subject, limit(), || {
                format!("{in_service} is dead and not drained, and the pager is silent")
            });
        }
    }
}

/// In observe mode, the history shows what users would have got.
fn judge_simulation(case: &Case<'_>, court: &mut Court) {
    let dead = case.failing() & case.health.dead;
    let neighbours: Servers = dead.regions().map(Region::servers).collect();
    let has_refuge = (neighbours & case.answered()).meets(case.sound());
    if !case.file.is_observed() || !has_refuge || case.poll.is_frozen || case.is_in_window() {
        return;
    }
    let history = case.deployment.history.iter();
    let died = history
        .rev()
        .take_while(|(_, health)| health.dead.meets(dead))
        .last()
        .map_or(0, |(at, _)| *at);
    // One outage of a region gets one simulated switch, whichever of its servers are dead. A time without a verdict does not end it.
    let polls = case.service.polls.iter();
    let last_up = polls.rev().find(|poll| poll.up.meets(dead));
    let since = died.min(last_up.map_or(0, |poll| poll.asked));
    let is_simulated = |switch: &pb::Switch| switch.status() == pb::SwitchStatus::Simulated;
    if !case.service.switches_since(since).any(is_simulated) {
        let limit = || {
            unless(
                case.poll.primary.is_none() || case.was_edited(0),
                "somebody else wrote a record",
            )?;
            unless(
                case.poll.drained_servers.meets(dead),
                "people have drained it",
            )?;
            case.time_to_see(dead)
        };
        court.owe(CHECK, ("simulated", case.era()), limit(), || {
            format!("users get {dead}, which is dead, and no switch is simulated")
        });
    }
}
