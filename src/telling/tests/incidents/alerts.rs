//! What a person reads on the phone. `tests/fixtures/alerts/situations.txt` has ten alerts, and what a reader made of each.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;

use super::world::{World, name};
use crate::*;
use quorate_rules::fixtures::steps::step;
use quorate_rules::*;

pub(super) const ALL: Range<usize> = 0..13;

fn settled(mut world: World) -> World {
    world.take_version();
    world.run(60);
    world.notices.clear();
    world
}

fn thirteen_services() -> World {
    settled(World::pair(ALL.end))
}

pub(super) fn server(region: u8, number: u8) -> IpAddr {
    Ipv4Addr::new(198, 51, region, number).into()
}

/// Each region has two servers, and needs one.
pub(super) fn on_shared_servers() -> World {
    settled(World::new(ALL.end, &["west", "east"], |service| {
        for (region, number) in service.regions.iter_mut().zip(0..) {
            let hosts = [1, 2].map(|host| Ipv4Addr::new(198, 51, number, host));
            let probe = |host: Ipv4Addr| Probe {
                address: Some(host.into()),
                ..region.probes[0].clone()
            };
            region.probes = hosts.map(probe).into();
            region.values = [(RecordType::A, hosts.map(RecordValue::A).into())].into();
            region.min_up = Some(1);
        }
    }))
}

/// What a chat gets in so many seconds.
fn alerts(world: &mut World, seconds: u64) -> Vec<Brief> {
    world.run(seconds);
    let is_for_chat = |notice: &Notice| match &notice.audience {
        Audience::All => true,
        Audience::Programs => false,
        Audience::People(summary) => summary.occasion != Occasion::Consequence,
    };
    let notices = world.notices.drain(..).map(|(_, notice)| notice);
    let briefs = notices.filter(is_for_chat).map(|it| *it.brief.unwrap());
    briefs.filter(|brief| !brief.is_repetition).collect()
}

fn last_alert(world: &mut World, seconds: u64) -> Brief {
    alerts(world, seconds).pop().unwrap()
}

fn titles(world: &mut World, seconds: u64) -> Vec<String> {
    let all = alerts(world, seconds).into_iter();
    all.map(|brief| brief.title).collect()
}

fn three_alerts_of_an_outage(services: usize) -> [Brief; 3] {
    let mut world = settled(World::pair(services));
    world.kill("west", 0..services);
    let mut all = alerts(&mut world, 210);
    world.revive("west", 0..services);
    all.extend(alerts(&mut world, 330));
    all.try_into().unwrap()
}

#[test]
fn an_outage_of_one_or_two_services_is_three_alerts_too() {
    for services in [1, 2] {
        let priorities = three_alerts_of_an_outage(services).map(|alert| alert.priority);
        assert_eq!(
            priorities,
            [Priority::Watch, Priority::Good, Priority::Good]
        );
    }
}

fn after(prepare: impl FnOnce(&mut World), mut world: World) -> Brief {
    prepare(&mut world);
    last_alert(&mut world, 90)
}

fn freeze(world: &mut World) {
    let freeze = Freeze {
        by: "ann".into(),
        reason: "a release".into(),
        until: None,
    };
    world.apply(Action::Freeze {
        service: None,
        freeze,
    });
}

fn with_database() -> World {
    settled(World::new(1, &["west", "east"], |service| {
        service.steps = vec![step("promote", StepPhase::Promote, InOutage::Need)];
    }))
}

/// Each alert with the truth: whether users suffer, and when a person must act.
fn ten_situations() -> [(&'static str, Brief, &'static str); 10] {
    let [begun, served, over] = three_alerts_of_an_outage(ALL.end);
    let standby = |world: &mut World| world.kill("east", ALL);
    let all_regions = |world: &mut World| {
        world.kill("east", ALL);
        world.run(30);
        world.kill("west", ALL);
    };
    let frozen = |world: &mut World| {
        freeze(world);
        world.kill("west", ALL);
    };
    let refused = |world: &mut World| {
        world.unwritable = ALL.map(name).collect();
        world.kill("west", ALL);
    };
    let database = |world: &mut World| world.kill("west", 0..1);
    let one_server = |world: &mut World| _ = world.dead_servers.insert(server(1, 1));
    let by_hand = |world: &mut World| world.switch(0, "east");
    [
        ("an outage begins", begun, "yes, never"),
        ("its users are served", served, "no, later"),
        ("it is over", over, "no, later"),
        (
            "the standby dies",
            after(standby, thirteen_services()),
            "no, later",
        ),
        (
            "all regions die",
            after(all_regions, thirteen_services()),
            "yes, now",
        ),
        (
            "a freeze holds the failover",
            after(frozen, thirteen_services()),
            "yes, now",
        ),
        (
            "the provider refuses",
            after(refused, thirteen_services()),
            "yes, now",
        ),
        (
            "a promotion needs approval",
            after(database, with_database()),
            "yes, now",
        ),
        (
            "a server of the standby dies",
            after(one_server, on_shared_servers()),
            "no, later",
        ),
        (
            "a person has switched",
            after(by_hand, thirteen_services()),
            "no, never",
        ),
    ]
}

/// An alert that changes needs a new reader.
#[test]
fn a_new_reader_has_understood_ten_alerts() {
    let fixture = include_str!("../../../../tests/fixtures/alerts/situations.txt");
    let read = fixture.split("\n== ").skip(1).map(str::trim_end);
    let word = |(situation, alert, truth): (&str, Brief, &str)| {
        let lines = alert.lines.join("\n");
        format!("{situation}\n{}\n{lines}\nreader: {truth}", alert.title)
    };
    let sent = ten_situations().map(word);
    assert!(read.eq(&sent), "== {}", sent.join("\n\n== "));
}

#[test]
fn a_dead_server_ends_no_outage_while_it_is_dead() {
    let mut world = on_shared_servers();
    world.dead_servers.insert(server(1, 1));
    let mut said = titles(&mut world, 120);
    world.dead_servers.insert(server(0, 1));
    said.extend(titles(&mut world, 330));
    let expected = [
        "Server 198.51.1.1 in region east is down for 13 services",
        "Server 198.51.0.1 is down: 13 services drop it",
        "Server 198.51.0.1 in region west is down for 13 services",
    ];
    assert_eq!(said, expected);
}

#[test]
fn an_alarm_is_sent_again_when_its_cause_changes() {
    let mut world = thirteen_services();
    freeze(&mut world);
    world.kill("west", ALL);
    let held = last_alert(&mut world, 90);
    assert_eq!(held.cause, "frozen");
    assert_eq!(titles(&mut world, 300), [""; 0]);

    world.kill("east", ALL);
    let said = titles(&mut world, 90);
    assert!(
        said.contains(&"All regions of 13 services are down".to_owned()),
        "{said:?}"
    );
}

#[test]
fn a_second_failure_soon_after_an_outage_has_its_own_figures() {
    let mut world = settled(World::pair(2));
    world.kill("west", 0..2);
    world.run(100);
    world.revive("west", 0..2);
    assert_eq!(last_alert(&mut world, 20).title, "Region west is up again");

    world.kill("west", 0..2);
    let said = titles(&mut world, 30);
    assert_eq!(said, ["Standby region west is down for app-0 and app-1"]);
    world.revive("west", 0..2);
    let end = last_alert(&mut world, 330);
    assert_eq!(end.lines[1], "The outage lasted 31 s. No user had errors.");
}

#[test]
fn a_region_that_returns_service_by_service_is_one_alert() {
    let mut world = thirteen_services();
    world.kill("west", ALL);
    alerts(&mut world, 60);
    world.revive("west", 0..9);
    let mut said = titles(&mut world, 8);
    world.revive("west", ALL);
    said.extend(titles(&mut world, 20));
    assert_eq!(said, ["Region west is up again"]);
}
