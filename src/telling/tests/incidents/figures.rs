//! What an incident says about times and users. Each world is 20 s old at first, so the first probe fails in second 22.

use quorate_rules::{Action, Rule};

use super::world::{World, name, second_of};

const DAY: u64 = 86_400;

#[test]
fn users_are_affected_from_the_first_failed_probe_to_the_last_nameserver_and_the_ttl() {
    let mut world = World::pair(1);
    world.kill("west", 0..1);
    world.run(20);
    assert_eq!(world.affected(1), 18, "the future does not count");
    world.skip(1_000);
    world.revive("west", 0..1);
    world.run(4);
    world.skip(1_000);
    world.switch(0, "west");
    world.run(4);
    world.switch(0, "east");

    let impact = world.impact(1);
    let [failover, back] = &impact.moves[..] else {
        panic!("{:?}", impact.moves);
    };
    let [ns1, ns2] = [0, 1].map(|i| failover.nameservers[i].at.unwrap());
    let moments = [
        impact.first_failure,
        impact.verdict,
        failover.decided,
        ns1,
        ns2,
        impact.ended.unwrap(),
    ];
    assert_eq!(moments.map(second_of), [22, 26, 26, 27, 28, 1_044]);
    assert_eq!(back.by, "ann");
    assert_eq!(world.affected(1), 28 + 60 - 22);
    assert_eq!(world.availability(DAY), (2_048, 66));
    assert_eq!(world.availability(2_000), (2_000, 40));
}

#[test]
fn the_region_s_return_cuts_the_ttl_short() {
    let mut world = World::pair(1);
    world.kill("west", 0..1);
    world.run(20);
    world.revive("west", 0..1);
    world.run(100);
    assert_eq!(world.affected(1), 44 - 22);
}

#[test]
fn a_total_outage_has_no_switch_and_counts_once() {
    let mut world = World::pair(1);
    world.kill("east", 0..1);
    world.run(10);
    world.kill("west", 0..1);
    world.run(240);
    world.revive("west", 0..1);
    world.run(10);
    assert_eq!([world.affected(1), world.affected(2)], [0, 242]);
    assert_eq!(world.impact(2).moves, []);
    assert_eq!(world.impact(2).held_by, Some(Rule::CandidateUp));
    assert_eq!(world.availability(DAY).1, 242);
}

#[test]
fn two_outages_that_overlap_count_once_in_the_availability() {
    let mut world = World::new(1, &["west", "east", "north"], |_| {});
    world.kill("west", 0..1);
    world.run(30);
    world.kill("east", 0..1);
    world.run(100);
    assert_eq!([world.affected(1), world.affected(2)], [66, 66]);
    assert_eq!(world.availability(DAY).1, 96);
}

#[test]
fn a_decision_helps_no_user_until_it_is_written() {
    let mut world = World::pair(1);
    world.unwritable.insert(name(0));
    world.kill("west", 0..1);
    world.run(202);
    assert_eq!(world.affected(1), 200);

    world.apply(Action::RemoveService { service: name(0) });
    world.run(10);
    assert!(world.impact(1).is_removed);
    assert_eq!(world.affected(1), 200);
}

#[test]
fn resolvers_keep_a_region_that_was_left_just_before_it_died() {
    let mut world = World::pair(1);
    world.switch(0, "east");
    world.run(10);
    world.kill("west", 0..1);
    world.run(100);
    assert_eq!(world.affected(1), 23 + 60 - 32);
}

#[test]
fn the_time_without_a_leader_counts() {
    // The first failure is logged by the old leader, or by none.
    for with_leader in [2, 0] {
        let mut world = World::pair(1);
        world.kill("west", 0..1);
        world.run(with_leader);
        world.elect(301 - with_leader);
        world.run(100);
        assert_eq!(second_of(world.impact(1).first_failure), 22);
        assert_eq!(world.affected(1), 324 + 60 - 22);
    }
}

#[test]
fn flapping_is_one_incident_whose_sum_stays_exact() {
    let mut world = World::pair(1);
    world.kill("east", 0..1);
    world.run(10);
    for _ in 0..50 {
        world.kill("west", 0..1);
        world.run(10);
        world.revive("west", 0..1);
        world.run(10);
    }
    assert_eq!(world.state.incidents().len(), 2);
    assert_eq!(world.impact(2).relapses, 49);
    let relapses = &world.impact(2).first_relapses;
    assert_eq!(
        (
            relapses.len(),
            relapses[1].verdict.since(relapses[0].verdict).as_secs()
        ),
        (4, 20)
    );
    assert_eq!([world.affected(2), world.availability(DAY).1], [50 * 12; 2]);
}

#[test]
fn a_forgotten_service_keeps_its_own_incident_while_old_ones_are_dropped() {
    let mut world = World::pair(2);
    world.kill("east", 1..2);
    world.run(10);
    for _ in 0..210 {
        world.skip(600);
        world.kill("east", 0..1);
        world.run(6);
        world.revive("east", 0..1);
        world.run(4);
    }
    let numbers: Vec<_> = world.state.incidents().keys().copied().collect();
    assert_eq!(numbers, [1].into_iter().chain(13..=211).collect::<Vec<_>>());
}
