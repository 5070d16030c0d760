//! A rollout returns only to where it came from, and `rollout status` says so.

use super::stage::{Dns, Stage};

/// eu is up and preferred, but the traffic came from us.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_rollout_whose_new_region_dies_returns_to_its_old_region() {
    let Some(dns) = Dns::start() else {
        return;
    };
    let stage = Stage::start(&dns).await;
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
