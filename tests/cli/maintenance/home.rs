//! `switch home`.

use std::time::Duration;

use super::{World, file};
use crate::page::fleet;
use crate::steering::stage::Stage;

/// All services are in `us`, and `eu` is well again.
async fn after_an_outage(services: usize) -> World {
    let world = World::of((0..services).map(|i| file(&format!("app-{i}"), ""))).await;
    fleet::kill(&world.fake, |_, region| region == "eu");
    fleet::kill(&world.fake, |_, _| false);
    world
}

fn open_switches(world: &World) -> Vec<u64> {
    let state = fleet::state_of(&world.fake);
    state
        .services()
        .values()
        .filter_map(|service| Some(service.open()?.epoch.0))
        .collect()
}

#[tokio::test]
async fn forty_services_move_side_by_side_and_only_once() {
    let world = after_an_outage(40).await;
    for _ in 0..2 {
        world
            .ctl("switch home --yes --wait 0s")
            .await
            .ends(14)
            .shows("on the way to eu");
        assert_eq!(open_switches(&world), [3; 40]);
    }
    for i in 0..40 {
        world.fake.settle(&format!("app-{i}"));
    }
    assert_eq!(
        world.ctl("switch home").await.ends(0).out,
        "40 of 40 services at home\n"
    );
}

#[tokio::test]
async fn nothing_moves_without_consent_or_with_a_mistyped_name() {
    let world = after_an_outage(2).await;
    world
        .ctl("switch home --dry-run")
        .await
        .ends(0)
        .shows("can go to eu: app-0, app-1");
    world
        .ctl("switch home")
        .await
        .ends(3)
        .complains("add --yes");
    world.ctl("switch home app-0 ap-1 --yes").await.ends(4);
    assert!(open_switches(&world).is_empty());
}

#[tokio::test]
async fn each_service_that_stays_has_its_reason_and_holds_no_other() {
    let world = after_an_outage(3).await;
    world.ctl("freeze app-0 --reason migration").await.ends(0);
    fleet::kill(&world.fake, |service, region| {
        service == "app-1" && region == "eu"
    });
    let answer = world
        .ctl("switch home --yes --wait 0s -o json")
        .await
        .ends(14)
        .json();
    let services = &answer["services"];
    for (i, reason) in [(0, "migration"), (1, "eu")] {
        assert_eq!(services[i]["status"], "held");
        assert!(
            services[i]["detail"].as_str().unwrap().contains(reason),
            "{services}"
        );
    }
    assert_eq!(services[2]["epoch"], 3);
}

#[tokio::test]
async fn the_plan_says_whose_writes_pause() {
    let stage = Stage::new();
    stage.switch_to("east");
    stage.finish();
    stage.fake.pass(Duration::from_mins(5));
    stage.sees_down(&[]);
    let world = stage.serve().await;
    world
        .ctl("switch home --dry-run")
        .await
        .shows("can go to west, with steps that PAUSE WRITES: app");
}
