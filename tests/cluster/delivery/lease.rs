//! The lease for jobs follows the decision. Only a new primary region interrupts it, and no provider or nameserver delays it.

use std::time::{Duration, Instant};

use time::{OffsetDateTime, macros::format_description};

use super::stage::{Balancer, Dns, Jobs, NOBODY, PATIENCE, Stage, TTL};
use crate::common::cluster::Cluster;

/// A new primary waits 31 to 33 s. The rest is for a busy machine, on which the log's time lags.
const LONGEST_WAIT: Duration = Duration::from_secs(45);
const MINUTE: Duration = Duration::from_secs(60);

/// Kills eu once it has the lease, and checks that us gets it in time although the failover stays in this phase.
#[track_caller]
fn check_lease_follows_failover(stage: &Stage, phase: &str) {
    let jobs = Jobs::start(stage);
    jobs.wait_for("eu");
    stage.kill("eu");
    stage.wait_for_epoch(2);
    let decided = Instant::now();

    jobs.wait_for("us");
    assert_eq!(jobs.holders(), ["eu", NOBODY, "us"]);
    let waited = jobs.refused_after(decided);
    println!("MEASURED from the failover to the lease: {waited:.1?}");
    assert!(waited < LONGEST_WAIT, "jobs ran nowhere for {waited:?}");
    assert_eq!(stage.status()["phase"], phase);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn the_new_region_gets_the_lease_while_a_provider_refuses_writes() {
    let Some((main, second)) = Dns::start_two().await else {
        return;
    };
    let stage = Stage::start(&[&main, &second]).await;
    second.refuse_writes();
    check_lease_follows_failover(&stage, "authorised");
    assert_eq!(main.answers(), ["us"]);
    assert_eq!(second.answers(), ["eu"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn the_new_region_gets_the_lease_while_a_nameserver_is_silent() {
    let Some((dns, secondary)) = Dns::start_with_secondary().await else {
        return;
    };
    let stage = Stage::start(&[&dns]).await;
    secondary.fall_silent();
    check_lease_follows_failover(&stage, "written");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_practice_returns_while_a_provider_refuses_writes() {
    let Some((main, second)) = Dns::start_two().await else {
        return;
    };
    let stage = Stage::start(&[&main, &second]).await;
    let jobs = Jobs::start(&stage);
    second.refuse_writes();
    plan_practice(&stage);

    main.wait_longer_for("us", MINUTE + PATIENCE);
    main.wait_longer_for("eu", MINUTE + PATIENCE);
    // Whether eu got a lease before the window opened depends on the time of day.
    let holders = jobs.holders();
    let turns_of_us = holders.iter().filter(|holder| **holder == "us").count();
    assert_eq!(turns_of_us, 1, "{holders:?}");

    second.recover();
    stage.settles_on("eu");
    stage
        .cluster
        .check_switches(&["adopt", "practice", "practice"]);
    assert_eq!(main.history(), ["eu", "us", "eu"]);
    assert_eq!(second.history(), ["eu"]);
}

/// Enables a practice in a window that opens with the next minute.
fn plan_practice(stage: &Stage) {
    let minute = format_description!("[year]-[month]-[day]T[hour]:[minute]Z");
    let next_minute = || (OffsetDateTime::now_utc() + MINUTE).format(minute).unwrap();
    loop {
        let opens = next_minute();
        let practice = format!("practice = {{ window = '{opens}/PT1H', by = 'e2e' }}\n");
        stage.apply(&(stage.file() + &practice));
        // A file that is applied during its window starts no practice. Then the next window is taken, unless one has begun.
        if next_minute() == opens {
            return;
        }
        std::thread::sleep(Duration::from_secs(5));
        if stage.status()["epoch"] != 1 {
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_new_ttl_does_not_interrupt_the_lease() {
    let Some((dns, secondary)) = Dns::start_with_secondary().await else {
        return;
    };
    let stage = Stage::start(&[&dns]).await;
    let with_ttl = |ttl: u32| {
        let file = stage.file();
        file.replace(&format!("ttl = {TTL}\n"), &format!("ttl = {ttl}\n"))
    };
    let jobs = Jobs::start(&stage);
    jobs.wait_for("eu");

    stage.apply(&with_ttl(120));
    stage.wait_for_phase("written");
    jobs.wait_for("eu");
    secondary.publish("eu", 120);
    stage.settles_on("eu");
    jobs.wait_for("eu");
    assert_eq!(jobs.holders(), ["eu"]);

    secondary.fall_silent();
    stage.apply(&with_ttl(180));
    stage.wait_for_phase("written");
    jobs.wait_for("eu");
    assert_eq!(jobs.holders(), ["eu"]);
    stage.cluster.check_switches(&["adopt", "revise", "revise"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn the_steps_of_a_rollout_and_its_abort_do_not_interrupt_the_lease() {
    let balancer = Balancer::start().await;
    let stage = Stage::start(&[&balancer]).await;
    let jobs = Jobs::start(&stage);
    jobs.wait_for("eu");

    // The last step would make us the primary, and the abort comes before it.
    stage
        .run("rollout start app --to us --steps 25,100 --every 1h")
        .ok();
    stage.wait_for_epoch(2);
    stage.settles_on("eu");
    jobs.wait_for("eu");
    assert_eq!(jobs.holders(), ["eu"]);

    stage.run("rollout abort app").ok();
    stage.settles_on("eu");
    jobs.wait_for("eu");
    assert_eq!(jobs.holders(), ["eu"]);
    assert_eq!(balancer.history(), ["eu", "25% us, 75% eu", "eu"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_simulated_switch_does_not_interrupt_the_lease() {
    let Some(dns) = Dns::start("main").await else {
        return;
    };
    dns.set("eu");
    let stage = Stage::without_service(&[&dns], Cluster::single).await;
    stage.apply(&format!("mode = 'observe'\n{}", stage.file()));
    let jobs = Jobs::start(&stage);
    jobs.wait_for("eu");

    stage.kill("eu");
    stage.wait_for_epoch(2);
    assert_eq!(stage.cluster.switches()[1]["status"], "simulated");
    jobs.wait_for("eu");
    assert_eq!(jobs.holders(), ["eu"]);

    // The lease moves when the other system moves the record.
    dns.set("us");
    jobs.wait_for("us");
    assert_eq!(jobs.holders(), ["eu", NOBODY, "us"]);
}
