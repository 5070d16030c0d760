//! The notice `blocked` is on while users are on a dead region that no switch can leave (invariant 17).

use super::stage::{Dns, PATIENCE, Stage};
use crate::common::cluster::{Cluster, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn elections_do_not_end_the_alarm_of_a_blocked_failover() {
    let Some(dns) = Dns::start("main").await else {
        return;
    };
    let mut stage = Stage::without_service(&[&dns], |place| Cluster::start(vec![place; 3])).await;
    stage.cluster.apply(&stage.file());
    stage.run("freeze app --reason migration").ok();
    stage.kill("eu");
    let alarm = stage.pager.wait_for("blocked", "frozen", PATIENCE);

    // Each election voids all opinions. Whether the new leader looks before the sites report again is chance, so there are several.
    for _ in 0..5 {
        let old = stage.cluster.leader();
        until("another node leads", PATIENCE, || {
            stage.run(&format!("member lead {}", old % 3 + 1));
            (stage.cluster.leader() != old).then_some(())
        });
        stage.wait_for_verdict("eu", "down");
    }
    let leader = stage.cluster.leader();
    stage.cluster.node(leader).kill();
    stage.wait_for_verdict("eu", "down");

    // Notices arrive in order, so after this one no earlier one is under way.
    stage.kill("ap");
    stage.pager.wait_for("region-down", "ap is down", PATIENCE);
    assert_eq!(stage.pager.about("blocked"), std::slice::from_ref(&alarm));
    stage.pager.check_none_ended("region-down");

    stage.run("unfreeze app").ok();
    dns.wait_for("us");
    stage.pager.wait_for_end(&alarm);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn the_alarm_begins_when_every_region_dies_during_a_switch() {
    let Some((main, second)) = Dns::start_two().await else {
        return;
    };
    let stage = Stage::start(&[&main, &second]).await;
    second.go_down();
    stage.kill("eu");
    main.wait_for("us");
    stage.kill("ap");
    stage.kill("us");

    let alarm = stage
        .pager
        .wait_for("blocked", "ALL regions are down", PATIENCE);
    assert_eq!(stage.status()["phase"], "authorised");
    stage.pager.check_none_ended("blocked");

    stage.revive("ap");
    main.wait_for("ap");
    stage.pager.wait_for_end(&alarm);
    assert_eq!(main.history(), ["eu", "us", "ap"]);
}
