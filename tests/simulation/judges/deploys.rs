//! A deploy holds its services until its own end, and no longer than the manual says. So it excuses silence only for a bounded time.

use std::ops::Range;

use super::case::Case;
use super::court::{Court, Excuse};
use crate::simulation::clients::seen::Call;
use crate::simulation::script::Command;

/// The time that an application gets to start after the script.
const START_TIME: u64 = 30_000;
/// The longest downtime that is planned work.
const LONGEST_DOWNTIME: u64 = 300_000;

pub fn look(case: &Case<'_>, court: &mut Court) {
    for (call, time) in deploys(case) {
        let is_in_force = call.accepted().is_some()
            && call.acts_until() < case.poll.asked
            && case.poll.answered < call.sent_at + time
            && case.service.born_at < call.sent_at;
        if is_in_force && !may_be_ended(case, call) {
            court.require("deploys/holds", case.poll.is_deploying, || {
                "a job is at work, and its freeze has ended".to_owned()
            });
        }
    }

    if case.poll.is_deploying {
        let subject = (case.seen.calls.len(), case.poll.term);
        let longest = deploys(case).map(|(call, time)| {
            if is_finished(case, call) {
                START_TIME + case.file.recovery() + case.file.interval
            } else {
                time
            }
        });
        let longest = longest.max().unwrap_or(0);
        let limit = case.time_to_log().map(|time| time + longest);
        court.owe("deploys/ends", subject, limit, || {
            "the freeze of a deploy goes on".to_owned()
        });
    }
}

/// How much longer an alarm may take now.
pub(super) fn time_in_silence(case: &Case<'_>) -> Result<u64, Excuse> {
    if !case.poll.is_deploying {
        return Ok(0);
    }
    let mut regions = case.file.servers.regions();
    if regions.all(|region| case.is_dead(region)) {
        return Ok(case.time_to_see(case.file.servers)? + case.file.interval);
    }
    Ok(LONGEST_DOWNTIME)
}

/// When a deploy may have held the service.
pub(super) fn times(case: &Case<'_>) -> Vec<Range<u64>> {
    let time_of = |(call, _): (&Call, u64)| {
        let mut polls = case.service.polls.iter();
        let after = polls.find(|poll| poll.asked > call.acts_until() && !poll.is_deploying);
        call.sent_at..after.map_or(case.now, |poll| poll.answered)
    };
    deploys(case).map(time_of).collect()
}

/// Each with the time that it has asked for.
fn deploys<'a>(case: &Case<'a>) -> impl Iterator<Item = (&'a Call, u64)> {
    case.calls_since(0).filter_map(|call| match call.command {
        Command::Deploy(_, _, time) | Command::Hold(_, time) => Some((call, time.0)),
        _ => None,
    })
}

/// Whether its own job or an operator may have ended it. A job that repeats its call does not begin again.
fn may_be_ended(case: &Case<'_>, deploy: &Call) -> bool {
    let Command::Deploy(_, job, _) = deploy.command else {
        return true;
    };
    case.calls_since(0).any(|other| match other.command {
        Command::Deploy(_, own, _) => own == job && !std::ptr::eq(other, deploy),
        Command::Finish(_, own) => own == job,
        Command::Unfreeze(_) | Command::Remove(_) => other.may_act_since(deploy.sent_at),
        _ => false,
    })
}

fn is_finished(case: &Case<'_>, deploy: &Call) -> bool {
    let Command::Deploy(_, job, _) = deploy.command else {
        return false;
    };
    // A restore brings back the deploys of its backup.
    case.world.restored_at.is_none()
        && case.calls_since(0).any(|other| {
            matches!(other.command, Command::Finish(_, own) if own == job)
                && other.accepted().is_some()
                && other.sent_at > deploy.acts_until()
        })
}
