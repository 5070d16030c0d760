//! The figures from cluster version 1 on, over longer times than the simulation plays. The first probe fails in second 32.

use super::world::{World, name, second_of};
use crate::incident::stored::StoredIncidents;
use crate::*;
use quorate_rules::*;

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
    let record = world.state.services()[&name(0)].config().records[0].clone();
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
                .resolver_seconds(&world.state.services()[&name(0)]),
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
    assert_eq!(world.state.outages().services[&name(0)].ledgers.len(), 1);
    world.revive("east", 0..1);
    world.run(600);
    assert_eq!(world.state.outages().services[&name(0)].ledgers.len(), 0);
}

#[test]
fn a_relapse_has_its_own_cause() {
    let mut world = World::pair(6);
    world.take_version();
    for reason in ["database", "redis"] {
        world.reason = reason;
        world.kill("east", 0..6);
        world.run(90);
        let posts = world.posts().concat();
        assert!(
            posts.contains(&format!("one probe says: {reason}")),
            "{posts}"
        );
        world.revive("east", 0..6);
        world.run(90);
    }
    world.run(600);
    let waves = world.impact(1).first_waves();
    let reasons: Vec<_> = waves.iter().map(|it| &it.dead_targets[0].reason).collect();
    assert_eq!(reasons, ["database", "redis"]);
}

#[test]
fn an_incident_has_the_standstills_of_its_own_time() {
    let mut world = world();
    world.elect(10);
    world.run(10);
    world.kill("west", 0..1);
    for seconds in [25, 2] {
        world.elect(seconds);
        world.run(10);
    }
    let standstills = world.state.standstills(&world.state.incidents()[&1]);
    let seconds: Vec<_> = standstills
        .map(|(from, until)| [from, until].map(second_of))
        .collect();
    assert_eq!(seconds, [[50, 75]]);
}

#[test]
fn the_time_that_resolvers_need_counts_down() {
    let mut world = world();
    world.switch(0, "east");
    for left in [33, 3, 0] {
        world.run(30);
        let service = &world.state.services()[&name(0)];
        let time = world
            .state
            .time_to_follow(service, &"west".parse().unwrap(), None);
        assert_eq!(time.unwrap().as_secs(), left);
    }
}

fn world_with_servers() -> (World, [std::net::Ipv4Addr; 3]) {
    let servers = [1, 2, 3].map(|last| std::net::Ipv4Addr::new(198, 51, 100, last));
    let mut world = World::new(1, &["west", "east"], |service| {
        let west = &mut service.regions[0];
        let probe = west.probes[0].clone();
        west.probes = servers
            .map(|it| Probe {
                address: Some(it.into()),
                ..probe.clone()
            })
            .into();
        west.values = [(RecordType::A, servers.map(RecordValue::A).into())].into();
        west.min_up = Some(1);
    });
    world.take_version();
    (world, servers)
}

#[test]
fn all_users_are_affected_if_the_only_server_of_a_shortened_record_dies() {
    let (mut world, [only, ..]) = world_with_servers();
    let service = &world.state.services()[&name(0)];
    let west = &service.config().regions[0].name;
    let change = OutsideChange {
        what: "it has one address".into(),
        region: None,
        is_foreign: false,
        targets: vec![
            TargetName::region(west),
            TargetName::server(west, only.into()),
        ],
        is_elsewhere: false,
        is_out_of_reach: false,
        unpublished: vec![],
    };
    world.apply(Action::Delivery {
        service: name(0),
        epoch: service.epoch(),
        reports: vec![(
            service.config().records[0].clone(),
            RecordReport::Changed(change),
        )],
    });
    world.dead_servers.insert(only.into());
    world.run(20);
    assert!(!world.impact(1).is_partial);

    let (mut untouched, [first, ..]) = world_with_servers();
    untouched.dead_servers.insert(first.into());
    untouched.run(20);
    assert!(untouched.impact(1).is_partial);
}

#[test]
fn servers_that_die_in_turn_have_their_own_times() {
    let (mut world, servers) = world_with_servers();
    for server in servers {
        world.dead_servers.insert(server.into());
        world.run(100);
        let freeze = Freeze {
            by: "ann".into(),
            reason: "release".into(),
            until: None,
        };
        world.apply(Action::Freeze {
            service: None,
            freeze,
        });
    }
    world.run(600);

    // The records did without the first server, so its incident was over.
    let waves = [1, 2].map(|id| world.impact(id).first_waves()).concat();
    let facts = |it: &DeadTarget| {
        (
            it.server,
            [it.failed, it.verdict.unwrap()].map(second_of),
            it.held_by,
        )
    };
    let dead_targets: Vec<_> = waves
        .iter()
        .flat_map(|it| &it.dead_targets)
        .map(facts)
        .collect();
    assert_eq!(
        dead_targets,
        [
            (Some(servers[0].into()), [32, 36], None),
            (Some(servers[1].into()), [132, 136], Some(Rule::Frozen)),
            (None, [232, 236], None),
        ]
    );
    let ends: Vec<_> = waves.iter().map(|it| it.is_worked_around).collect();
    assert_eq!(ends, [true, false]);
}

#[test]
fn an_incident_stops_growing_however_often_its_region_fails() {
    let mut world = World::pair(1);
    world.take_version();
    let mut most_bytes_in_fifty_outages = || {
        let mut most = 0;
        for _ in 0..50 {
            world.kill("east", 0..1);
            world.run(8);
            world.revive("east", 0..1);
            world.run(8);
            let mut bytes = vec![];
            let stored = StoredIncidents::of(&world.state.incidents, world.state.outages());
            ciborium::into_writer(&stored, &mut bytes).unwrap();
            most = bytes.len().max(most);
        }
        most
    };
    let earlier = most_bytes_in_fifty_outages();
    let later = most_bytes_in_fifty_outages();
    assert!(
        later < earlier + earlier / 10,
        "{earlier} bytes, then {later}"
    );
}

#[test]
fn a_failover_after_the_removal_of_a_site_is_part_of_its_incident() {
    let mut world = World::new(1, &["west", "east"], |service| {
        service.policy.quorum = Quorum::All;
    });
    world.take_version();
    world.dissenter = Some(3);
    world.kill("west", 0..1);
    world.run(20);
    assert_eq!(world.state.incidents().len(), 0);

    let mut voters = world.state.voters().clone();
    voters.remove(&3);
    world.state.set_voters(world.state.position(), voters);
    world.second += 1;
    world.apply(Action::Authorise(world.state.due().remove(0)));
    world.run(20);
    assert_eq!(second_of(world.impact(1).first_failure), 50);
    assert_eq!(world.impact(1).moves.len(), 1);
}

#[test]
fn a_dead_address_that_a_new_file_replaces_counts_until_its_ttl_is_over() {
    let mut world = world();
    world.kill("west", 0..1);
    world.kill("east", 0..1);
    world.run(20);

    let mut service = world.state.services()[&name(0)].config().clone();
    let new = [RecordValue::A([192, 0, 2, 99].into())].into();
    service.regions[0].values.insert(RecordType::A, new);
    world.apply(Action::ApplyService {
        confirmed: world.state.effect(&service).digest(),
        service: Box::new(service),
        source: String::new(),
        by: "bob".into(),
    });
    world.revive("west", 0..1);
    world.run(600);

    // The new address is written in second 51, and both nameservers answer it in second 53.
    assert_eq!(world.affected(1).max(world.affected(2)), 53 + 60 - 32);
}
