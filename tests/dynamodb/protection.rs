//! People learn before an outage that a gate would hold the failover. And the kinds of global table that have no usual lag.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::stage::{Health, Watch};
use crate::common::cluster::{EAST, Place, SOON, WEST, until};
use crate::common::fake_http::{FakeHttp, Reply};
use crate::dynamodb::World;
use crate::dynamodb::gates::Stage;
use crate::dynamodb::proxy::{Health as Db, Kind};

/// A gauge of the service on the first node.
fn gauge(stage: &Stage, name: &str) -> Option<f64> {
    let metrics = stage.cluster.nodes[0].metrics();
    let line = metrics
        .lines()
        .find(|line| line.starts_with(&format!("{name}{{service=\"app\"")))?;
    line.rsplit(' ').next()?.parse().ok()
}

fn until_protected(stage: &Stage, is_protected: bool) {
    let wanted = Some(f64::from(u8::from(is_protected)));
    until(&format!("protected is {is_protected}"), SOON, || {
        (gauge(stage, "quorate_service_protected") == wanted).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn stalled_replication_ends_the_protection_with_a_notice_and_a_metric() {
    let Some(world) = World::replicated().await else {
        return;
    };
    world.virginia.set_lag(Duration::from_millis(700));
    let notices = Arc::new(Mutex::new(Vec::<Value>::new()));
    let received = notices.clone();
    let pager = FakeHttp::start(move |call| {
        received.lock().unwrap().push(call.json()["notice"].clone());
        Reply::json(200, &json!({}))
    })
    .await;
    let channel = format!(
        "[notify.pager]\ntype = 'webhook'\nurl = 'http://{}/'\nsecret_env = 'E2E_TSIG'\n",
        pager.address
    );
    let section = world.section();
    let place = |_, provider: &str| Place::local(format!("{provider}{section}{channel}"));
    let Some(stage) = Stage::with(world, "max_replication_lag = '5s'\n", place, |file| file).await
    else {
        return;
    };
    until_protected(&stage, true);
    assert_eq!(
        gauge(&stage, "quorate_replication_lag_limit_seconds"),
        Some(5.0)
    );

    stage.world.virginia.set_stalled(true);
    until_protected(&stage, false);
    let notice = |is_over: bool| {
        let is_wanted =
            |notice: &&Value| notice["topic"] == "not-protected" && notice["is_over"] == is_over;
        notices.lock().unwrap().iter().find(is_wanted)?["text"]
            .as_str()
            .map(str::to_owned)
    };
    let text = until("people learn it", Duration::from_secs(90), || notice(false));
    assert!(
        text.starts_with("app: users would not be moved in an outage; not protected: gate:dynamodb-lag would hold a failover to east: "),
        "{text}"
    );
    until("the metric has the lag", SOON, || {
        gauge(&stage, "quorate_replication_lag_seconds").filter(|lag| *lag > 30.0)
    });

    stage.world.virginia.set_stalled(false);
    until_protected(&stage, true);
    assert_eq!(
        until("and that it is over", SOON, || notice(true)),
        "app: protected again"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn apply_asks_before_it_stores_a_limit_that_a_heartbeat_cannot_meet() {
    let Some(world) = World::replicated().await else {
        return;
    };
    let section = world.section();
    let place = |id, provider: &str| {
        let section = if id == 3 {
            section.replace("250ms", "5s")
        } else {
            section.clone()
        };
        Place::local(format!("{provider}{section}"))
    };
    let Some(stage) = Stage::with(world, "", place, |file| file).await else {
        return;
    };
    let stored = stage.cluster.ctl(&["service", "show", "app"]).ok()["toml"]
        .as_str()
        .unwrap()
        .to_owned();
    let apply = |limit: &str, more: &[&str]| {
        let file = stage.cluster.file(
            "limit.toml",
            &format!("{stored}max_replication_lag = '{limit}'\n"),
        );
        stage
            .cluster
            .ctl(&[&["service", "apply", file.to_str().unwrap()], more].concat())
    };

    let asked = apply("5s", &[]);
    assert_eq!(asked.exit, 3, "{asked:?}");
    let change = &asked.json["changes"][0];
    assert!(
        change["detail"]
            .as_str()
            .unwrap()
            .starts_with("heartbeat = \"5s\" of node 3 cannot meet"),
        "{change}"
    );
    assert!(
        change["hint"]
            .as_str()
            .unwrap()
            .starts_with("the smallest limit that works is \"12s\""),
        "{change}"
    );
    apply("5s", &["--yes"]).ok();
    until_protected(&stage, false);
    assert_eq!(
        apply("5s", &[]).ok()["changes"][0]["subject"],
        "heartbeat",
        "shown again, and not asked again"
    );
    apply("12s", &[]).ok();
    until_protected(&stage, true);

    stage.world.set_kind(Kind::StronglyConsistent);
    apply("1s", &[]).ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_strongly_consistent_table_has_no_lag_and_needs_no_heartbeat() {
    let Some(world) = World::replicated().await else {
        return;
    };
    world.set_kind(Kind::StronglyConsistent);
    let Some(stage) = Stage::set(world, "max_replication_lag = '1ms'\n").await else {
        return;
    };
    let watch = Watch::begin(stage.server.address());
    until_protected(&stage, true);
    stage.world.paris.set_health(Db::Hangs);
    stage.regions.west.set(Health::Closed);
    watch.until(EAST, SOON);
    assert_eq!(stage.lost_writes("2")["bound_ms"], 0);
    assert_eq!(stage.world.paris.asked("PutItem"), 0);
    assert_eq!(watch.end(), [WEST, EAST]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_global_table_of_2017_works_once_its_replicas_may_be_read() {
    let Some(world) = World::replicated().await else {
        return;
    };
    world.set_kind(Kind::Legacy { is_allowed: false });
    let Some(stage) = Stage::set(world, "max_replication_lag = '5s'\n").await else {
        return;
    };
    let lag = stage.until_lag("the replica is read", |lag| {
        lag["replica"]["outcome"] == "fail"
    });
    let detail = lag["replica"]["detail"].as_str().unwrap();
    assert!(
        detail.ends_with("2017.11.29: then allow dynamodb:DescribeGlobalTable"),
        "{detail}"
    );

    stage.world.set_kind(Kind::Legacy { is_allowed: true });
    until_protected(&stage, true);
    stage.regions.west.set(Health::Closed);
    stage.cluster.serves("east", 2);
}
