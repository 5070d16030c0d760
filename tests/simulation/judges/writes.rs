//! Invariants 2, 5 and 6: who may write what, and that no late write lasts.

use super::LOOK_INTERVAL;
use super::case::Case;
use super::court::{Court, unless};
use crate::simulation::clock::time_of;
use crate::simulation::script::{Command, Fault, Provider, Servers};
use crate::simulation::world::providers::SentWrite;
use crate::simulation::world::records::StoredRecord;

/// From the creation of a service to the read that shows it, in a calm cluster.
const FIRST_READ: u64 = 2_000;

/// The writes whose switch the API may not have shown yet.
#[derive(Default)]
pub struct Intents(Vec<SentWrite>);

impl Intents {
    pub fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        judge_scratch_edits(case, court);
        self.0.extend(case.writes().cloned());
        // A new record can be written before any read has shown its service.
        if case.service.born_at > case.ago(LOOK_INTERVAL) {
            let is_first = |write: &&SentWrite| {
                let recent = case.ago(FIRST_READ)..=case.service.born_at;
                write.app == case.app && write.epoch == 1 && recent.contains(&write.at)
            };
            for write in case.world.requests.writes.iter().filter(is_first) {
                judge_adoption(case, write, court);
            }
        }
        for write in self.0.extract_if(.., |write| write.at < case.seen.read_at) {
            let switch = case.service.switches.get(&write.epoch);
            let is_decided = switch.is_some_and(|switch| {
                time_of(switch.authorised_at) <= write.at && !switch.without_effect
            });
            court.require("2/intent", is_decided && !case.file.is_observed(), || {
                format!("no decision allows {write:?}")
            });

            let known: Servers = case.possible_files().map(|file| file.servers).collect();
            let traffic = write.traffic;
            let is_all = !traffic.is_divided() || traffic.shares.iter().sum::<u32>() == 100;
            let is_of_regions = !traffic.servers.is_empty()
                && known.contains(traffic.servers)
                && !traffic.has_foreign_value;
            court.require("5/values", is_all && is_of_regions, || {
                format!("a write has {}", traffic.describe(case.file))
            });

            if let Some(switch) = switch {
                if switch.cause == "adopt" {
                    judge_adoption(case, &write, court);
                }
                let is_equal = case
                    .has_same_file(write.at.saturating_sub(2_000))
                    .map(|()| case.service.traffic_of(switch) == traffic);
                court.judge("2/as-decided", is_equal, || {
                    format!(
                        "a write has {}, but its switch is: {}",
                        traffic.describe(case.file),
                        switch.summary
                    )
                });
            }
        }
    }
}

/// No edit of a scratch record begins in a zone that is only observed, or during a switch.
fn judge_scratch_edits(case: &Case<'_>, court: &mut Court) {
    if !case.file.providers.contains(&Provider::UNCONDITIONAL) {
        return;
    }
    let edits = case.world.requests.scratch_edits.iter().rev();
    let recent = edits.take_while(|at| **at > case.ago(10_000));
    for at in recent.filter(|at| **at > case.service.born_at && **at < case.seen.read_at) {
        let is_alone = case.world.deployments.len() == 1;
        let is_observed = is_alone && case.file.is_observed();
        let polls = &case.service.polls;
        let before = polls.iter().rfind(|poll| poll.answered < *at);
        let after = polls.iter().find(|poll| poll.asked > *at);
        let is_switching = before.zip(after).is_some_and(|(before, after)| {
            before.epoch == after.epoch && before.is_switching && after.is_switching
        });
        let has_same_file = case.has_same_file(at.saturating_sub(2_000));
        let is_allowed = has_same_file.map(|()| !is_observed && !is_switching);
        court.judge("2/scratch", is_allowed, || {
            format!("a scratch record was edited at {at} ms")
        });
    }
}

/// A first decision has no rules of its own. It must still not send users where the placement or the steps would not.
fn judge_adoption(case: &Case<'_>, write: &SentWrite, court: &mut Court) {
    let written = write.traffic.servers;
    let mut held = case.records().map(|(_, record)| record.held_at(write.at));

    let mut runs = case.world.actions.runs.iter();
    let promotion = runs.rfind(|run| {
        let has_ended = run
            .ended
            .is_some_and(|(at, is_done)| is_done && at < write.at);
        run.app == case.app && run.action.name() == "promote" && has_ended
    });
    if let Some(writer) = promotion.map(|run| run.to.servers()) {
        let leaves_writer = !written.meets(writer)
            && held.any(|held| {
                held.is_some_and(|held| held.fence.is_some() && held.traffic.servers.meets(writer))
            });
        // Only the fences tell a restored cluster which record is the newest.
        let is_forged = case
            .records()
            .any(|(_, record)| record.fence_edited_at.is_some());
        let is_clear = unless(leaves_writer && is_forged, "somebody else wrote a record");
        court.judge("21/order", is_clear.map(|()| !leaves_writer), || {
            format!("an adoption writes {written} over the region that was promoted")
        });
        return;
    }

    if held.all(|held| held.is_none()) && case.file.has_addresses() {
        let lately = case.service.born_at.saturating_sub(2_000)..write.at;
        let is_unfit = |server: &Servers| {
            case.deployment.were_dead(*server, lately.clone())
                || case
                    .service
                    .polls
                    .iter()
                    .all(|poll| poll.drained_servers.meets(*server))
        };
        let unfit: Servers = written.each().filter(is_unfit).collect();
        let others = (written - unfit).each();
        let fit = others.filter(|server| case.deployment.were_sound(*server, lately.clone()));
        let least = case.file.settings.value("min_up").unwrap_or(1);
        let is_clear = case
            .has_same_file(case.service.born_at)
            .and(unless(
                case.had_fault(case.now - lately.start + 10_000, |fault| {
                    !fault.hits_servers()
                }),
                "faults interfere",
            ))
            .and(unless(
                case.was_commanded(case.service.born_at),
                "people interfere",
            ));
        let is_needless = !unfit.is_empty() && fit.count() >= least;
        court.judge("24/first-write", is_clear.map(|()| !is_needless), || {
            format!("a new record gets {unfit}, which is dead or drained")
        });
    }
}

pub fn holds_late_write(record: &StoredRecord) -> bool {
    let newest = record
        .versions
        .iter()
        .filter_map(|version| Some(version.fence.as_ref()?.epoch))
        .max();
    record
        .held()
        .and_then(|held| held.fence.as_ref())
        .is_some_and(|fence| Some(fence.epoch) < newest)
}

pub fn look(case: &Case<'_>, court: &mut Court) {
    for write in case.writes() {
        judge_sender(case, write, court);
    }
    if case.file.is_observed() {
        return;
    }
    for route in case.routes() {
        let Some((provider, record)) = route.record.filter(|(_, record)| holds_late_write(record))
        else {
            continue;
        };
        let limit = || {
            unless(
                record.fence_edited_at.is_some(),
                "somebody changed the fence",
            )?;
            if provider != Provider::UNCONDITIONAL {
                return Ok(0);
            }
            unless(case.poll.primary.is_none(), "the records are not adopted")?;
            unless(
                case.world.restored_at.is_some() && case.poll.is_frozen,
                "the restore may not be confirmed",
            )?;
            Ok(case.time_to_log()? + case.time_to_write(route, false)? + case.time_to_read(route))
        };
        court.owe(
            "6/late-write",
            (provider.0, record.versions.len(), case.poll.term),
            limit(),
            || format!("{provider} holds the write of an older epoch"),
        );
    }
}

/// A quorum's confirmation lasts for a few round trips.
fn judge_sender(case: &Case<'_>, write: &SentWrite, court: &mut Court) {
    let confirmed_after = write.at.saturating_sub(100 + 6 * case.world.round_trip());
    let parts = |other, fault: &Fault| {
        fault.drops(write.sender, other)
            || fault.drops(other, write.sender)
            || *fault == Fault::PowerOff(other)
    };
    let reached = case.voters().filter(|other| {
        !case
            .world
            .faults
            .lasted(confirmed_after..write.at, |fault| parts(other.seat, fault))
    });
    let has_quorum = reached.count() * 2 > case.seen.voters.len();
    let are_members_known = unless(
        case.seen
            .commands_since(case.seen.read_at.min(confirmed_after))
            .any(Command::changes_members),
        "the members change",
    );
    court.judge(
        "2/confirmed-leader",
        are_members_known.map(|()| has_quorum),
        || format!("node {} writes without a quorum", write.sender),
    );

    let known = case.service.polls_since(confirmed_after)[0];
    let is_newest = known.answered > confirmed_after || known.epoch <= write.epoch;
    court.require("1/newest-only", is_newest, || {
        format!(
            "epoch {} is sent long after epoch {} took effect",
            write.epoch, known.epoch
        )
    });
}
