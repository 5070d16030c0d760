//! A withdrawal or an abort leads to a live region of the present file that the records answer (invariant 15).

use serde_json::Value;

use super::stage::{Dns, Stage, TTL};

/// eu -> us is written and stays open, because a secondary lags. us -> ap waits for the provider. Then us recovers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_withdrawal_stays_in_the_region_that_was_written() {
    let Some((dns, secondary)) = Dns::start_with_secondary().await else {
        return;
    };
    let stage = Stage::start(&[&dns]).await;
    stage.kill("eu");
    stage.wait_for_phase("written");
    dns.go_down();
    stage.kill("us");
    stage.wait_for_epoch(3);

    stage.revive("us");
    stage.wait_for_epoch(4);
    assert_eq!(stage.decisions(), ["eu", "us", "ap", "us"]);

    dns.recover();
    secondary.publish("us", TTL);
    stage.settles_on("us");
    assert_eq!(dns.history(), ["eu", "us"]);
}

/// eu -> us stays open, because one provider is down. The other one follows to ap. Then us recovers, and ap dies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_provider_that_missed_two_failovers_draws_no_traffic_to_the_dead_region() {
    let Some((main, second)) = Dns::start_two().await else {
        return;
    };
    let stage = Stage::start(&[&main, &second]).await;
    second.go_down();
    stage.kill("eu");
    main.wait_for("us");
    stage.kill("us");
    main.wait_for("ap");

    stage.revive("us");
    stage.kill("ap");
    stage.wait_for_epoch(4);
    assert_eq!(stage.decisions(), ["eu", "us", "ap", "us"]);
    main.wait_for("us");

    second.recover();
    stage.settles_on("us");
    assert_eq!(main.history(), ["eu", "us", "ap", "us"]);
    assert_eq!(second.history(), ["eu", "us"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn two_failovers_that_were_not_sent_are_withdrawn_when_the_first_region_recovers() {
    let Some(dns) = Dns::start("main").await else {
        return;
    };
    let stage = Stage::start(&[&dns]).await;
    dns.go_down();
    stage.kill("eu");
    stage.wait_for_epoch(2);
    stage.kill("us");
    stage.wait_for_epoch(3);

    stage.revive("eu");
    dns.recover();
    stage.settles_on("eu");
    assert_eq!(stage.decisions(), ["eu", "us", "ap", "eu"]);
    assert_eq!(dns.history(), ["eu"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn an_abort_does_not_lead_to_a_region_that_was_removed() {
    let Some(dns) = Dns::start("main").await else {
        return;
    };
    let stage = Stage::start(&[&dns]).await;
    dns.go_down();
    stage.kill("eu");
    stage.wait_for_epoch(2);
    stage.apply(&stage.file_with(&["us", "ap"]));

    stage.run("switch abort app").refused(3);
    assert_eq!(stage.decisions(), ["eu", "us"]);
    assert_eq!(stage.status()["frozen"], Value::Null);

    // The record has an address that the file does not know any more. It is replaced all the same, and failovers go on.
    dns.recover();
    stage.settles_on("us");
    stage.kill("us");
    stage.wait_for_epoch(3);
    stage.settles_on("ap");
    assert_eq!(dns.history(), ["eu", "us", "ap"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn an_abort_does_not_take_a_record_back_to_a_dead_region() {
    let Some((main, second)) = Dns::start_two().await else {
        return;
    };
    let stage = Stage::start(&[&main, &second]).await;
    second.go_down();
    stage.kill("eu");
    main.wait_for("us");
    stage.run("switch abort app").refused(3);

    // Once eu lives the abort works, and repeating it does not undo it.
    stage.revive("eu");
    assert_eq!(stage.run("switch abort app").ok()["to"], "eu");
    stage.run("switch abort app").refused(3);

    second.recover();
    stage.settles_on("eu");
    assert_eq!(stage.decisions(), ["eu", "us", "eu"]);
    assert_eq!(main.history(), ["eu", "us", "eu"]);
    assert_eq!(second.history(), ["eu"]);
}
