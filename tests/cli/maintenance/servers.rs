//! Single servers: their drains, and the question before one joins a record.

use quorate::api::{
    http::Answers,
    metrics::{Counters, NodeAnswers},
};
use quorate::rules::{Epoch, RecordValue, RrSet};

use super::{EU_1, EU_2, World, file};
use crate::page::fleet;
use crate::page::overview::expect;

fn drain(address: &str) -> String {
    format!("server drain {address} --reason disks --wait 0s")
}

#[track_caller]
fn assert_metric(world: &World, wanted: &str) {
    let counters = Counters::default();
    let text = NodeAnswers::new(world.fake.clone(), counters)
        .metrics()
        .collect::<String>();
    assert!(
        text.lines().any(|line| line == wanted),
        "{wanted} is not in:\n{text}"
    );
}

#[tokio::test]
async fn a_drain_needs_a_known_address() {
    let world = World::of([file("app", "")]).await;
    world
        .ctl(&drain("203.0.113.12"))
        .await
        .ends(4)
        .complains("quoratectl server list");
}

#[tokio::test]
async fn a_drained_server_is_shown_everywhere_and_the_last_one_stays() {
    let world = World::of([file("app", "")]).await;
    world
        .ctl(&drain(EU_2))
        .await
        .ends(14)
        .shows("to other servers of eu: app");
    assert_metric(
        &world,
        &format!("quorate_server_drain_remaining{{address=\"{EU_2}\"}} 1"),
    );
    fleet::lead(&world.fake);
    assert_metric(
        &world,
        &format!("quorate_server_drain_remaining{{address=\"{EU_2}\"}} 0"),
    );

    world
        .ctl("server list")
        .await
        .shows("is drained: all services have left");
    world
        .ctl("verdict get app")
        .await
        .shows("is drained by ada: disks");
    let row = expect(&world.fake, "warning", "app has a warning.").await;
    assert_eq!(row["note"], format!("eu serves without {EU_2}"));

    let last = world.ctl(&drain(EU_1)).await.ends(14);
    last.shows("cannot move: app");
    last.complains("every probe of eu tests a drained server");
}

#[tokio::test]
async fn a_dead_server_that_a_freeze_holds_is_urgent_and_no_failover() {
    let world = World::of([file("app", "")]).await;
    world.ctl("freeze app --reason migration").await.ends(0);
    world
        .fake
        .report_each(|_, endpoint| !endpoint.probe.check.to_string().contains(EU_2));
    world
        .ctl("verdict get app --exit-code")
        .await
        .ends(10)
        .shows("the rule frozen keeps a dead server in DNS");
    assert_metric(&world, "quorate_service_blocked{service=\"app\"} 1");
    assert_metric(
        &world,
        r#"quorate_finding{service="app",kind="dead-server",subject="eu",severity="urgent",planned="false"} 1"#,
    );
    expect(
        &world.fake,
        "urgent",
        "app sends users to a dead server in eu.",
    )
    .await;
}

/// A minute passes in which the probes of these addresses fail.
fn fail(world: &World, addresses: &str) {
    for _ in 0..12 {
        world.fake.pass(std::time::Duration::from_secs(5));
        world
            .fake
            .report_each(|_, endpoint| !endpoint.probe.check.to_string().contains(addresses));
        fleet::lead(&world.fake);
    }
}

#[tokio::test]
async fn a_flapping_server_is_named_and_counted() {
    let world = World::of([file("app", "steady = '1s'")]).await;
    for _ in 0..4 {
        fail(&world, "none");
        fail(&world, EU_2);
    }
    let answer = world.ctl("verdict get app -o json").await.json();
    let why = answer["verdict"]["flapping_servers"][0].as_str().unwrap();
    assert!(why.contains(EU_2), "{why}");
    world.ctl("verdict get app").await.shows(why);
    assert_metric(&world, "quorate_service_flapping{service=\"app\"} 1");
}

#[tokio::test]
async fn regions_that_die_in_turn_are_shown_as_an_overload() {
    let world = World::of([file("app", "steady = '1s'")]).await;
    for _ in 0..3 {
        fail(&world, "203.0.113.");
        fail(&world, "198.51.100.");
    }
    world.ctl("verdict get app").await.shows("OVERLOAD: ");
    assert_metric(&world, "quorate_service_overload{service=\"app\"} 1");
    expect(&world.fake, "urgent", "us is down: app seems overloaded.").await;
}

#[tokio::test]
async fn a_file_that_will_add_a_server_to_the_record_asks_first() {
    let with_min_up = file("app", "");
    let plain = with_min_up.replace("min_up = 1\n", "");
    let observed = format!("mode = 'observe'\n{with_min_up}");
    for (old, new, fence) in [
        (None, &with_min_up, None),
        (None, &plain, Some(Epoch(3))),
        (Some(&observed), &with_min_up, None),
        (Some(&plain), &with_min_up, None),
    ] {
        let world = World::of([]).await;
        let values = [RecordValue::A(EU_1.parse().unwrap())].into();
        world
            .fake
            .new_record
            .lock()
            .unwrap()
            .as_mut()
            .unwrap()
            .answer = Some(RrSet { ttl: 60, values });
        world
            .fake
            .new_record
            .lock()
            .unwrap()
            .as_mut()
            .unwrap()
            .epoch = fence;
        if let Some(old) = old {
            world.apply_file(old, &["--yes"]).await.ends(0);
        }
        world
            .apply_file(new, &[])
            .await
            .ends(3)
            .shows(&format!("! the server {EU_2} of eu gets traffic too"));
    }
}

#[tokio::test]
async fn a_drain_says_when_resolvers_have_followed() {
    let world = World::of([file("app", "")]).await;
    world.ctl(&drain(EU_2)).await.ends(14);
    fleet::lead(&world.fake);
    world
        .ctl("server list")
        .await
        .shows("resolvers follow within");
    fail(&world, "none");
    world
        .ctl("server list")
        .await
        .shows("resolvers have followed");
}

#[tokio::test]
async fn a_post_mortem_has_only_the_drains_of_its_services() {
    let other = file("other", "")
        .replace("203.0.113.", "192.0.2.")
        .replace("'us'", "'asia'");
    let world = World::of([file("app", ""), other]).await;
    for what in [
        "server drain 192.0.2.11",
        "region drain asia",
        "region drain us",
    ] {
        world.ctl(&format!("{what} --reason disks --wait 0s")).await;
    }
    fail(&world, "203.0.113.");

    let audit = world.ctl("history audit").await;
    let post_mortem = world.ctl("history incidents 1").await;
    post_mortem.shows(" us | disks |");
    for unrelated in ["192.0.2.11", "asia"] {
        audit.shows(unrelated);
        assert!(!post_mortem.out.contains(unrelated), "{}", post_mortem.out);
    }
}
