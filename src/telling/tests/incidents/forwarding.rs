//! Only the time in which forwarding was seen counts as served. west fails in second 32, and caches keep it until second 98.

use std::collections::BTreeSet;

use super::world::{World, name};

/// In second 40, after the failover.
fn forwarding_world() -> World {
    let mut world = World::pair(1);
    world.take_version();
    world.kill("west", 0..1);
    world.run(10);
    see(&mut world, true);
    world
}

fn see(world: &mut World, forwards: bool) {
    let service = &world.state.services()[&name(0)];
    let mut seen = world.state.servers_due_to_forward(service);
    seen.retain(|_| forwards);
    world.apply(world.state.news_of_forwarding(service, &seen).unwrap());
}

fn seconds_forwarded(world: &World) -> u64 {
    let service = &world.state.services()[&name(0)];
    let failover = service.switches().next().unwrap();
    world.state.time_forwarded(service, failover).as_secs()
}

#[test]
fn users_are_served_from_the_moment_that_it_is_seen() {
    let mut world = forwarding_world();
    world.run(10);
    assert_eq!(seconds_forwarded(&world), 10);
    world.run(70);
    assert_eq!([world.affected(1), seconds_forwarded(&world)], [8, 58]);
}

#[test]
fn users_suffer_again_when_it_stops() {
    let mut world = forwarding_world();
    world.run(20);
    see(&mut world, false);
    world.run(70);
    assert_eq!([world.affected(1), seconds_forwarded(&world)], [8 + 38, 20]);
}

#[test]
fn nobody_is_forwarded_while_no_quorum_answers() {
    let mut world = forwarding_world();
    world.run(5);
    world.elect(30);
    let service = &world.state.services()[&name(0)];
    assert_eq!(world.state.forwarded_servers(service), BTreeSet::new());
    world.run(70);
    assert_eq!([world.affected(1), seconds_forwarded(&world)], [8 + 53, 5]);
}
