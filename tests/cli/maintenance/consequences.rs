//! A command names every hold that it ends, and every move that follows.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate::rules::{Action, ClusterVersion};

use super::{EU_2, Pki, World, file};
use crate::page::fleet;
use crate::steering::stage::{self, Stage};

async fn frozen_in_an_outage() -> World {
    let world = World::of([file("app", "")]).await;
    world.ctl("freeze app --reason migration").await.ends(0);
    fleet::kill(&world.fake, |_, region| region == "eu");
    world
}

#[tokio::test]
async fn a_timed_freeze_names_the_one_that_it_replaces_and_what_moves_at_its_end() {
    let world = frozen_in_an_outage().await;
    let said = world
        .ctl("freeze app --reason deploy --for 1h")
        .await
        .ends(0);
    said.shows("app: this replaces the freeze by ada (migration, without an end) with the freeze by ada (deploy, until");
    said.shows("app: traffic then goes to us in 1 h");
}

#[tokio::test]
async fn only_the_end_of_the_last_freeze_announces_the_failover() {
    let world = frozen_in_an_outage().await;
    world.ctl("freeze --reason storm").await.ends(0);
    let first = &world.ctl("unfreeze app -o json").await.json()["consequences"];
    assert_eq!(first["ended"][0]["service"], "app");
    assert_eq!(first["remaining"][0]["kind"], "freeze");
    assert!(first["moves"][0].is_null(), "{first}");

    let last = world.ctl("unfreeze").await;
    last.shows("the cluster: this ends the freeze by ada (storm");
    last.shows("app: traffic then goes to us at once (failover)");
}

#[tokio::test]
async fn a_new_name_for_a_frozen_service_names_the_freeze() {
    let world = World::of([file("app", "")]).await;
    world.ctl("freeze app --reason migration").await.ends(0);
    let renamed = file("app", "").replacen("app", "shop", 1);
    for option in ["--dry-run", "--yes"] {
        let said = world
            .apply_file(&renamed, &["--prune", option])
            .await
            .ends(0);
        assert_eq!(
            said.out
                .matches("app: this ends the freeze by ada (migration")
                .count(),
            1,
            "{said:?}"
        );
    }
}

#[tokio::test]
async fn a_file_names_the_window_and_the_drain_that_it_escapes_without_a_question() {
    let world = World::of([file("app", "windows = ['Sat 02:00-04:00']")]).await;
    world.ctl("region drain us --reason routers").await.ends(0);
    let said = world
        .apply_file(&file("app", "").replace("'us'", "'usa'"), &[])
        .await
        .ends(0);
    said.shows("app: this ends the window `Sat 02:00-04:00`");
    said.shows("app: this ends its part in the drain of us by ada");
}

#[tokio::test]
async fn a_drained_server_that_leaves_the_file_and_returns_is_still_drained() {
    let both = file("app", "");
    let world = World::of([both.clone()]).await;
    world
        .ctl(&format!("server drain {EU_2} --reason disks --wait 0s"))
        .await
        .ends(14);
    fleet::lead(&world.fake);

    let only_first = both
        .replace("min_up = 1\n", "")
        .replace(&format!(", '{EU_2}'"), "")
        .replace(&format!(", {{ tcp = '{EU_2}:443' }}"), "");
    let left = world.apply_file(&only_first, &["--yes"]).await.ends(0);
    left.shows(&format!(
        "That drain stays until `quoratectl server undrain {EU_2}`"
    ));
    assert!(!left.out.contains("this ends the drain"), "{left:?}");
    fleet::lead(&world.fake);

    for option in ["--dry-run", "--yes"] {
        let back = world.apply_file(&both, &[option]).await.ends(0);
        back.shows(&format!(
            "app: still held by the drain of {EU_2} by ada (disks"
        ));
    }
    world
        .ctl("verdict get app")
        .await
        .shows("is drained by ada: disks");

    let ended = world.ctl(&format!("server undrain {EU_2}")).await;
    ended.shows(&format!("this ends the drain of {EU_2} by ada"));
}

#[tokio::test]
async fn a_second_drain_names_the_first_and_the_return_at_its_end() {
    let world = World::of([file("app", "failback = 'automatic'")]).await;
    world
        .ctl("region drain eu --reason routers --wait 0s")
        .await
        .ends(14);
    fleet::lead(&world.fake);
    let said = world
        .ctl("region drain eu --reason cables --for 2h --dry-run")
        .await;
    said.shows("this replaces the drain of eu by ada (routers, without an end)");
    said.shows("app: traffic then goes to eu in 2 h");
    world.ctl("region undrain eu").await.shows("(failback)");
}

#[tokio::test]
async fn a_switch_names_the_paused_rollout_that_it_ends_also_if_its_wait_fails() {
    let world = World::of([file("app", "")]).await;
    world
        .ctl("rollout start app --to us --steps 100")
        .await
        .ends(0);
    world.ctl("rollout pause app").await.ends(0);
    let said = world
        .ctl("switch start app --to us --wait=1ms -o json")
        .await
        .ends(6);
    said.complains(r#""kind":"rollout-pause""#);
    said.complains(r#""kind":"rollout""#);
}

#[tokio::test]
async fn an_abort_or_a_freeze_ends_a_failovers_wait_for_approval() {
    for command in [
        "switch abort app",
        "freeze app --reason doubt",
        "freeze --reason doubt",
    ] {
        let world = Stage::awaiting_approval().serve().await;
        world
            .ctl(command)
            .await
            .shows("this ends the wait for approval of the switch to east");
    }
}

#[tokio::test]
async fn a_timed_drain_names_the_way_out_and_the_way_back() {
    let world = World::of([file("app", "")]).await;
    let answer = world
        .ctl("server drain 203.0.113.11 --reason disks --for 1h --dry-run -o json")
        .await
        .json();
    let moves = &answer["consequences"]["moves"];
    assert_eq!(moves[0]["placement"], "eu without 203.0.113.11");
    assert_eq!(moves[1]["placement"], "eu");
    assert_eq!(moves[1]["due_in_ms"], 3_600_000);
}

#[tokio::test]
async fn a_drain_names_the_rollout_that_its_move_ends() {
    let world = World::of([file("app", "")]).await;
    world.ctl("rollout start app --to us").await.ends(0);
    fleet::lead(&world.fake);
    world
        .ctl("region drain us --reason routers --dry-run")
        .await
        .shows("app: this ends the rollout to us by ada");
}

#[tokio::test]
async fn a_server_that_returns_is_named() {
    let world = World::of([file("app", "")]).await;
    world
        .ctl(&format!("server drain {EU_2} --reason disks --wait 0s"))
        .await
        .ends(14);
    fleet::lead(&world.fake);
    world.ctl("freeze app --reason doubt").await.ends(0);
    world.ctl(&format!("server undrain {EU_2}")).await.ends(0);
    world
        .ctl("unfreeze app")
        .await
        .shows(&format!("(addresses), which adds {EU_2}\n"));
}

#[tokio::test]
async fn an_approval_towards_a_dead_region_names_the_rule_that_holds_it() {
    // A failover would be withdrawn. A person's switch stays.
    let stage = Stage::of(&stage::file("promotion = 'always-ask'"));
    stage.switch_to("east");
    assert!(stage.run_step(true));
    stage.sees_down(&["east"]);
    let world = stage.serve().await;
    let said = world.ctl("switch approve app").await.ends(0);
    said.shows("app: still held by the rule candidate-up");
}

#[tokio::test]
async fn a_move_with_steps_is_not_promised_at_once() {
    for (policy, when) in [
        ("", "after its steps, which wait for your approval"),
        ("promotion = 'automatic'", "after its steps"),
    ] {
        let stage = Stage::of(&stage::file(policy));
        let world = stage.serve().await;
        world.ctl("freeze app --reason doubt").await.ends(0);
        stage.sees_down(&["west"]);
        let said = world.ctl("unfreeze app").await.ends(0);
        said.shows(&format!("app: traffic then goes to east {when} (failover)"));
    }
}

#[tokio::test]
async fn a_time_out_of_range_names_its_flag() {
    let world = World::of([file("app", "")]).await;
    for command in ["freeze", "region drain eu", "server drain 203.0.113.11"] {
        let said = world
            .ctl(&format!("{command} --reason why --for 0s"))
            .await
            .ends(8);
        assert!(!said.err.contains("for_ms"), "{said:?}");
        said.complains("error: --for: give a time above 0");
    }
}

#[tokio::test]
async fn the_next_cluster_version_names_the_moves_of_its_rules() {
    let fake = fleet::of([file("app", "").replace("min_up = 1\n", "")]);
    fake.is_on_trial.store(true, Ordering::Relaxed);
    let pki = Pki::new("production");
    let server = pki.serve(fake.clone()).await;
    let world = World { fake, pki, server };
    let calm = world.ctl("cluster version -o json").await.ends(0).json();
    assert!(calm["consequences"].is_null(), "{calm}");

    // Version 0 keeps a server that dies after the standby.
    for dead in [&["198.51.100.20"][..], &["198.51.100.20", EU_2]] {
        world.fake.pass(Duration::from_secs(5));
        world.fake.report_each(|_, endpoint| {
            let check = endpoint.probe.check.to_string();
            !dead.iter().any(|address| check.contains(address))
        });
        fleet::lead(&world.fake);
    }
    let placement = format!("eu without {EU_2}");
    let line = format!("app: traffic then goes to {placement} at once");
    let plan = world.run_as("viewer-ada", &["cluster", "version"]).await;
    plan.shows(&format!("if it is taken now:\n  {line}"));
    let taken = world.ctl("cluster version --take --yes").await.ends(0);
    taken.shows(&line);
    assert!(taken.err.contains(&line), "the plan lacks it: {taken:?}");

    world
        .fake
        .apply(Action::RaiseVersion(ClusterVersion::proposed()));
    fleet::lead(&world.fake);
    let state = fleet::state_of(&world.fake);
    assert_eq!(
        state.services()["app"].placement().unwrap().to_string(),
        placement
    );
}
