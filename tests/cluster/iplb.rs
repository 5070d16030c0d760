//! A failover at OVH's load balancer: it moves the servers of a farm, not a DNS record.

use std::{collections::BTreeSet, time::Duration};

use serde_json::Value;

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, EAST, PROVIDER, Place, SOON, WEST, ZONE, ovh, until};
use crate::common::fake_ovh::{FakeOvh, Fault};

pub const BALANCER: &str = "ip-203.0.113.1";

fn taking(fake: &FakeOvh) -> Vec<String> {
    fake.deployed(BALANCER)[&("http".to_owned(), 7)].taking()
}

fn name(fake: &FakeOvh) -> String {
    fake.deployed(BALANCER)[&("http".to_owned(), 7)]
        .display_name
        .clone()
        .unwrap_or_default()
}

/// The service of the other scenarios with a farm in place of the A record.
pub fn service(regions: &Regions) -> String {
    let record = |zone: &str, name: &str, rest: &str| {
        format!("zone = '{zone}'\nname = '{name}'\ntype = {rest}\n")
    };
    let service = regions.service(POLICY);
    let service = service.replace(
        &record(ZONE, "app", "'A'\nttl = 30"),
        &record(BALANCER, "http-7", "'POOL'"),
    );
    service
        .replace(&format!("A = ['{WEST}']"), "POOL = ['web-a', 'web-b']")
        .replace(&format!("A = ['{EAST}']"), "POOL = ['web-c']")
}

fn edits(fake: &FakeOvh) -> Vec<String> {
    fake.take_log()
        .into_iter()
        .filter(|call| !call.starts_with("GET "))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn at_ovhs_load_balancer_where_others_work_too() {
    let fake = FakeOvh::start(ZONE).await;
    let servers = [
        (811, "web-a", true),
        (812, "web-b", true),
        (813, "web-c", false),
    ];
    fake.seed_farm(BALANCER, ("http", 7), "web", &servers);
    fake.balancer(BALANCER, |balancer| {
        balancer.takes = Duration::from_millis(300)
    });
    let regions = Regions::start().await;
    let cluster = Cluster::start(vec![Place::local(ovh(&fake)); 3]);

    // Adoption changes no server, but leaves the fence in the farm's name.
    cluster.apply(&service(&regions));
    cluster.serves("west", 1);
    until("the fence is deployed", SOON, || {
        name(&fake)
            .starts_with("web _quorate v=1 cluster=")
            .then_some(())
    });
    assert_eq!(taking(&fake), ["web-a", "web-b"]);
    let app = cluster.app().expect("the service");
    assert!(app["drift"].is_null() && app["stalled"].is_null(), "{app}");

    // A drill and a check only read.
    drop(edits(&fake));
    let drill = cluster.ctl(&["switch", "drill", "app"]);
    assert_eq!(drill.exit, 0, "{:#}", drill.json);
    let check = cluster.ctl(&["provider", "check", PROVIDER, "--policy"]);
    assert_eq!(check.exit, 0, "{:#}", check.json);
    let text = check.json.to_string();
    for wanted in [
        "others have staged nothing",
        "/ipLoadbalancing/ip-203.0.113.1/http/farm/7/server/*",
    ] {
        assert!(text.contains(wanted), "no `{wanted}` in {:#}", check.json);
    }
    assert_eq!(edits(&fake), [""; 0]);

    // Somebody left an edit unpublished. A check reports it, and the switch stalls until it is gone.
    fake.balancer(BALANCER, |balancer| balancer.edits = 2);
    assert_eq!(cluster.ctl(&["switch", "drill", "app"]).exit, 3);
    let died = regions.west.set(Health::BlackHole);
    let trouble = |part: &'static str| {
        until("the problem is reported", SOON, || {
            cluster.app()?["stalled"]
                .as_str()
                .filter(|text| text.contains(part))
                .map(str::to_owned)
        })
    };
    let problem = trouble("did not publish them (2 in gra)");
    assert!(problem.contains("undo them"), "{problem}");
    assert_eq!(
        (taking(&fake), edits(&fake)),
        (vec!["web-a".to_owned(), "web-b".to_owned()], vec![])
    );

    // The edit is undone. Then the refresh succeeds, and its answer is lost.
    fake.fail_next("POST", "/refresh", Fault::Drop { applied: true });
    fake.balancer(BALANCER, |balancer| balancer.edits = 0);
    until("the farm's servers are those of the east", SOON, || {
        (taking(&fake) == ["web-c"]).then_some(())
    });
    println!(
        "MEASURED OVH load balancer, others' edits and a refresh unanswered: {} ms",
        died.elapsed().as_millis()
    );
    cluster.serves("east", 2);
    until("the trouble is over", SOON, || {
        cluster.app()?["stalled"].is_null().then_some(())
    });
    until("the fence is deployed", SOON, || {
        name(&fake).contains(" epoch=2 ").then_some(())
    });

    // A change outside Quorate is drift, and is not corrected.
    fake.balancer(BALANCER, |balancer| {
        let farm = balancer
            .staged
            .get_mut(&("http".to_owned(), 7))
            .expect("the farm");
        farm.servers.get_mut(&811).expect("the server").active = true;
        balancer.settle();
    });
    let drift = until("the drift is reported", SOON, || {
        cluster.app()?["drift"].as_str().map(str::to_owned)
    });
    assert!(
        drift.contains("web-a") && drift.contains("web-c"),
        "{drift}"
    );
    fake.balancer(BALANCER, |balancer| {
        let farm = balancer
            .staged
            .get_mut(&("http".to_owned(), 7))
            .expect("the farm");
        farm.servers.get_mut(&811).expect("the server").active = false;
        balancer.settle();
    });
    until("the drift is over", SOON, || {
        cluster.app()?["drift"].is_null().then_some(())
    });

    // An operator switches back.
    regions.west.set(Health::Up);
    until("west is up again", SOON, || {
        (cluster.app()?["regions"][0]["verdict"] == "up").then_some(())
    });
    let back = ["switch", "start", "app", "--to", "west", "--wait=30s"];
    assert_eq!(cluster.ctl(&back).ok()["status"], "observed");
    assert_eq!(taking(&fake), ["web-a", "web-b"]);
    let regional: BTreeSet<_> = [
        vec!["web-a".to_owned(), "web-b".to_owned()],
        vec!["web-c".to_owned()],
    ]
    .into();
    let deployed = fake.balancer(BALANCER, |balancer| balancer.deployments.clone());
    for farms in &deployed {
        let taking = farms[&("http".to_owned(), 7)].taking();
        assert!(regional.contains(&taking), "deployed half done: {taking:?}");
    }
    let evidence: Value = cluster.ctl(&["switch", "show", "app", "2"]).ok().clone();
    let receipts = evidence["evidence"]["receipts"].to_string();
    assert!(receipts.contains("publishes the marker"), "{receipts}");
    cluster.check_switches(&["adopt", "failover", "manual"]);
}
