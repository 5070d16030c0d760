//! What a deploy leaves in the chat, the incidents and the availability.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::alerts::{ALL, on_shared_servers, server};
use super::downtime::uptime;
use super::world::{World, name};
use quorate_rules::*;

fn thirteen_services() -> World {
    let mut world = World::pair(ALL.end);
    world.take_version();
    world.run(60);
    world.posts();
    world
}

fn begin(world: &mut World, job: u64, services: Range<usize>) {
    world.apply(Action::BeginDeploy {
        services: services.map(name).collect(),
        id: DeployId(job),
        freeze: Freeze {
            by: "ci".into(),
            reason: "release 12".into(),
            until: None,
        },
        lasts: Duration::from_mins(15),
    });
}

fn finish(world: &mut World, job: u64, services: Range<usize>) {
    world.apply(Action::FinishDeploy {
        services: services.map(name).collect(),
        id: DeployId(job),
        by: "ci".into(),
    });
    let is_held = |world: &World| {
        let services = world.state.services().values();
        let mut deploys = services.flat_map(ServiceState::deploys);
        deploys.any(|deploy| deploy.id == Some(DeployId(job)))
    };
    while is_held(world) {
        world.run(1);
    }
}

fn restart(world: &mut World, services: Range<usize>, seconds: u64) {
    world.kill("west", services.clone());
    world.run(seconds);
    world.revive("west", services);
}

#[track_caller]
fn expect_one_line_and_no_outage(world: &mut World) {
    world.run(600);
    let posts = world.posts();
    assert_eq!(posts.len(), 1, "{posts:#?}");
    let line = "✔ deploy by ci: release 12; it has ended for 13 services: app-0, app-1, ";
    assert!(posts[0].starts_with(line), "{}", posts[0]);
    assert_eq!(posts[0].lines().count(), 1);
    assert_eq!(world.state.incidents().len(), 0);
    assert_eq!(world.availability(3_600).1, 0);
}

#[test]
fn one_command_for_thirteen_services_is_one_line() {
    let mut world = thirteen_services();
    begin(&mut world, 1, ALL);
    restart(&mut world, ALL, 25);
    world.elect(1);
    finish(&mut world, 1, ALL);
    expect_one_line_and_no_outage(&mut world);
}

#[test]
fn thirteen_nested_commands_are_one_line() {
    let mut world = thirteen_services();
    for (job, service) in (1..).zip(ALL) {
        begin(&mut world, job, service..service + 1);
        world.run(1);
    }
    restart(&mut world, ALL, 25);
    for (job, service) in (1..).zip(ALL) {
        finish(&mut world, job, service..service + 1);
    }
    expect_one_line_and_no_outage(&mut world);
}

#[test]
fn thirteen_commands_in_a_loop_are_one_line() {
    let mut world = thirteen_services();
    for (job, service) in (1..).zip(ALL) {
        begin(&mut world, job, service..service + 1);
        restart(&mut world, service..service + 1, 12);
        finish(&mut world, job, service..service + 1);
    }
    expect_one_line_and_no_outage(&mut world);
}

#[test]
fn a_long_deploy_is_announced_before_its_end() {
    let mut world = thirteen_services();
    begin(&mut world, 1, ALL);
    world.run(700);
    finish(&mut world, 1, ALL);
    world.run(10);
    let posts = world.posts();
    assert_eq!(posts.len(), 2, "{posts:#?}");
    assert!(posts[0].contains("it goes on, and stops automatic switches of 13 services"));
}

#[test]
fn an_outage_that_outlasts_the_deploy_counts_from_its_first_failure() {
    let mut world = thirteen_services();
    begin(&mut world, 1, ALL);
    let killed_at = world.second;
    world.kill("west", 0..1);
    world.run(25);
    finish(&mut world, 1, ALL);
    world.run(10);

    let hit: BTreeSet<_> = world.state.incidents()[&1].services.keys().collect();
    assert_eq!(hit, [&name(0)].into());
    assert!(world.affected(1) + 2 >= world.second - killed_at);
}

#[test]
fn a_restart_is_no_relapse_of_the_outage_before_it() {
    let mut world = thirteen_services();
    world.kill("east", 0..1);
    world.run(30);
    world.revive("east", 0..1);
    world.run(30);
    let before = world.impact(1).clone();

    begin(&mut world, 1, ALL);
    world.kill("east", 0..1);
    world.run(25);
    world.revive("east", 0..1);
    finish(&mut world, 1, ALL);
    world.run(30);
    let after = world.impact(1);
    assert_eq!(
        (after.ended, after.relapses, after.later_waves()),
        (before.ended, 0, 0)
    );
}

#[test]
fn the_downtime_of_a_deploy_stands_apart() {
    let mut world = thirteen_services();
    begin(&mut world, 1, ALL);
    restart(&mut world, ALL, 24);
    finish(&mut world, 1, ALL);
    for pause in [10, 40 * 24 * 3_600] {
        world.skip(pause);
        world.run(20);
        let found = uptime(&world, 50 * 24 * 3_600);
        assert_eq!([found.planned.as_secs(), found.down.as_secs()], [24, 0]);
        assert_eq!(found.millionths(), Some(1_000_000));
    }
}

#[test]
fn an_outage_soon_after_a_deploy_and_a_dead_server_has_its_own_length() {
    let mut world = on_shared_servers();
    begin(&mut world, 1, ALL);
    restart(&mut world, ALL, 24);
    finish(&mut world, 1, ALL);
    world.run(120);
    world.dead_servers.insert(server(0, 1));
    world.run(90);
    world.dead_servers.clear();
    world.run(120);
    restart(&mut world, ALL, 210);
    world.run(600);

    let now = world.state.moment();
    let incidents = world.state.incidents().values();
    let lengths: Vec<_> = incidents.map(|it| it.down_time(now).as_secs()).collect();
    // Users had the dead server until the TTL had passed.
    assert_eq!(lengths, [67, 211]);
    assert_eq!(world.impact(2).set_ttl, None);
}
