//! A record that somebody else changed leaves a dead region, whatever other providers do (invariant 16).

use super::stage::{Dns, Stage};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_reset_to_the_dead_region_is_corrected_while_another_provider_is_down() {
    let Some((main, second)) = Dns::start_two().await else {
        return;
    };
    let stage = Stage::start(&[&main, &second]).await;
    stage.kill("eu");
    stage.wait_for_epoch(2);
    stage.settles_on("us");
    second.go_down();

    main.set("eu");
    main.wait_for("us");
    assert_eq!(main.history(), ["eu", "us", "eu", "us"]);

    second.recover();
    stage.settles_on("us");
    assert_eq!(second.history(), ["eu", "us"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_reset_is_corrected_while_the_failover_waits_for_another_provider() {
    let Some((main, second)) = Dns::start_two().await else {
        return;
    };
    let stage = Stage::start(&[&main, &second]).await;
    second.go_down();
    stage.kill("eu");
    main.wait_for("us");
    stage.wait_for("the provider that is down is named", |app| {
        app["stalled"].to_string().contains("at second")
    });

    main.set("eu");
    main.wait_for("us");
    assert_eq!(main.history(), ["eu", "us", "eu", "us"]);

    second.recover();
    stage.settles_on("us");
    assert_eq!(second.history(), ["eu", "us"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_second_address_of_the_dead_region_is_replaced_and_kept_in_the_evidence() {
    const ADDED: &str = "192.0.2.11";
    let Some(dns) = Dns::start("main").await else {
        return;
    };
    let stage = Stage::start(&[&dns]).await;
    dns.add(ADDED);
    stage.wait_for("the address is reported as drift", |app| {
        app["drift"].to_string().contains(ADDED)
    });
    assert_eq!(dns.answers(), ["eu", ADDED], "it stays while eu lives");

    stage.kill("eu");
    stage.wait_for_epoch(2);
    stage.settles_on("us");
    assert_eq!(dns.answers(), ["us"]);
    let receipts = &stage.run("switch show app").ok()["evidence"]["receipts"];
    assert!(receipts.to_string().contains(ADDED), "{receipts}");
}
