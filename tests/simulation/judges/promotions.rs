//! From cluster version 1 on: a switch looks before it fences, is held only with a reason and an alarm, and ends with a commit.

use quorate::proto::v1::{Phase, StepProgress};

use super::case::Case;
use super::court::{Court, Excuse, unless};
use crate::simulation::script::file::DATABASE_INTERVAL;
use crate::simulation::script::{Command, Fault, Region};
use crate::simulation::world::actions::{Run, name_of};

/// A problem must last 10 s before its notice begins, and the leader looks every 2 s.
const NOTICE_DELAY: u64 = 12_000;

pub fn look(case: &Case<'_>, court: &mut Court) {
    if !case.file.has_database() {
        return;
    }
    for run in case
        .runs
        .iter()
        .filter(|run| run.app == case.app && run.is_planned && run.action.name() == "fence")
    {
        court.judge("21/checked-first", could_succeed(case, run), || {
            format!(
                "epoch {} fences the primary, although it had to fail",
                run.epoch
            )
        });
    }
    judge_hold(case, court);
    judge_commit(case, court);
    judge_dead_databases(case, court);
}

/// Whether nothing that a check can find has stood against a switch ever since it was prepared.
fn could_succeed(case: &Case<'_>, fence: &Run) -> Result<bool, Excuse> {
    let mut runs = case.world.actions.runs.iter();
    let prepared = runs
        .find(|run| run.app == case.app && run.epoch == fence.epoch)
        .unwrap_or(fence);
    unless(
        case.seen
            .version_since
            .is_none_or(|since| since > prepared.sent_at),
        "the cluster has version 0",
    )?;
    let before = case.service.switches.get(&(fence.epoch - 1));
    unless(
        before.is_none_or(|before| before.without_effect),
        "the primary may be fenced already",
    )?;
    unless(
        case.calls_since(prepared.sent_at)
            .any(|call| call.command == Command::SkipChecks(case.app)),
        "a person has skipped the checks",
    )?;

    let new = Some((case.app, fence.to));
    let dooms = |fault: &Fault| match *fault {
        Fault::ActionFails(scope, action) => {
            scope.covers(case.app) && ["fence", "catch-up", "promote"].contains(&action.name())
        }
        Fault::WatchdogCut(app, region) => new == Some((app, region)),
        Fault::WatchdogDisk(app, region) => new == Some((app, region)) && case.file.has("fence"),
        _ => fault.kills_watchdog() == new || fault.kills_database() == new,
    };
    Ok(case.writer(fence.to).installed_at.is_some()
        && !case
            .world
            .faults
            .lasted(prepared.sent_at..fence.sent_at, dooms))
}

fn judge_hold(case: &Case<'_>, court: &mut Court) {
    let progress = case.service.verdict.step_progress.as_ref();
    let Some(why) = progress
        .filter(|progress| progress.held_by() == "step")
        .map(StepProgress::next)
    else {
        return;
    };
    // A step that is tried again may fail again between two reads.
    let retries = case
        .calls_since(0)
        .filter(|call| call.command == Command::Retry(case.app) && call.answer.is_some());
    let subject = (
        case.service.switches.len(),
        case.poll.term,
        why,
        retries.count(),
    );
    if !case.world.inbox.has_alarm(case.app) {
        let limit = case.time_to_log().map(|time| time + NOTICE_DELAY);
        court.owe("12/held-with-alarm", subject, limit, || {
            format!("no alarm says: {why}")
        });
    }

    // The other judges excuse each hold. Those of watchdogs must end by themselves.
    if [
        "nothing is fenced yet",
        "the promotion waits",
        "traffic has moved",
    ]
    .iter()
    .any(|words| why.starts_with(words))
    {
        let limit = || {
            unless(case.may_be_paused(), "the fence is paused")?;
            unless(!case.had_sound_watchdogs(0), "a watchdog is in trouble")?;
            unless(
                !case.is_fenced() && !case.has_fit_primary(),
                "the server is no healthy primary",
            )?;
            Ok(case.time_to_log()? + case.longest_lease() * 11 / 10 + 6_000)
        };
        court.owe("12/needless-hold", subject, limit(), || {
            format!("all is healthy, but {why}")
        });
    }
}

fn judge_commit(case: &Case<'_>, court: &mut Court) {
    if !case.file.has("fence") || case.service.verdict.phase() != Phase::Serving {
        return;
    }
    let is_in_effect = |run: &&Run| {
        run.app == case.app
            && run.action.name() == "promote"
            && run.epoch <= case.poll.epoch
            && run.sent_at > case.service.born_at
    };
    let Some(promotion) = case.world.actions.runs.iter().rfind(is_in_effect) else {
        return;
    };
    let is_forgotten = case
        .calls_since(0)
        .any(|call| call.command == Command::Forget(case.app, promotion.to));
    let is_provable = unless(
        promotion.watched_at < case.service.born_at || is_forgotten,
        "the cluster knew no watchdog there",
    );
    let has_committed = case.databases().last_commit(&name_of(promotion.to)) >= promotion.epoch;
    court.judge("17/committed", is_provable.map(|()| has_committed), || {
        format!(
            "epoch {} is over, and {} has taken no write",
            promotion.epoch, promotion.to
        )
    });
}

/// With `database_probe`, the region of a dead database is down.
fn judge_dead_databases(case: &Case<'_>, court: &mut Court) {
    let kills =
        |region: Region| move |fault: &Fault| fault.kills_database() == Some((case.app, region));
    let is_overlooked = |region: &Region| {
        case.file.has("database_probe")
            && case.world.faults.any(kills(*region))
            && !case.poll.down.meets(region.servers())
    };
    for region in case.file.servers.regions().filter(is_overlooked) {
        let limit = || {
            let is_new = case.is_reborn()
                || case.service.files.len() > 1
                || case.seen.commands_since(0).any(Command::changes_members);
            unless(is_new, "the probe may never have passed")?;
            unless(
                case.world.faults.any(Fault::cuts_links),
                "the leader may hear too few sites",
            )?;
            Ok(case.time_to_judge()? + (case.file.fall + 1) * DATABASE_INTERVAL)
        };
        court.owe(
            "12/dead-database",
            (region.0, case.poll.term),
            limit(),
            || format!("the database of {region} is dead, and the region is not down"),
        );
    }
}
