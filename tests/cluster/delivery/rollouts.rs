//! A rollout returns only to where it came from, and only while it runs. A freeze stops a step that was not sent.

use serde_json::Value;

use super::stage::{Balancer, Dns, Stage};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn aborting_a_rollout_that_has_ended_leaves_a_failover_alone() {
    let Some((main, second)) = Dns::start_two().await else {
        return;
    };
    let stage = Stage::start(&[&main, &second]).await;
    stage
        .run("rollout start app --to us --steps 100 --every 1s --wait=45s")
        .ok();
    second.go_down();
    stage.kill("us");
    main.wait_for("eu");

    let refusal = stage.run("rollout abort app").refused(3);
    assert!(refusal.to_string().contains("NO_ROLLOUT"), "{refusal}");
    assert_eq!(stage.status()["frozen"], Value::Null);

    second.recover();
    stage.settles_on("eu");
    assert_eq!(stage.decisions(), ["eu", "us", "eu"]);
    assert_eq!(main.history(), ["eu", "us", "eu"]);
}

/// eu is up and preferred, but the traffic came from us.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollout_whose_new_region_dies_returns_to_its_old_region() {
    let Some(dns) = Dns::start("main").await else {
        return;
    };
    let stage = Stage::start(&[&dns]).await;
    stage.run("switch start app --to us --wait=45s").ok();
    stage
        .run("rollout start app --to ap --steps 100 --every 1h")
        .ok();
    stage.wait_for_epoch(3);
    stage.settles_on("ap");

    stage.kill("ap");
    let rollout = stage.run("rollout status app --wait=45s");
    assert_eq!(rollout.exit, 12, "traffic has returned: {rollout:?}");
    stage.settles_on("us");
    assert_eq!(dns.history(), ["eu", "us", "ap", "us"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_freeze_withdraws_a_step_that_was_not_sent() {
    let Some(dns) = Dns::start("main").await else {
        return;
    };
    let stage = Stage::start(&[&dns]).await;
    dns.go_down();
    stage
        .run("rollout start app --to us --steps 100 --every 1h")
        .ok();
    stage.wait_for_epoch(2);

    stage.run("freeze app --reason migration").ok();
    dns.recover();
    stage.settles_on("eu");
    assert_eq!(dns.history(), ["eu"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_freeze_keeps_the_shares_of_the_last_step_that_was_sent() {
    let balancer = Balancer::start().await;
    let stage = Stage::start(&[&balancer]).await;
    // The first step waits for the balancer, so the pause certainly comes before the second.
    balancer.go_down();
    stage
        .run("rollout start app --to us --steps 25,50,100 --every 1s")
        .ok();
    stage.wait_for_epoch(2);
    stage.run("rollout pause app").ok();
    balancer.recover();
    stage.settles_on("eu");
    balancer.go_down();
    stage.run("rollout resume app").ok();
    stage.wait_for_epoch(3);

    stage.run("freeze app --reason migration").ok();
    balancer.recover();
    stage.settles_on("eu");
    assert_eq!(balancer.history(), ["eu", "25% us, 75% eu"]);
}
