//! Writes a log with the living core. It plays many random histories, and keeps the few that together reach the most.

mod cluster;
mod delivery;
mod dice;
mod files;
mod leader;
mod limits;
mod mistakes;
mod people;
mod probes;
mod scripts;
mod untimely;

use std::collections::BTreeSet;

use self::cluster::Cluster;
use crate::coverage;
use crate::fixture::History;

const CANDIDATES: u64 = 3_000;
/// With the length of a history, this sets the time of a replay.
const KEPT: usize = 60;

type Event = fn(&mut Cluster);

/// What can happen between two rounds of the leader, each with its weight.
const EVENTS: &[(usize, Event)] = &[
    (8, probes::change_health),
    (2, probes::disturb_node),
    (1, Cluster::elect),
    (1, people::change_members),
    (3, people::switch),
    (3, people::abort),
    (3, people::drain),
    (1, people::freeze),
    (2, people::change_rollout),
    (3, people::revise),
    (1, people::intervene),
    (1, people::administer),
    (1, people::restore),
    (3, delivery::change_outside),
    (4, mistakes::propose_switch),
    (2, mistakes::send_stray_command),
];

pub fn generate() -> Vec<History> {
    let mut candidates: Vec<_> = (0..CANDIDATES)
        .map(|seed| (seed, play(seed).into_facts()))
        .collect();
    let required = coverage::required();
    let worth = |fact: &String| match fact {
        _ if required.contains(fact) => 100,
        _ if fact.starts_with("state") || fact.starts_with("Refused") => 6,
        _ if fact.contains(" gets ") => 1,
        _ => 2,
    };

    let mut log = limits::histories();
    log.extend(scripts::histories());
    let mut reached: BTreeSet<_> = log.iter().flat_map(coverage::reached_by).collect();
    for _ in 0..KEPT {
        for (_, facts) in &mut candidates {
            facts.retain(|fact| !reached.contains(fact));
        }
        let (seed, facts) = candidates
            .iter()
            .max_by_key(|(_, facts)| facts.iter().map(worth).sum::<usize>())
            .unwrap();
        reached.extend(facts.iter().cloned());
        log.push(random_history(*seed));
    }
    log.extend(untimely::histories());
    log
}

pub fn random_history(seed: u64) -> History {
    play(seed).into_history(&format!("seed {seed}"), 1)
}

fn play(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    let dice = cluster.dice.clone();
    cluster.set_sites(dice.pick(&[
        "a", "a", "a", "a", "abc", "abc", "abc", "aab", "abcde", "aabbc",
    ]));
    people::apply_file(&mut cluster, files::random(&dice, "app"));
    if dice.percent(10) {
        people::apply_file(&mut cluster, files::random(&dice, "shop"));
    }

    // Each history lacks most kinds of events. With all of them, no long operation would reach its end.
    let mut events: Vec<Event> = vec![
        probes::change_health,
        probes::change_health,
        mistakes::propose_switch,
    ];
    for (weight, event) in EVENTS {
        if dice.percent(40) {
            events.extend(std::iter::repeat_n(event, *weight));
        }
    }
    let unrest = dice.pick(&[30, 50, 65]);
    let length = dice.pick(&[80, 120]);
    while cluster.len() < length {
        while cluster.len() > 5 && dice.percent(unrest) {
            dice.pick(&events)(&mut cluster);
        }
        cluster.pass_time();
        probes::report(&mut cluster);
        leader::work(&mut cluster);
        people::attend(&mut cluster);
    }
    cluster
}
