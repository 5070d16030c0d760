//! What a judge sees of the cluster, and what the manual lets one expect of it.

use std::collections::BTreeSet;
use std::ops::Range;

use super::court::{Excuse, unless};
use crate::simulation::clients::seen::{Answer, Call, News, Seen};
use crate::simulation::script::{Command, Fault, Seat};
use crate::simulation::world::actions::Run;
use crate::simulation::world::inbox::Notice;
use crate::simulation::world::providers::SentWrite;
use crate::simulation::world::{Machine, World};

/// Nodes notice a dead connection by their keep-alive, and turmoil never repeats what a partition has dropped.
pub const RECONNECTION: u64 = 12_000;

pub struct Scene<'a> {
    pub now: u64,
    pub world: &'a World,
    pub seen: &'a Seen,
    /// What is new in the logs of providers, channels and actions.
    pub writes: &'a [SentWrite],
    pub notices: &'a [Notice],
    pub runs: &'a [Run],
}

impl Scene<'_> {
    pub fn ago(&self, time: u64) -> u64 {
        self.now.saturating_sub(time)
    }

    pub fn last(&self, time: u64) -> Range<u64> {
        self.ago(time)..self.now + 1
    }

    pub fn had_fault(&self, within: u64, is_meant: impl Fn(&Fault) -> bool) -> bool {
        self.world.faults.any_since(self.ago(within), is_meant)
    }

    pub fn has_right_clocks(&self) -> Result<(), Excuse> {
        let is_wrong = |fault: &Fault| matches!(fault, Fault::WrongClock(..));
        unless(self.world.faults.any_since(0, is_wrong), "a clock is wrong")
    }

    pub fn voters(&self) -> impl Iterator<Item = &Machine> {
        self.seen.voters.iter().map(|id| &self.world.nodes[id])
    }

    pub fn sites(&self) -> usize {
        self.voters()
            .map(|machine| machine.site)
            .collect::<BTreeSet<_>>()
            .len()
    }

    /// Whether a majority of the voters, at so many sites, is fit and reaches each other.
    pub fn has_majority(&self, sites: usize, is_fit: impl Fn(Seat) -> bool) -> bool {
        let faults = &self.world.faults;
        let fit: Vec<_> = self
            .voters()
            .filter(|machine| {
                let works =
                    faults.has_power(machine.seat) && !faults.has(&Fault::DiskHangs(machine.seat));
                !machine.is_lost && works && is_fit(machine.seat)
            })
            .collect();
        let is_whole = !faults.any(Fault::cuts_links);
        let mut choices = (0..1_u32 << fit.len())
            .rev()
            .filter(|choice| choice.count_ones() as usize * 2 > self.seen.voters.len());
        // A removal that has stopped halfway needs a majority of those that would stay, too.
        let in_doubt = self
            .seen
            .calls
            .iter()
            .filter(|call| call.accepted().is_none() && !call.is_refused());
        let stays = |machine: &Machine| {
            !in_doubt
                .clone()
                .any(|call| call.command == Command::RemoveMember(machine.seat))
        };
        let staying = self.voters().filter(|machine| stays(machine)).count();
        choices.any(|choice| {
            let chosen = || {
                fit.iter()
                    .enumerate()
                    .filter(|(place, _)| choice >> place & 1 == 1)
                    .map(|(_, machine)| machine)
            };
            (is_whole
                || chosen().all(|one| chosen().all(|other| faults.links(one.seat, other.seat))))
                && chosen()
                    .map(|machine| machine.site)
                    .collect::<BTreeSet<_>>()
                    .len()
                    >= sites
                && chosen().filter(|machine| stays(machine)).count() * 2 > staying
        })
    }

    /// Whether anything since then can have caused an election, or changed the speed of the log.
    pub fn was_shaken(&self, then: u64) -> bool {
        let then = then.saturating_sub(self.slowness()).max(then.min(1));
        self.world
            .faults
            .changed(then..self.now + 1, Fault::disturbs_consensus)
            || self.has_other_members(then)
    }

    /// Whether the members, their machines or their leader were changed on purpose since then.
    fn has_other_members(&self, then: u64) -> bool {
        self.world.nodes_changed_at > then
            || self
                .seen
                .commands_since(then)
                .any(|command| command.changes_members() || matches!(command, Command::Lead(_)))
    }

    /// How much later things may be decided, logged and seen.
    pub fn slowness(&self) -> u64 {
        let (disks, links) = self.slowness_of_disks_and_links();
        disks + links
    }

    /// How much later a failover or an election may end. Invariant 27 gives each of them ten syncs.
    pub fn slowness_of_failover(&self) -> u64 {
        let (disks, links) = self.slowness_of_disks_and_links();
        disks / 2 + links
    }

    /// The time for the slowest disk, and for each fault of the links. Work under way outlasts a fault.
    fn slowness_of_disks_and_links(&self) -> (u64, u64) {
        let spells = self.world.faults.spells();
        let recent = spells.filter(|(fault, time)| time.end >= self.ago(fault.slowness() / 4));
        let (mut disks, mut links) = (0, BTreeSet::new());
        for (fault, _) in recent {
            if fault.slows_links() {
                links.insert((fault.to_string(), fault.slowness()));
            } else {
                disks = fault.slowness().max(disks);
            }
        }
        (disks, links.iter().map(|(_, time)| time).sum())
    }

    /// How long the cluster may need to log something that is due, and a client to see that.
    pub fn time_to_log(&self) -> Result<u64, Excuse> {
        unless(!self.has_majority(0, |_| true), "no majority is connected")?;
        unless(
            self.seen
                .commands_since(self.seen.read_at)
                .any(Command::changes_members),
            "the members change",
        )?;
        let election = 20 * self.world.round_trip() + self.slowness();
        Ok(3_000
            + self.slowness()
            + if self.was_shaken(self.ago(RECONNECTION)) {
                RECONNECTION + election
            } else {
                0
            })
    }

    /// The commands that were accepted since the last look.
    pub fn answers(&self) -> impl Iterator<Item = (&Call, &Answer)> {
        self.seen.news.iter().filter_map(|news| match news {
            News::Answer(call) => {
                Some((&self.seen.calls[*call], self.seen.calls[*call].accepted()?))
            }
            _ => None,
        })
    }
}
