//! What is wrong with each member, as this node sees it.

use std::time::Duration;

use super::Node;
use quorate_proto::v1;
use quorate_raft::{BrokenLink, MemberStatus};
use quorate_rules::{LinkFault, NodeId, human_duration};
use quorate_telling::ClusterState;

/// A member that was not heard from for longer does not run, or is cut off.
pub(super) const SILENT: Duration = Duration::from_secs(5);
/// A member that lacks more entries than this counts as behind. They are at most some minutes of the log.
const BEHIND: u64 = 100;

pub(super) struct Health {
    pub health: v1::MemberHealth,
    pub problem: String,
    pub warnings: Vec<String>,
}

impl Node {
    /// One for each member. `newest` is the index that most of them have applied.
    pub(super) fn health_of(&self, members: &[MemberStatus], newest: u64) -> Vec<Health> {
        let links = distinct(self.raft.broken_links());
        let of_member = |member: &MemberStatus| {
            let had_scarce_disk = self.had_scarce_disk(member.id);
            let (health, mut problem) = health(member, newest, had_scarce_disk);
            let blamed = links
                .iter()
                .filter(|link| likely_culprit(link, &links) == member.id);
            let mut warnings: Vec<_> = blamed.filter_map(|link| describe(link, members)).collect();

            // Behind a broken link, a node need not be started, and does not catch up.
            let is_silent = health == v1::MemberHealth::Silent;
            let lags = health == v1::MemberHealth::Behind && member.needs_upgrade.is_none();
            if (is_silent || lags) && !warnings.is_empty() {
                problem = std::mem::take(&mut warnings).join("; ");
            }
            if is_silent {
                return Health {
                    health,
                    problem,
                    warnings,
                };
            }

            warnings.extend(member.clock_error.map(|error| {
                format!(
                    "the clock of {} is {error}: set it, and run NTP there",
                    name(member)
                )
            }));
            warnings.extend(
                self.raft
                    .with_machine(|state: &ClusterState| state.full_disk(member.id)),
            );
            Health {
                health,
                problem,
                warnings,
            }
        };
        members.iter().map(of_member).collect()
    }

    /// Whether the node's last report, however old, said that its disk is nearly full.
    fn had_scarce_disk(&self, node: NodeId) -> bool {
        self.raft.with_state(|state| {
            let last = state.observations().get(&node);
            let check = last.and_then(|last| last.self_check.as_ref());
            check.is_some_and(|check| check.is_disk_scarce)
        })
    }
}

/// Both ends of a link notice that it loses large packets.
fn distinct(mut links: Vec<BrokenLink>) -> Vec<BrokenLink> {
    for link in &mut links {
        if link.fault == LinkFault::LosesLargePackets && link.from > link.to {
            std::mem::swap(&mut link.from, &mut link.to);
        }
    }
    links.sort_unstable();
    links.dedup();
    links
}

/// The end that has more broken links.
fn likely_culprit(link: &BrokenLink, all: &[BrokenLink]) -> NodeId {
    let count = |node: NodeId| {
        all.iter()
            .filter(|other| other.from == node || other.to == node)
            .count()
    };
    if count(link.from) > count(link.to) {
        link.from
    } else {
        link.to
    }
}

fn describe(link: &BrokenLink, members: &[MemberStatus]) -> Option<String> {
    let find = |id: NodeId| members.iter().find(|member| member.id == id);
    Some(
        link.fault
            .describe(&name(find(link.from)?), &name(find(link.to)?)),
    )
}

fn name(member: &MemberStatus) -> String {
    format!("node {} ({})", member.id, member.member.site)
}

/// The health of a member, and what a person must know if it is not ok. `newest` is the last entry that half of the voters have applied.
fn health(member: &MemberStatus, newest: u64, had_scarce_disk: bool) -> (v1::MemberHealth, String) {
    let (id, site, silent) = (member.id, &member.member.site, member.silent);
    let missing = newest.saturating_sub(member.applied.unwrap_or_default());
    if let Some(why) = &member.refused {
        (v1::MemberHealth::Refused, why.clone())
    } else if silent > SILENT {
        let silent = human_duration(silent);
        let advice = if had_scarce_disk {
            "its disk was nearly full, so free some space there, and start it"
        } else {
            "start it, or repair the network between the nodes"
        };
        let why = format!("node {id} ({site}) has not answered for {silent}: {advice}");
        (v1::MemberHealth::Silent, why)
    } else if let Some(stall) = member.stall {
        let stall = human_duration(stall);
        let why = format!(
            "node {id} ({site}) cannot store, because its disk needs more than {stall} for a sync: repair the disk, or replace the node"
        );
        (v1::MemberHealth::Stalled, why)
    } else if let Some(advice) = &member.needs_upgrade {
        (v1::MemberHealth::Behind, advice.clone())
    } else if missing > BEHIND {
        let why = format!(
            "node {id} ({site}) lacks {missing} log entries: it should catch up soon, else look at its log"
        );
        (v1::MemberHealth::Behind, why)
    } else {
        (v1::MemberHealth::Ok, String::new())
    }
}
