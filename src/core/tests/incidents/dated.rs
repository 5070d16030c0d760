//! The figures from cluster version 1 on, over longer times than the simulation plays. The first probe fails in second 32.

use super::world::{World, name, second_of};

fn world() -> World {
    let mut world = World::pair(1);
    world.take_version();
    world
}

#[test]
fn an_outage_long_before_the_next_leader_has_its_incident() {
    let mut world = world();
    world.kill("west", 0..1);
    world.elect(40);
    world.revive("west", 0..1);
    world.elect(3_600);
    world.run(600);

    let impact = world.impact(1);
    assert_eq!(
        [impact.first_failure, impact.ended.unwrap()].map(second_of),
        [32, 72]
    );
    assert_eq!(impact.first_waves()[0].verdict, None);
    assert_eq!(impact.reason, "timeout");
    assert_eq!(world.affected(1), 40);
    assert_eq!(world.state.incidents().len(), 1);
}

#[test]
fn the_sum_of_many_waves_stays_exact() {
    let mut world = world();
    world.kill("east", 0..1);
    world.run(10);
    for _ in 0..60 {
        world.kill("west", 0..1);
        world.run(10);
        world.revive("west", 0..1);
        world.run(10);
    }
    world.run(600);
    assert_eq!(
        [world.impact(2).later_waves(), world.impact(2).relapses],
        [59; 2]
    );
    assert_eq!([world.affected(2), world.availability(86_400).1], [600; 2]);
    assert_eq!(world.impact(1).later_waves(), 0);
}

#[test]
fn an_outage_goes_on_when_the_cluster_takes_the_version() {
    let mut world = World::pair(1);
    world.kill("west", 0..1);
    world.run(20);
    world.take_version();
    world.run(600);
    assert_eq!(world.affected(1), 28 + 60 - 22);
    assert_eq!(world.impact(1).later_waves(), 0);
}

#[test]
fn a_ttl_that_was_set_outside_counts_until_it_has_run_out() {
    let mut world = world();
    let record = world.state.services[&name(0)].config().records[0].clone();
    assert_eq!(world.state.news_of_ttl(&name(0), &record, 60), None);
    for ttl in [900, 60] {
        world.apply(world.state.news_of_ttl(&name(0), &record, ttl).unwrap());
    }
    world.kill("west", 0..1);
    for left in [400, 60] {
        world.run(500);
        assert_eq!(
            world
                .state
                .resolver_seconds(&world.state.services[&name(0)]),
            left
        );
    }
    assert_eq!(world.affected(1), 30 + 900 - 32);
}

#[test]
fn the_book_forgets_the_failures_of_an_outage_that_is_over() {
    let mut world = world();
    world.kill("east", 0..1);
    world.run(10);
    assert_eq!(world.state.incidents.tracks[&name(0)].ledgers.len(), 1);
    world.revive("east", 0..1);
    world.run(600);
    assert_eq!(world.state.incidents.tracks[&name(0)].ledgers.len(), 0);
}
