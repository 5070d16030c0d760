//! Invariant 13, and each preview against what follows: that of a file, the plan of a drain, and `explain`.

use quorate::proto::v1 as pb;

use super::case::Case;
use super::court::{Court, Excuse, unless};
use super::users::tolerance_window;
use crate::simulation::clients::seen::{Answer, Call};
use crate::simulation::script::file::server_of;
use crate::simulation::script::{Command, Region, Servers};

/// What follows a command within this time is its effect.
const EFFECT_TIME: u64 = 6_000;

/// Judges each call when its effect is due.
#[derive(Default)]
pub struct Previews {
    next_call: usize,
}

impl Previews {
    pub fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        for (call, answer) in case
            .answers()
            .filter(|(call, _)| call.command.concerns(case.app))
        {
            judge_answer(case, call, answer, court);
        }
        while let Some(call) = case.seen.calls.get(self.next_call)
            && let Some((at, answer)) = &call.answer
            && *at < case.ago(EFFECT_TIME)
        {
            self.next_call += 1;
            match (&call.command, answer) {
                _ if !call.command.concerns(case.app) || *at < case.ago(EFFECT_TIME + 1_000) => {}
                (_, Ok(Answer::Applied(preview))) => judge_file(case, call, preview, court),
                (Command::Drain(region), Ok(Answer::Drained { plan, .. })) => {
                    judge_plan(case, call, *region, plan, court)
                }
                _ => {}
            }
        }
    }
}

/// Whether only this call can explain a change of the records.
fn is_only_cause(case: &Case<'_>, call: &Call) -> Result<(), Excuse> {
    let since = call.sent_at.saturating_sub(2_000);
    let waits = case.longest_steady()
        + case.file.detection()
        + if case.file.has_tolerance {
            100 * case.file.interval
        } else {
            20_000
        };
    let calm_since = since.saturating_sub(waits).max(1);
    unless(
        case.calls_since(since).count() > 1 || case.had_edit(calm_since),
        "people interfere",
    )?;
    unless(
        case.deployment.changed_at() > calm_since
            || case.world.faults.any_since(calm_since, |_| true)
            || case.was_shaken(calm_since),
        "faults interfere",
    )?;
    let has_timer = |other: &Call| {
        matches!(
            other.command,
            Command::FreezeFor(..)
                | Command::Hold(..)
                | Command::Deploy(..)
                | Command::DrainFor(..)
                | Command::Rollout(..)
                | Command::Undrain(_)
                | Command::UndrainServer(..)
        )
    };
    let has_schedule = ["practice", "windows", "failback", "steps"]
        .iter()
        .any(|key| case.service.files.iter().any(|(_, file)| file.has(key)));
    let is_rewritten = case.records().any(|(_, record)| {
        !record
            .versions
            .is_sorted_by_key(|version| version.fence.as_ref().map(|fence| fence.epoch))
    });
    unless(
        has_schedule || is_rewritten || case.calls_since(0).any(has_timer),
        "a timer may end",
    )
}

fn judge_file(
    case: &Case<'_>,
    call: &Call,
    preview: &pb::PreviewServiceResponse,
    court: &mut Court,
) {
    let announces_switch = preview
        .changes
        .iter()
        .any(|change| ["switch", "failback", "join"].contains(&change.subject.as_str()));
    for (provider, record) in case.records().filter(|_| !announces_switch) {
        let (Some(before), Some(after)) = (record.held_at(call.sent_at), record.held()) else {
            continue;
        };
        let change = preview.changes.iter().find(|change| {
            // A file with `renamed=yes` creates another record at this provider.
            let is_own = !change.record().starts_with("copy.");
            change.subject == "answer"
                && is_own
                && change.record().ends_with(&format!(" {provider}"))
        });
        let values = change.and_then(|change| change.new.as_ref()).map(|values| {
            let words = values
                .split([' ', ','])
                .filter(|word| word.contains(['.', ':', '-']));
            words.filter_map(server_of).collect::<Servers>()
        });
        let announced = values.unwrap_or(before.traffic.servers);
        let is_joining = case.file.has("active")
            && before.traffic.servers != case.file.servers
            && preview.result() != pb::ApplyResult::Created;
        // A server that an adopted record lacks joins after `steady`, or after a window of checks.
        let is_filling_up = case.file.has("existing")
            && after.traffic.servers != announced
            && after.traffic.servers.contains(announced)
            && after.traffic.servers.regions().eq(announced.regions())
            && call.sent_at
                < case.service.born_at
                    + case.longest_steady().max(tolerance_window(case.file))
                    + 2_000;
        let is_clear = is_only_cause(case, call).and(unless(
            is_joining || is_filling_up || case.is_reborn(),
            "the records were not at rest",
        ));
        court.judge(
            "previews/file",
            is_clear.map(|()| after.traffic.servers == announced),
            || {
                format!(
                    "the preview has {announced}, and {provider} gets {}",
                    after.traffic.servers
                )
            },
        );
    }
}

fn judge_plan(
    case: &Case<'_>,
    call: &Call,
    region: Region,
    plan: &[pb::DrainedService],
    court: &mut Court,
) {
    let Some(planned) = plan
        .iter()
        .find(|planned| planned.service == case.app.name())
    else {
        return;
    };
    let has_left = case
        .routes()
        .iter()
        .all(|route| !route.traffic.servers.meets(region.servers()));
    // Records that are not adopted hold every drain, wherever they lead.
    let had_none = case.records().all(|(_, record)| {
        let held = record.held_at(call.sent_at);
        held.is_none_or(|held| !held.traffic.servers.meets(region.servers()))
    });
    let is_true = match planned.status() {
        pb::DrainStatus::Due => {
            has_left
                && planned
                    .to
                    .iter()
                    .all(|to| case.service.verdict.active_regions.contains(to))
        }
        // A node needs 20 checks after its start to call a region clean.
        pb::DrainStatus::Held
            if case.file.has_tolerance
                && call.sent_at < case.service.file_since() + 25 * case.file.interval =>
        {
            return;
        }
        pb::DrainStatus::Held => !has_left || had_none && case.poll.primary.is_none(),
        _ => return,
    };
    court.judge(
        "previews/drain",
        is_only_cause(case, call).map(|()| is_true),
        || format!("the drain does not follow its plan: {planned:?}"),
    );
}

fn judge_answer(case: &Case<'_>, call: &Call, answer: &Answer, court: &mut Court) {
    match (&call.command, answer) {
        (Command::ApplyUnconfirmed(..), Answer::Applied(preview)) => {
            let asks = preview.changes.iter().find(|change| {
                change.confirm && ["answer", "dropped"].contains(&change.subject.as_str())
            });
            let is_alone = unless(
                case.calls_since(call.sent_at).count() > 1
                    || case.deployment.changed_at() > case.ago(60_000),
                "the state may have changed since the preview",
            );
            court.judge("13/confirmation", is_alone.map(|()| asks.is_none()), || {
                format!("nobody has confirmed {asks:?}")
            });
        }
        (Command::Switch(..), Answer::Switched { epoch, blocked_by }) => {
            let rule = blocked_by.as_deref().unwrap_or_default();
            // Between the question and the switch, another command or another decision may take effect.
            let lately = call.sent_at.saturating_sub(5_000);
            let may_have_changed = case.calls_since(lately).count() > 1
                || !case.was_always(lately, |poll| {
                    poll.primary.is_some() && poll.epoch + 1 >= *epoch
                });
            let is_timeless = unless(
                rule.starts_with("gate")
                    || rule.starts_with("candidate")
                    || rule == "drained"
                    || !rule.is_empty() && may_have_changed,
                "the rule may have just ended",
            );
            court.judge(
                "previews/explain",
                is_timeless.map(|()| rule.is_empty()),
                || {
                    format!(
                        "`{}` works, and `explain` called it blocked by {rule}",
                        call.command
                    )
                },
            );
        }
        (Command::FreezeFor(scope, _), Answer::Json(answer)) => {
            let earlier = case
                .calls_since(case.service.born_at)
                .filter(|other| other.sent_at < call.sent_at)
                .last();
            let may_be_overtaken = case.calls_since(call.sent_at).any(|other| {
                !std::ptr::eq(other, call)
                    && matches!(other.command, Command::Unfreeze(it) | Command::FreezeFor(it, _) if it == *scope)
            });
            if !may_be_overtaken
                && earlier.is_some_and(|earlier| {
                    earlier.command == Command::Freeze(*scope)
                        && earlier.accepted().is_some()
                        && !earlier.may_act_since(call.sent_at)
                })
            {
                court.require(
                    "previews/ended-hold",
                    answer.contains("replaced_by\":\""),
                    || {
                        "a freeze with an end replaces one without, and its answer does not say so"
                            .to_owned()
                    },
                );
            }
        }
        (
            Command::Drain(region) | Command::DrainFor(region, _),
            Answer::Drained { ttl: Some(ttl), .. },
        ) if !case.file.of(*region).is_empty() => {
            let versions = case
                .records()
                .flat_map(|(_, record)| record.versions.windows(2));
            let cached = versions
                .filter(|pair| pair[0].traffic.servers.meets(region.servers()))
                // A raised TTL is known only if the leader had time to see it.
                .map(|pair| {
                    let is_seen = case.file.asks_nameservers()
                        && pair[0]
                            .fence
                            .as_ref()
                            .and_then(|fence| case.service.switches.get(&fence.epoch.0))
                            .is_some_and(|switch| {
                                switch.status() == quorate::proto::v1::SwitchStatus::Observed
                            });
                    let ttl = if is_seen {
                        pair[0].rrset.ttl
                    } else {
                        pair[0].rrset.ttl.min(pair[0].written_ttl)
                    };
                    pair[1].at + u64::from(ttl) * 1_000
                });
            let left = cached.max().unwrap_or(0).saturating_sub(case.now);
            let is_enough = case
                .has_same_file(call.sent_at)
                .map(|()| left <= u64::from(*ttl) * 1_000);
            court.judge("previews/ttl", is_enough, || {
                format!("resolvers keep {region} for {left} ms, and the drain says {ttl} s")
            });
        }
        _ => {}
    }
}
