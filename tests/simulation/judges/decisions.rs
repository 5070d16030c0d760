//! Invariants 1, 7, 10 and 14: decisions are numbered, kept, made once, and not sent without their reason.

use quorate::proto::v1 as pb;
use tonic_types::StatusExt;

use super::case::{Case, Decision};
use super::court::{Court, unless};
use crate::simulation::clients::seen::{Answer, News};
use crate::simulation::script::Command;
use crate::simulation::script::file::WINDOW;
use crate::simulation::world::providers::SentWrite;

pub fn judge(case: &Case<'_>, decision: &Decision<'_>, court: &mut Court) {
    let switch = decision.switch;
    if let Some((_, before)) = case.service.switches.range(..switch.epoch).next_back() {
        let may_jump = decision.cause == "adopt"
            || decision.cause == "manual" && (case.was_edited(0) || case.is_reborn());
        court.require(
            "1/epochs",
            switch.epoch == before.epoch + 1 || may_jump,
            || format!("epoch {} follows {}", switch.epoch, before.epoch),
        );

        let is_repeated = decision.cause == "failover"
            && before.cause == "failover"
            && before.from == switch.from
            && before.to == switch.to;
        court.require(
            "10/one-epoch",
            !is_repeated || case.file.is_observed(),
            || format!("twice: {}", switch.summary),
        );
    }
    if decision.cause == "outside" && !case.file.is_observed() && !case.is_reborn() {
        court.require("6/not-followed", case.was_edited(0), || {
            format!("only Quorate has written the records: {}", switch.summary)
        });
    }
    if !decision.is_automatic() {
        return;
    }

    let since = case.service.polls_since(decision.at)[0].asked;
    let was_free = unless(case.was_commanded(since), "a command is under way")
        .map(|()| !case.was_always(decision.at, |poll| poll.is_frozen));
    court.judge("14/freeze", was_free, || {
        format!("during a freeze: {}", switch.summary)
    });

    if case.file.has("windows")
        && ["failover", "degraded", "failback", "join", "addresses"].contains(&decision.cause)
    {
        let is_outside = case
            .has_right_clocks()
            .and(unless(
                ["failover", "degraded"].contains(&decision.cause)
                    && case.service.polls_since(decision.at).iter().any(|poll| {
                        (poll.drained | poll.drained_servers).meets(decision.before.servers)
                    }),
                "no window holds a drain",
            ))
            .and(case.has_same_file(since))
            .map(|()| !(WINDOW.start + 1_000..WINDOW.end).contains(&decision.at));
        court.judge("12/window", is_outside, || {
            format!("in a maintenance window: {}", switch.summary)
        });
    }
}

pub fn look(case: &Case<'_>, court: &mut Court) {
    for write in case.writes() {
        if let Some(decision) = case.decision(write.epoch).filter(Decision::is_automatic) {
            judge_first_write(case, &decision, write, court);
        }
    }
    judge_last_command(case, court);

    for news in &case.seen.news {
        if let News::Answer(call) = news
            && let call = &case.seen.calls[*call]
            && matches!(call.command, Command::Switch(app, _) | Command::Abort(app) if app == case.app)
            && let Some((_, Err(status))) = &call.answer
        {
            let reason = status
                .get_details_error_info()
                .map(|details| details.reason);
            court.require(
                "12/people-first",
                reason.as_deref() != Some("SWITCH_OPEN"),
                || format!("an open switch blocks `{}`", call.command),
            );
        }
    }
}

/// Only the leader that made a decision knows that nothing was sent.
fn judge_first_write(
    case: &Case<'_>,
    decision: &Decision<'_>,
    write: &SentWrite,
    court: &mut Court,
) {
    let before = case.service.switches.get(&(write.epoch - 1));
    let was_sent =
        case.world.requests.writes.iter().any(|other| {
            other.app == case.app && other.epoch == write.epoch && other.at < write.at
        });
    if was_sent || decision.at + 2_000 > write.at {
        return;
    }
    let has_reason = || {
        unless(
            case.was_shaken(decision.at.saturating_sub(2_000))
                || case.poll.term != decision.switch.term,
            "another leader cannot know what was sent",
        )?;
        unless(
            before.is_none_or(|before| before.status() != pb::SwitchStatus::Observed),
            "an earlier switch was open",
        )?;
        unless(case.file.has("steps"), "the steps have released it")?;
        unless(
            case.had_edit(decision.at) || case.was_commanded(case.ago(2_000)),
            "people interfere",
        )?;
        let old = decision.before.servers;
        let is_back = decision.cause == "failover"
            && case.deployment.were_sound(old, case.last(3_000))
            && case.was_always(case.ago(2_000), |poll| {
                poll.up.contains(old) && !poll.drained.meets(old)
            });
        Ok(decision.before == decision.after
            || !is_back && !case.was_always(case.ago(2_000), |poll| poll.is_frozen))
    };
    court.judge("14/withdrawn", has_reason(), || {
        format!(
            "its reason is gone, and it is sent: {}",
            decision.switch.summary
        )
    });
}

/// What the last command has done stays until another one comes.
fn judge_last_command(case: &Case<'_>, court: &mut Court) {
    let Some(call) = case.calls_since(case.service.born_at).last() else {
        return;
    };
    if call.sent_at < case.service.born_at
        || call.may_act_since(case.seen.read_at)
        || case.calls_since(call.sent_at).count() > 1
    {
        return;
    }
    let is_kept = match (&call.command, call.accepted()) {
        (_, Some(Answer::Switched { epoch, .. })) => case.service.switches.contains_key(epoch),
        (Command::Freeze(_), Some(_)) => case.poll.is_frozen,
        (Command::Drain(region), Some(_)) => {
            case.is_drained(*region) || case.file.of(*region).is_empty()
        }
        (Command::Undrain(region), Some(_)) => !case.is_drained(*region),
        (Command::Apply(_, change), Some(Answer::Applied(preview)))
            if preview.result() == pb::ApplyResult::Changed =>
        {
            case.file.settings == case.deployment.file.settings.with(change)
        }
        _ => return,
    };
    court.require("7/commands", is_kept, || {
        format!("`{}` was acknowledged, and is lost", call.command)
    });
}
