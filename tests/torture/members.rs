//! Adds, removes and replaces members under load. No id is used twice.

use std::time::{Duration, Instant};

use crate::torture::clients::Client;
use crate::torture::edn::{key, map};
use crate::torture::reports;
use crate::torture::world::World;

/// At most this many voters, so that a slot is free for a replacement.
const MOST: usize = 4;
/// How long a new node may take to catch up.
const PROMOTION: Duration = Duration::from_secs(45);

/// The caller locks `World::membership` for writing.
pub struct Members<'w> {
    world: &'w World,
    client: Client,
}

impl<'w> Members<'w> {
    pub fn new(world: &'w World) -> Self {
        Self {
            world,
            client: Client::new(&world.history),
        }
    }

    /// Asks the cluster for one change, and records it in the history.
    fn change(&mut self, change: &str, node: u64, old: Option<u64>, args: &[&str]) -> bool {
        let of = || {
            map([
                ("change", key(change)),
                ("node", node.into()),
                ("old", old.into()),
            ])
        };
        let world = self.world;
        let args = [&["--timeout", "60s", "member"], args].concat();
        let answer = self
            .client
            .perform("member", of(), || world.fleet.any(&args), |_| Some(of()));
        if answer.exit != 0 {
            println!(
                "    member {change} {node}: exit {} {}",
                answer.exit,
                answer.stderr.trim().replace('\n', " ")
            );
        }
        answer.exit == 0
    }

    /// Adds a voter at a free site; if there are too many, one is removed first.
    pub fn add(&mut self) {
        if self.world.voters().len() >= MOST {
            let oldest = self.world.voters()[0];
            self.remove_voter(oldest);
        }
        self.add_voter();
        self.sync_members();
    }

    /// Removes a voter; if there are only three, another one is added first.
    pub fn remove(&mut self, node: u64) {
        if self.world.voters().len() > 3 || self.add_voter() {
            self.remove_voter(node);
        }
        self.sync_members();
    }

    /// A node loses its disk and comes back under a new id, at the same site.
    pub fn replace(&mut self, node: u64) {
        let world = self.world;
        let slot = world.fleet.slot(node);
        world.history.node(node, "dead", true);
        self.retire(node);
        let Some(new_node) = world.fleet.new_node(slot) else {
            return;
        };
        let member = world.fleet.as_member(new_node);
        let deadline = Instant::now() + PROMOTION;
        let mut done = false;
        while !done && Instant::now() < deadline {
            done = self.change(
                "replace",
                new_node,
                Some(node),
                &["replace", &node.to_string(), &member],
            );
            // After an unknown outcome the old node may be gone while the new one is still a learner.
            if !done {
                std::thread::sleep(Duration::from_secs(1));
                done = self
                    .current_voters()
                    .is_some_and(|voters| voters.contains(&new_node) && !voters.contains(&node));
                if !done
                    && self
                        .current_voters()
                        .is_some_and(|voters| !voters.contains(&node))
                {
                    done = self.promote(new_node);
                }
            }
        }
        self.sync_members();
    }

    fn add_voter(&mut self) -> bool {
        let world = self.world;
        let Some(new_node) = world
            .fleet
            .free_slot()
            .and_then(|slot| world.fleet.new_node(slot))
        else {
            return false;
        };
        let member = world.fleet.as_member(new_node);
        let deadline = Instant::now() + PROMOTION;
        let mut added = false;
        while !added && Instant::now() < deadline {
            added = self.change("add", new_node, None, &["add", &member]);
            if !added {
                std::thread::sleep(Duration::from_secs(1));
                added = self
                    .members()
                    .is_some_and(|members| members.iter().any(|(id, _)| *id == new_node));
            }
        }
        added && self.promote(new_node)
    }

    fn promote(&mut self, node: u64) -> bool {
        let deadline = Instant::now() + PROMOTION;
        while Instant::now() < deadline {
            if self.change("promote", node, None, &["promote", &node.to_string()]) {
                return true;
            }
            std::thread::sleep(Duration::from_secs(1));
            if self
                .current_voters()
                .is_some_and(|voters| voters.contains(&node))
            {
                return true;
            }
        }
        false
    }

    fn remove_voter(&mut self, node: u64) -> bool {
        let deadline = Instant::now() + PROMOTION;
        while Instant::now() < deadline {
            let removed = self.change("remove", node, None, &["remove", &node.to_string()]);
            if removed
                || self
                    .current_voters()
                    .is_some_and(|voters| !voters.contains(&node))
            {
                return true;
            }
            std::thread::sleep(Duration::from_secs(1));
        }
        false
    }

    /// The members and whether they vote, as a confirmed leader sees them.
    fn members(&self) -> Option<Vec<(u64, bool)>> {
        let leader = self.world.leader()?;
        let answer = self
            .world
            .fleet
            .at(leader, &["--timeout", "3s", "member", "list"]);
        let members = answer.json["members"].as_array()?;
        Some(
            members
                .iter()
                .filter_map(|of| Some((of["id"].as_u64()?, of["role"] == "voter")))
                .collect(),
        )
    }

    fn current_voters(&self) -> Option<Vec<u64>> {
        Some(
            self.members()?
                .into_iter()
                .filter(|(_, votes)| *votes)
                .map(|(id, _)| id)
                .collect(),
        )
    }

    /// Ends a node but keeps its recording: the others may have begun with a snapshot.
    fn retire(&mut self, node: u64) {
        let bytes = self.world.fleet.remove_node(node);
        reports::note_recording(&mut self.client, node, &bytes);
    }

    /// Takes over the members that the leader names, and ends all other nodes.
    fn sync_members(&mut self) {
        let members = crate::torture::until(
            "the leader names the members",
            Duration::from_secs(90),
            || self.members(),
        );
        let voters: Vec<u64> = members
            .iter()
            .filter(|(_, votes)| *votes)
            .map(|(id, _)| *id)
            .collect();
        for node in self.world.fleet.ids() {
            if !members.iter().any(|(id, _)| *id == node) {
                self.world.history.node(node, "dead", true);
                self.retire(node);
            }
        }
        self.world.set_voters(voters);
    }
}
