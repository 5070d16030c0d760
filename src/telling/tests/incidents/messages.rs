//! What people and programs get when many services have the same trouble.

use std::collections::BTreeSet;

use super::world::{World, name};
use crate::*;
use quorate_rules::*;

/// There is one post for each pattern, and it has the pattern's parts between `…`.
#[track_caller]
fn expect_posts(world: &mut World, patterns: &[&str]) {
    let posts = world.posts();
    assert_eq!(posts.len(), patterns.len(), "{posts:#?}");
    for (post, pattern) in posts.iter().zip(patterns) {
        assert!(
            pattern.split('…').all(|part| post.contains(part)),
            "{post} lacks {pattern}"
        );
        assert!(post.len() < 1_900, "a chat would get two posts: {post}");
    }
}

/// Two services have no standby, two are stuck, and the leader changes in the middle.
fn outage_and_way_back(count: usize) {
    let mut world = World::new(count, &["west", "east"], |service| {
        service.policy.failback = Failback::Automatic;
    });
    world.kill("east", 0..2);
    world.run(10);
    world.posts();
    let up_to = world.state.notices().last_index();
    world.apply(Action::NoticesDelivered {
        channel: "slow".into(),
        up_to,
    });

    world.unwritable = [name(2), name(3)].into();
    world.kill("west", 0..count);
    world.run(7);
    world.elect(2);
    world.run(44);
    let has_consequence = |notice: &Notice| matches!(&notice.audience, Audience::People(it) if it.topics.contains("not-protected"));
    assert!(world.notices.iter().any(|(_, it)| has_consequence(it)));
    world.unwritable.clear();
    world.revive("west", 0..count);
    world.run(10);
    world.revive("east", 0..2);
    world.run(10);
    world
        .notices
        .retain(|(_, it)| !it.text.contains("outage of region east"));
    world.skip(3_600);
    world.run(14);
    expect_posts(
        &mut world,
        &[
            &format!(
                "⚠ users of 4 services get errors; region west is down for {count} services…ALL regions are down: app-0, app-1;…not answer that yet: app-2, app-3;…DNS answers east: app-10,…not protected…timeout"
            ),
            "⚠ users of 4 services get errors; failover blocked: app-0, app-1; records stuck: app-2, app-3;…REFUSED",
            "✔ the outage of region west is over…users were affected…✔ \"failover blocked\" is over",
            "✔ switch to west (failback), and DNS answers it",
        ],
    );
    assert!(world.state.notices().groups().is_empty());

    // A webhook that was down all the time still gets everything.
    let pending = world.state.notices().pending("slow");
    let pending: Vec<_> = pending
        .filter(|it| it.audience == Audience::Programs)
        .collect();
    let count_of = |word| pending.iter().filter(|it| it.topic.word() == word).count();
    assert_eq!(
        [count_of("region-down"), count_of("switch")],
        [2 * count + 2, 4 * (count - 2)]
    );
    let keys: BTreeSet<_> = pending.iter().map(|it| it.index).collect();
    assert_eq!(keys.len(), pending.len());
}

#[test]
fn an_outage_of_a_hundred_services_is_four_posts() {
    outage_and_way_back(100);
}

#[test]
#[ignore = "tier: release"]
fn an_outage_of_a_thousand_services_is_four_posts() {
    outage_and_way_back(1_000);
}

#[test]
fn one_service_among_many_is_reported_at_once_in_its_own_words() {
    let mut world = World::pair(6);
    world.kill("west", 0..1);
    world.run(6);
    expect_posts(
        &mut world,
        &[
            "⚠ app-0: users are sent to a dead region; region west is down (seen from a, b and c): timeout; see `quoratectl explain app-0`\n⚠ failover app-0: west -> east",
        ],
    );
    world.run(40);
    expect_posts(
        &mut world,
        &[
            "✔ app-0: DNS answers east",
            "⚠ app-0: users would not be moved in an outage; not protected",
        ],
    );
}

#[test]
fn the_first_service_waits_for_one_whose_probes_fail_too() {
    let mut world = World::pair(2);
    world.kill("east", 0..2);
    world.run(60);
    expect_posts(
        &mut world,
        &[
            "⚠ users have one region less; region east is down for 2 services; only a standby, traffic stays in west: app-0, app-1; not protected",
        ],
    );
    world.revive("east", 0..2);
    world.run(60);
    expect_posts(&mut world, &["✔ …no users were affected"]);
}

#[test]
fn the_only_stuck_service_of_an_outage_has_its_own_alarm_on_time() {
    let mut world = World::pair(6);
    world.unwritable.insert(name(0));
    world.kill("west", 0..6);
    world.run(16);
    expect_posts(
        &mut world,
        &[
            "⚠ users …; region west is down",
            "⚠ app-0: users are sent to a dead region; a record cannot be read or written: REFUSED",
        ],
    );
}

#[test]
fn two_regions_are_two_incidents_and_one_alarm() {
    let mut world = World::pair(6);
    world.kill("west", 0..6);
    world.kill("east", 0..6);
    world.run(60);
    expect_posts(
        &mut world,
        &[
            "⚠ users of 6 services get errors; region east is down…; region west is down…ALL regions",
            "⚠ users …; failover blocked",
        ],
    );
    world.elect(5);
    world.run(60);
    expect_posts(&mut world, &[]);
}

#[test]
fn a_region_that_flaps_is_resolved_when_it_stays_up() {
    let mut world = World::pair(4);
    for _ in 0..10 {
        world.kill("west", 0..4);
        world.run(40);
        world.revive("west", 0..4);
        world.run(40);
    }
    expect_posts(
        &mut world,
        &[
            "⚠ users …; region west",
            "✔ the outage",
            "⚠ …again and again",
        ],
    );
    world.skip(300);
    expect_posts(&mut world, &["✔ the outage"]);
}

#[test]
fn a_service_that_fails_later_or_stays_down_is_an_update() {
    let mut world = World::pair(20);
    world.kill("west", 0..19);
    world.run(20);
    world.kill("west", 19..20);
    world.run(20);
    world.revive("west", 1..20);
    world.run(70);
    expect_posts(
        &mut world,
        &[
            "down for 19 services",
            "down for 20 services…east: app-19,",
            "⚠ users …; region west is down for 1 service;…east: app-0;…up again",
        ],
    );
}

#[test]
fn services_that_stay_unprotected_after_the_outage_are_reported() {
    let mut world = World::pair(2);
    world.kill("east", 0..2);
    world.run(60);
    world.posts();
    world.failing_checks.extend((0..2).map(name));
    world.revive("east", 0..2);
    world.run(70);
    let posts = world.posts().concat();
    let (_, aftermath) = posts.split_once("✔ the outage").expect(&posts);
    assert!(
        aftermath.contains("⚠ users would not be moved in an outage; not protected: app-0, app-1"),
        "{posts}"
    );
}

#[test]
fn a_shell_loop_floods_nobody() {
    let mut world = World::pair(20);
    for number in 0..20 {
        world.switch(number, "east");
        world.run(1);
    }
    world.run(10);
    let posts = world.posts();
    assert!(posts.len() <= 7, "{posts:#?}");
    assert!(
        posts
            .last()
            .unwrap()
            .starts_with("✔ switch to east (manual), and DNS answers it")
    );
}

#[test]
fn a_switch_that_is_undone_before_the_summary_is_still_named() {
    let mut world = World::pair(3);
    world.take_version();
    world.posts();
    for to in ["east", "west"] {
        (0..3).for_each(|number| world.switch(number, to));
        world.run(2);
    }
    world.run(20);
    expect_posts(
        &mut world,
        &[
            "switch to west (manual), and DNS answers it: app-0, app-1, app-2;…switch to east (manual), and a newer one replaced it: app-0, app-1, app-2;",
        ],
    );
}

#[test]
fn the_end_of_an_alarm_shares_a_post_with_the_switches_that_it_held() {
    let mut world = World::pair(6);
    world.unwritable = (0..6).map(name).collect();
    world.kill("west", 0..6);
    world.run(60);
    world.unwritable.clear();
    world.run(60);
    expect_posts(
        &mut world,
        &[
            "⚠ users …; region west",
            "⚠ users …; records stuck",
            "DNS answers east…✔ \"records stuck",
        ],
    );
}

#[test]
fn one_of_three_active_regions_leaves_and_joins() {
    let mut world = World::active_active(4, 2);
    world.kill("east", 0..4);
    world.run(100);
    world.revive("east", 0..4);
    world.run(120);
    expect_posts(
        &mut world,
        &[
            "⚠ users …; region east is down for 4 services; switched, and DNS answers west + north…not protected",
            "✔ the outage of region east…affected for up to 1 m 6 s",
            "✔ switch to west + east + north (join)",
        ],
    );
    let causes: Vec<_> = world.impact(1).moves.iter().map(|it| &it.cause).collect();
    assert_eq!(causes, ["leave", "join"]);
    assert!(world.impact(1).is_partial);
}

#[test]
fn a_dead_region_that_min_active_keeps_is_an_alarm_and_affects_users() {
    let mut world = World::active_active(2, 2);
    world.kill("east", 0..2);
    world.run(20);
    world.kill("north", 0..2);
    world.run(101);
    assert!(
        world
            .notices
            .iter()
            .all(|(_, it)| !it.text.contains("ALL regions"))
    );
    expect_posts(
        &mut world,
        &[
            "⚠ users …; region east",
            "⚠ users …; region north…STILL there, held by the rule `min-active`",
            "⚠ users …; failover blocked",
        ],
    );
    assert_eq!(world.affected(2), 100);
    assert_eq!(world.impact(2).held_by, Some(Rule::MinActive));
}

#[test]
fn a_drain_is_two_posts_and_the_last_resort_is_said() {
    let mut world = World::pair(20);
    let region: RegionName = "west".parse().unwrap();
    world.apply(Action::Drain {
        region: region.clone(),
        by: "ann".into(),
        reason: "new racks".into(),
        lasts: None,
    });
    world.run(130);
    expect_posts(
        &mut world,
        &[
            "⚠ …west…ann…new racks",
            "✔ switch to east (drain), and DNS answers it",
        ],
    );
    assert!(world.state.incidents().is_empty());

    world.kill("east", 0..20);
    world.run(20);
    world.apply(Action::Undrain { region });
    world.run(1);
    expect_posts(
        &mut world,
        &[
            "the DRAINED region west took over as the last resort: app-0",
            "✔ region west is not drained",
        ],
    );
}

#[test]
fn a_freeze_is_no_news_after_an_outage() {
    let mut world = World::pair(40);
    let freeze = Freeze {
        by: "ann".into(),
        reason: "a release".into(),
        until: None,
    };
    world.apply(Action::Freeze {
        service: Some(name(0)),
        freeze,
    });
    world.kill("west", 0..40);
    world.run(30);
    world.switch(0, "east");
    world.run(60);
    world.posts();

    world.revive("west", 0..40);
    world.run(120);
    expect_posts(&mut world, &["✔ the outage of region west is over"]);
    let open: Vec<_> = world.state.notices().open().map(Topic::key).collect();
    assert_eq!(open, ["frozen/app-0"]);
}
