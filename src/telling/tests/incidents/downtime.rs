//! The availability of a service over thirteen months.

use super::world::{World, name};
use crate::*;

const DAY: u64 = 24 * 3_600;

fn one_service() -> World {
    let mut world = World::pair(1);
    world.take_version();
    world
}

pub(super) fn uptime(world: &World, seconds: u64) -> Uptime {
    let now = world.state.moment().wall;
    let service = &world.state.services()[&name(0)];
    world.state.uptime(service, now - seconds * 1_000..now)
}

/// Both regions die and return. Users are affected all that time.
fn outage(world: &mut World, seconds: u64) {
    world.kill("east", 0..1);
    world.run(10);
    world.kill("west", 0..1);
    world.run(seconds);
    world.revive("west", 0..1);
    world.revive("east", 0..1);
    world.run(10);
}

#[test]
fn an_outage_counts_for_thirteen_months_and_through_snapshots() {
    let mut world = one_service();
    outage(&mut world, 100);
    for _ in 0..13 {
        world.skip(30 * DAY);
        world.elect(0);
        world.run(200);
    }
    outage(&mut world, 40);

    let down = |days| uptime(&world, days * DAY).down.as_secs();
    assert_eq!([down(29), down(391), down(500)], [40, 140, 140]);

    world.skip(10 * DAY);
    world.run(200);
    assert_eq!(uptime(&world, 500 * DAY).down.as_secs(), 40);
}

#[test]
fn time_without_a_quorum_is_neither_up_nor_down_and_moves_no_outage() {
    let mut world = one_service();
    let began = world.state.moment().wall + 9_000;
    outage(&mut world, 100);
    world.elect(600);
    world.run(10);

    let day = uptime(&world, DAY);
    assert_eq!([day.down.as_secs(), day.unwatched.as_secs()], [100, 600]);
    // Of 160 s with a quorum.
    assert_eq!(day.millionths(), Some(375_000));
    let service = &world.state.services()[&name(0)];
    let around = world.state.uptime(service, began..began + 105_000);
    assert_eq!(around.down, day.down);
}
