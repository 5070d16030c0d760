//! In cluster version 1, nodes of 0.3.0 and of this release have equal states, and a node can go back. Version 2 ends that.

use super::rolling::{leader_last, upgrade};
use super::stage::{FOURTH, Stage};
use super::versions::{TAKE, change_all, fail_over_during, go_back, save, version};
use crate::common::cluster::{SOON, run_quoratectl, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_cluster_of_version_1_fails_over_at_each_mixture_and_can_go_back() {
    let Some(mut stage) = Stage::start(FOURTH).await else {
        return;
    };
    let [first, old, leader] = leader_last(&stage);
    fail_over_during(&mut stage, upgrade, first);
    fail_over_during(&mut stage, upgrade, leader);

    // Each release applies what the other one proposes.
    for id in [old, first] {
        stage.old_until_ok(&["member", "lead", &id.to_string()]);
        stage.fail_over();
        stage.cluster.check_hashes();
    }

    fail_over_during(&mut stage, upgrade, old);
    assert_eq!(version(&stage)["current"], 1);
    let backup = save(&stage, &["backup"], "upgraded.backup");
    run_quoratectl(&stage.old_ctl(), &["backup", "--check", &backup]).ok();

    fail_over_during(&mut stage, go_back, first);

    // The nodes continue from snapshots and logs of both releases, and must agree on the hash of the rules alone.
    change_all(&mut stage, upgrade);
    until("the version is taken", SOON, || {
        (stage.cluster.ctl(TAKE).json["version"]["taken"] == true).then_some(())
    });
    assert_eq!(version(&stage)["current"], 2);
    stage.fail_over();
    stage.cluster.check_hashes();
}
