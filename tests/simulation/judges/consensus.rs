//! Invariants 7, 8 and 28: nothing acknowledged is lost, equal logs give equal states, and no change of members loses the quorum.
//! A majority answers, and its evidence verifies.

use std::collections::BTreeMap;

use quorate::history::evidence;
use quorate::proto::v1 as pb;
use tonic::Code;

use super::court::{Court, unless};
use super::scene::Scene;
use crate::simulation::clients::seen::News;
use crate::simulation::script::{Command, Fault, Seat};

/// The observer tries one node after the other.
const TIME_TO_FIND_A_NODE: u64 = 12_000;

#[derive(Default)]
pub struct Consensus {
    /// When an answer first had each index.
    indexes: Vec<(u64, u64)>,
    hashes: BTreeMap<u64, String>,
    restored_at: Option<u64>,
}

impl Consensus {
    pub fn look(&mut self, scene: &Scene<'_>, court: &mut Court) {
        if self.restored_at != scene.world.restored_at {
            *self = Self {
                restored_at: scene.world.restored_at,
                ..Self::default()
            };
        }
        for news in &scene.seen.news {
            match news {
                News::Read {
                    asked,
                    answered,
                    index,
                } if Some(*asked) > self.restored_at => {
                    let known = self
                        .indexes
                        .iter()
                        .rfind(|(at, _)| at < asked)
                        .map_or(0, |(_, index)| *index);
                    court.require("7/reads", *index >= known, || {
                        format!("a read has entry {index}, and an earlier one had {known}")
                    });
                    if self.indexes.last().is_none_or(|(_, last)| index > last) {
                        self.indexes.push((*answered, *index));
                    }
                }
                News::Members(answer) if !scene.world.nodes[&answer.answered_by].is_lost => {
                    self.judge_members(scene, answer, court)
                }
                // This is what a user does with `quoratectl history verify`.
                News::Export(file) => {
                    let faults = evidence::verify(file).err().unwrap_or_default();
                    court.require("17/evidence", faults.is_empty(), || faults[0].to_string());
                }
                _ => {}
            }
        }
        judge_removals(scene, court);
        if scene.seen.read_at < scene.ago(2_000) {
            let limit = scene.time_to_log().map(|time| time + TIME_TO_FIND_A_NODE);
            court.owe("9/cluster-answers", (), limit, || {
                "no node answers a read".to_owned()
            });
        }
    }

    fn judge_members(
        &mut self,
        scene: &Scene<'_>,
        answer: &pb::ListMembersResponse,
        court: &mut Court,
    ) {
        let index = answer.applied_index;
        if let Some(other) = self
            .hashes
            .insert(index, answer.state_hash.clone())
            .filter(|_| index > 0)
        {
            court.require("8/equal-states", other == answer.state_hash, || {
                format!(
                    "node {} has another state after entry {index}",
                    answer.answered_by
                )
            });
        }
        for member in &answer.members {
            // The list of the members may be older than a removal. One that has stopped halfway completes at any later time.
            let seat = scene.world.nodes[&member.id].seat;
            let may_be_removed = scene.seen.calls.iter().any(|call| {
                let is_in_doubt = call.accepted().is_none() && !call.is_refused();
                [Command::RemoveMember(seat), Command::ReplaceMember(seat)].contains(&call.command)
                    && (is_in_doubt || call.may_act_since(scene.seen.read_at))
            });
            let is_refused = member.health() == pb::MemberHealth::Refused
                && scene.seen.members.contains(&member.id)
                && !may_be_removed;
            court.require("8/no-refusal", !is_refused, || member.problem.clone());
        }

        // No run lasts for the day after which a cluster takes its version by itself.
        if let Some(version) = &answer.version
            && scene.world.cluster.has("release")
            && version.current > 0
        {
            let was_asked = scene
                .seen
                .commands_since(0)
                .any(|command| *command == Command::TakeVersion);
            let is_known = scene.voters().all(|machine| !machine.has_last_release);
            court.require("8/version", was_asked && is_known, || {
                "the cluster has taken its version too early".to_owned()
            });
        }
    }
}

/// A removal that was not refused leaves a majority that was on when it was asked for.
fn judge_removals(scene: &Scene<'_>, court: &mut Court) {
    for news in &scene.seen.news {
        let News::Answer(call) = news else { continue };
        let call = &scene.seen.calls[*call];
        let Command::RemoveMember(removed) = call.command else {
            continue;
        };
        let lasted = |fault: Fault| {
            let faults = &scene.world.faults;
            faults.lasted(call.sent_at..scene.now, |own| *own == fault)
        };
        let was_on = |seat: &Seat| !lasted(Fault::PowerOff(*seat));
        let seats = || scene.voters().map(|machine| machine.seat);
        let staying: Vec<_> = seats().filter(|seat| *seat != removed).collect();
        let running = staying.iter().filter(|seat| was_on(seat)).count();

        // Without a majority that can store, nothing is answered, and nothing begins.
        let storing = seats().filter(|seat| was_on(seat) && !lasted(Fault::DiskHangs(*seat)));
        let is_unknown = matches!(&call.answer, Some((_, Err(status))) if status.code() == Code::DeadlineExceeded);
        let may_have_begun =
            call.accepted().is_some() || is_unknown && storing.count() * 2 > seats().count();
        let is_safe = !may_have_begun || running * 2 > staying.len();
        // The list of the voters may be older than another change.
        let is_outdated = scene.seen.calls.iter().any(|other| {
            !std::ptr::eq(other, call)
                && other.command.changes_members()
                && !other.is_refused()
                && other.may_act_since(scene.seen.read_at)
        });
        let holds = unless(is_outdated, "the members change").map(|()| is_safe);
        court.judge("28/removal", holds, || {
            format!("{running} of {} voters run after it", staying.len())
        });
    }
}
