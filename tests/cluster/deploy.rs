//! A pipeline's freeze around a deploy.

use std::fs;

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, Place, SOON, ZONE, make_person, ovh, until};
use crate::common::fake_ovh::FakeOvh;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_deploy_holds_failover_for_its_own_time_only() {
    let fake = FakeOvh::start(ZONE).await;
    let regions = Regions::start().await;
    let mut cluster = Cluster::single(Place::local(ovh(&fake)));
    cluster.apply(&regions.service(POLICY));
    let node = cluster.node(1).grpc.to_string();
    let [ci, other] = ["ci", "other"].map(|name| make_person(&cluster.pki(), name, "pipeline"));
    let deploy = |script: &str| {
        let freeze = ["freeze", "app", "--reason=deploy", "--for=5m", "--"];
        ci.ctl(&node, &[&freeze[..], &["sh", "-c", script]].concat())
    };
    let is_frozen = || !cluster.app().unwrap()["frozen"].is_null();

    // The script ends while the nodes still see the region down.
    let done = cluster.dir().join("done");
    let script = format!("until [ -e {} ]; do sleep 0.1; done", done.display());
    std::thread::scope(|scope| {
        let running = scope.spawn(|| deploy(&script));
        until("the freeze", SOON, || is_frozen().then_some(()));
        regions.west.set(Health::BlackHole);
        until("west is down", SOON, || {
            (cluster.app()?["regions"][0]["verdict"] == "down").then_some(())
        });
        let theirs = other.ctl(&node, &["unfreeze", "app"]).exit;
        let headline = cluster.ctl(&["status"]).json["sentence"].to_string();
        regions.west.set(Health::Up);
        fs::write(&done, "").unwrap();
        assert!(headline.contains("a deploy is running"), "{headline}");
        assert_eq!((theirs, running.join().unwrap().exit), (3, 0));
    });
    assert!(!is_frozen());
    assert_eq!((deploy("exit 9").exit, is_frozen()), (1, false));

    // A second job with the same certificate comes and goes, and the first keeps its freeze.
    fs::remove_file(&done).unwrap();
    std::thread::scope(|scope| {
        let running = scope.spawn(|| deploy(&script));
        until("the freeze", SOON, || is_frozen().then_some(()));
        let second = (deploy("true").exit, is_frozen());
        fs::write(&done, "").unwrap();
        assert_eq!((second, running.join().unwrap().exit), ((0, true), 0));
    });
    assert!(!is_frozen());

    // An operator's freeze outlasts a deploy, even if it is the shorter one.
    cluster
        .ctl(&["freeze", "app", "--reason=short", "--for=4m"])
        .ok();
    assert_eq!((deploy("true").exit, is_frozen()), (0, true));
    cluster.ctl(&["unfreeze", "app"]).ok();
    cluster.check_switches(&["adopt"]);

    // A deploy that leaves the region down is an outage, also if it ends before the nodes have seen that.
    fs::write(&done, "").unwrap();
    let script = format!("while [ -e {} ]; do sleep 0.1; done", done.display());
    std::thread::scope(|scope| {
        let running = scope.spawn(|| deploy(&script));
        until("the freeze", SOON, || is_frozen().then_some(()));
        regions.west.set(Health::BlackHole);
        fs::remove_file(&done).unwrap();
        assert_eq!(running.join().unwrap().exit, 10);
    });
    cluster.serves("east", 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_deploy_that_outlasts_its_freeze_fails_although_the_standby_serves() {
    let fake = FakeOvh::start(ZONE).await;
    let regions = Regions::start().await;
    let mut cluster = Cluster::single(Place::local(ovh(&fake)));
    cluster.apply(&regions.service(POLICY));
    let [began, done] = ["began", "done"].map(|name| cluster.dir().join(name));
    let script = format!(
        "touch {}; until [ -e {} ]; do sleep 0.1; done",
        began.display(),
        done.display()
    );
    let node = cluster.node(1).grpc.to_string();
    let ci = make_person(&cluster.pki(), "ci", "pipeline");
    let freeze = ["freeze", "app", "--reason=deploy", "--for=1s", "--"];

    std::thread::scope(|scope| {
        let running =
            scope.spawn(|| ci.ctl(&node, &[&freeze[..], &["sh", "-c", &script]].concat()));
        until("the script runs", SOON, || began.exists().then_some(()));
        regions.west.set(Health::BlackHole);
        cluster.serves("east", 2);
        fs::write(&done, "").unwrap();
        assert_eq!(running.join().unwrap().exit, 10);
    });
}
