//! The model of steps: a switch that moves a database, with a number of troubles at every possible moment.
//!
//! `world` runs the product's core beside `databases`, and `judge` has the invariants. In each state, `course` names one ordinary
//! event: the leader's next move, or a person's remedy. The search follows those from every state to rest, which shows that a person
//! can always finish a switch. Random walks add histories with more troubles than a search can afford.
//!
//! The searches in this file have the commit fence. Those in `port_fence` add the product's `watchdogs`, and the judge `writes`.

mod course;
pub mod databases;
pub mod host;
pub mod judge;
mod port_fence;
mod service;
mod watchdogs;
mod world;
mod writes;

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use quorate::rules::Promotion;

use crate::simulation::random::Random;
use course::Trouble::{
    self, Command, EarlyRejoin, Election, Failure, Freeze, Intervention, LateEntry, LeaseLength,
    Partition, Pause,
};
use watchdogs::Fence;
use world::{Event, World};

const ANY: &[Trouble] = &[
    Partition,
    Election,
    Failure,
    LateEntry,
    Pause,
    Command,
    Intervention,
    Freeze,
    LeaseLength,
    EarlyRejoin,
];
const AUTOMATIC: Promotion = Promotion::Automatic {
    after: Duration::ZERO,
};
const PATIENT: Promotion = Promotion::Automatic {
    after: Duration::from_secs(8),
};
const PLANNED: &[Event] = &[Event::Switch(1)];
const OUTAGE: &[Event] = &[Event::Flip(0)];
/// No way to rest has so many ordinary events.
const LONGEST_COURSE: usize = 150;

fn fail(world: &World, why: &str) -> ! {
    panic!(
        "violated: {why}, {} steps\n  {:?}: {:?}\n  next: {:?}",
        world.path.len(),
        world.fence,
        world.path,
        world.state.sequencer(world.app()).next_move()
    )
}

#[derive(Default)]
struct Search {
    /// The states that are known to come to rest, each with the number of troubles that may still follow.
    seen: HashSet<(u64, usize)>,
    situations: BTreeSet<&'static str>,
}

impl Search {
    fn take(&mut self, world: &mut World, event: Event) {
        world.take(event).unwrap_or_else(|why| fail(world, why));
        self.situations.append(&mut world.situations);
    }

    /// Takes the ordinary event. Returns `false` at rest.
    fn go_on(&mut self, world: &mut World) -> bool {
        let event = world
            .ordinary_event()
            .unwrap_or_else(|why| fail(world, why));
        match event {
            Some(event) => self.take(world, event),
            None => world.check_rest().unwrap_or_else(|why| fail(world, why)),
        }
        event.is_some()
    }

    /// Goes on to rest, or to a state that is known to lead there. Returns the states in which something else can happen.
    fn course_from(&mut self, mut world: World, troubles_left: usize) -> Vec<World> {
        let mut keys = vec![];
        let mut branching = vec![];
        loop {
            let key = (world.key(), troubles_left);
            if self.seen.contains(&key) {
                break;
            }
            if keys.len() == LONGEST_COURSE {
                fail(&world, "10: a person cannot finish the switch");
            }
            keys.push(key);
            if troubles_left > 0 || !world.arrivals().is_empty() {
                branching.push(world.clone());
            }
            if !self.go_on(&mut world) {
                break;
            }
        }
        self.seen.extend(keys);
        branching
    }

    /// Tries one trouble of each list, in the order of the lists.
    fn explore(&mut self, world: World, troubles: &[&[Trouble]]) {
        for world in self.course_from(world, troubles.len()) {
            for event in world.arrivals() {
                let mut next = world.clone();
                self.take(&mut next, event);
                self.explore(next, troubles);
            }
            let Some((first, later)) = troubles.split_first() else {
                continue;
            };
            for event in first.iter().flat_map(|it| world.events_of(*it)) {
                let mut next = world.clone();
                self.take(&mut next, event);
                self.explore(next, later);
            }
        }
    }
}

fn check(
    regions: usize,
    promotion: Promotion,
    opening: &[Event],
    troubles: &[&[Trouble]],
    expected: &[&str],
) {
    super::obey_sabotage();
    search_from(
        World::new(regions, promotion, Fence::Commit),
        opening,
        troubles,
        expected,
    );
}

fn search_from(mut world: World, opening: &[Event], troubles: &[&[Trouble]], expected: &[&str]) {
    let regions = world.regions.len();
    let promotion = world.app().config().policy.promotion;
    let fence = world.fence;
    let mut search = Search::default();
    for event in opening {
        search.take(&mut world, *event);
    }
    search.explore(world, troubles);

    let name = |kinds: &&[Trouble]| {
        if [ANY, port_fence::ANY].contains(kinds) {
            "any".to_owned()
        } else {
            format!("{kinds:?}")
        }
    };
    let troubles: Vec<_> = troubles.iter().map(name).collect();
    println!(
        "TABLE: {:>8} states of steps: {regions} regions, {fence:?}, {promotion:?}, {opening:?}, then {}",
        search.seen.len(),
        troubles.join(", ")
    );
    for situation in expected {
        assert!(
            search.situations.contains(situation),
            "never occurred: {situation}"
        );
    }
}

fn walk(seeds: u64, fences: &[Fence], troubles: &[Trouble]) {
    super::obey_sabotage();
    for (seed, fence) in (0..seeds).zip(fences.iter().cycle()) {
        let mut random = Random::new(seed);
        let mut search = Search::default();
        let promotion = *random.pick(&[AUTOMATIC, PATIENT, Promotion::Ask, Promotion::AlwaysAsk]);
        let regions = if *fence == Fence::Commit {
            2 + random.below(2)
        } else {
            3
        };
        let mut world = World::new(regions, promotion, *fence);
        // With fewer kinds, each comes often enough to meet itself.
        let mut kinds = vec![Command, Partition];
        kinds.extend(troubles.iter().filter(|_| random.one_in(2)));
        let calm = random.between(2, 8);

        for _ in 0..80 {
            if !random.one_in(calm) && search.go_on(&mut world) {
                continue;
            }
            let mut events = world.events_of(*random.pick(&kinds));
            if random.one_in(3) {
                events.extend(world.arrivals());
            }
            if !events.is_empty() {
                search.take(&mut world, *random.pick(&events));
            }
        }
        search.course_from(world, 0);
    }
    println!("TABLE: {seeds:>8} random walks through steps: {fences:?}");
}

#[test]
fn a_planned_switch_survives_any_trouble() {
    let expected = [
        "a fence spares the wait",
        "the evidence says that nothing is lost",
        "a step starts again",
        "a late step is carried out",
        "a late entry is refused",
        "an abort lifts the fence",
        "an abort comes too late",
        "a switch replaces a promotion",
        "failover",
        "retry",
        "skip",
    ];
    check(2, Promotion::AlwaysAsk, PLANNED, &[ANY], &expected);
    check(3, AUTOMATIC, PLANNED, &[ANY], &expected);
}

#[test]
#[ignore = "tier: changed"]
fn a_failover_survives_any_trouble() {
    let expected = [
        "writes are lost within the bound",
        "a skipped wait lets two regions write",
        "withdraw",
        "approve",
    ];
    check(2, PATIENT, OUTAGE, &[ANY], &expected);
    check(3, Promotion::Ask, OUTAGE, &[ANY], &expected);
}

#[test]
fn a_lease_that_was_shortened_is_waited_for() {
    let opening = [Event::SlowCommit, Event::ChangeLease, Event::Flip(0)];
    check(
        2,
        AUTOMATIC,
        &opening,
        &[&[LeaseLength, Election, LateEntry]],
        &["writes are lost within the bound"],
    );
}

#[test]
fn an_old_leaders_step_arrives_after_a_later_switch() {
    check(
        2,
        AUTOMATIC,
        PLANNED,
        &[&[Election], &[Command]],
        &["a late promotion is refused"],
    );
}

#[test]
fn a_fence_is_lifted_before_the_log_knows_it() {
    use Event::{Abort, Elect, LateCall, Propose, RunStep, Switch};
    let until_fenced = [Switch(1), Propose, RunStep, Propose, Propose, RunStep];
    let opening = [&until_fenced[..], &[Abort, Propose, Elect, LateCall(0)]].concat();
    let expected = ["an abort lifts the fence", "a late step is carried out"];
    check(
        2,
        AUTOMATIC,
        &opening,
        &[&[Partition], &[Command]],
        &expected,
    );
}

#[test]
#[ignore = "tier: changed"]
fn long_histories_keep_the_invariants() {
    walk(100, &[Fence::Commit], ANY);
}

#[test]
#[ignore = "tier: release"]
fn switches_survive_any_two_troubles() {
    for opening in [PLANNED, OUTAGE] {
        check(2, PATIENT, opening, &[ANY, ANY], &[]);
        check(3, Promotion::Ask, opening, &[ANY, ANY], &[]);
    }
}

#[test]
#[ignore = "tier: release"]
fn a_person_changes_course_twice_before_an_outage() {
    check(
        2,
        AUTOMATIC,
        PLANNED,
        &[&[Command], &[Command], &[Partition]],
        &[],
    );
}

#[test]
#[ignore = "tier: release"]
fn many_long_histories_keep_the_invariants() {
    walk(10_000, &[Fence::Commit], ANY);
}
