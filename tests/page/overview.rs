//! The overview: its sentence, its order, its filter and its size, and that trouble is on the first screen.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use axum::{Router, body::Body, http::Request, response::Response};
use http_body_util::BodyExt;
use quorate::api::page::{self, Access};
use serde_json::{Value, json};
use tower::ServiceExt;

use super::fleet::{self, EU};
use super::{APP, FILES, Page, browser};
use crate::cli::fake::Fake;

/// The page's routes, without a socket.
pub struct Routes(Router);

impl Routes {
    pub fn of(fake: &Arc<Fake>) -> Self {
        Self(page::routes(
            fake.clone(),
            tokio::sync::watch::channel(Access::Local).1,
        ))
    }

    async fn get(&self, path: &str) -> Response {
        let request = Request::get(path).header("host", "localhost");
        self.0
            .clone()
            .oneshot(request.body(Body::empty()).unwrap())
            .await
            .unwrap()
    }

    async fn text(&self, path: &str) -> String {
        let body = self.get(path).await.into_body().collect().await.unwrap();
        String::from_utf8(body.to_bytes().to_vec()).unwrap()
    }

    pub async fn first_event(&self, query: &str) -> Value {
        let mut body = self.get(&format!("/overview?{query}")).await.into_body();
        loop {
            let frame = body.frame().await.unwrap().unwrap().into_data().unwrap();
            if let Some(event) = frame.strip_prefix(b"data: ") {
                return serde_json::from_slice(event).unwrap();
            }
        }
    }

    async fn names(&self, query: &str) -> Vec<String> {
        let event = self.first_event(query).await;
        let rows = event["grid"]["rows"].as_array().unwrap().iter();
        rows.map(|row| row["name"].as_str().unwrap().to_owned())
            .collect()
    }
}

/// Checks the summary, and returns the first row.
pub async fn expect(fake: &Arc<Fake>, level: &str, sentence: &str) -> Value {
    let event = Routes::of(fake).first_event("").await;
    assert_eq!(
        event["summary"]["sentence"], sentence,
        "{}",
        event["grid"]["rows"][0]
    );
    assert_eq!(event["summary"]["level"], level, "{sentence}");
    event["grid"]["rows"][0].clone()
}

#[tokio::test]
async fn a_service_that_has_moved_stays_first_after_the_outage() {
    let fake = fleet::one_failover();
    let row = expect(
        &fake,
        "warning",
        "eu-west-3 is down for 1 of 40 services: shop-5 has failed over.",
    )
    .await;
    assert_eq!(row["record"], "shop-5.example.com");
    assert_eq!(row["address"], "198.51.100.20");
    assert_eq!(row["readiness"], "not-protected");

    fake.report(|_, _| true);
    fake.pass(Duration::from_hours(30));
    fake.report(|_, _| true);
    let row = expect(&fake, "note", "shop-5 has moved.").await;
    assert_eq!(row["note"], "traffic has moved from eu-west-3 to us-east-1");
    assert_eq!(row["readiness"], "protected");
    // Users were affected yesterday, for a little more than the TTL.
    let availability = &row["availability"];
    assert_eq!(availability["day"], 10_000);
    assert_eq!(availability["week"], 9_998, "{availability}");
    assert!(
        (60..80).contains(&availability["days"][1].as_u64().unwrap()),
        "{availability}"
    );
}

#[tokio::test]
async fn services_in_the_same_state_are_one_row_and_active_is_what_dns_answers() {
    let routes = Routes::of(&fleet::thirteen_moving());
    let event = routes.first_event("grouped=yes").await;
    assert_eq!(
        event["summary"]["users"],
        "Users of 13 services get errors."
    );
    assert_eq!(event["summary"]["next_step"], "Nothing to do now.");
    assert_eq!(event["grid"]["matches"], 1);

    let row = &event["grid"]["rows"][0];
    assert_eq!(row["group"]["size"], 13);
    assert_eq!(row["address"], "203.0.113.1");
    assert!(row["moved_ms"].is_null(), "{row}");
    let regions = json!([
        {"name": EU, "role": "active", "health": "down"},
        {"name": "us-east-1", "role": "next", "health": "up"},
    ]);
    assert_eq!(row["regions"], regions);
    assert_eq!(routes.names("grouped=yes&like=api-1").await.len(), 13);
}

#[tokio::test]
async fn a_past_incident_has_its_start_its_length_and_the_time_of_errors() {
    let fake = fleet::calm(3);
    let began = fleet::state_of(&fake).moment().wall;
    fleet::kill(&fake, |service, region| service == "api-1" && region == EU);
    fake.report(|_, _| true);
    fake.pass(Duration::from_hours(8));
    fake.report(|_, _| true);

    let routes = Routes::of(&fake);
    let incidents = routes.first_event("").await["incidents"].take();
    assert_eq!(incidents["total"], 1, "{incidents}");
    let incident = &incidents["shown"][0];
    let ms = |key: &str| incident[key].as_u64().unwrap();
    assert_eq!([&incident["region"], &incident["services"]], [EU, "api-1"]);
    assert_eq!(incident["is_over"], true);
    // The first failed checks are older than their report.
    assert!(began.abs_diff(ms("began")) < 20_000, "{incident}");
    assert!((300_000..320_000).contains(&ms("down_ms")), "{incident}");
    assert!((60_000..80_000).contains(&ms("affected_ms")), "{incident}");

    let other = routes.first_event("service=billing-1").await;
    assert_eq!(other["incidents"]["total"], 0);
}

#[tokio::test]
async fn after_a_failover_to_the_first_region_users_suffer_until_the_ttl_ends() {
    let fake = fleet::calm(1);
    fleet::kill(&fake, |_, region| region == EU);
    fleet::kill(&fake, |_, _| false);
    fake.pass(Duration::from_hours(1));
    fake.report(|_, _| true);
    fake.report(|_, region| region == EU);
    fleet::lead(&fake);
    let event = Routes::of(&fake).first_event("").await;
    assert_eq!(event["grid"]["rows"][0]["address"], "203.0.113.1");
    assert_eq!(
        event["summary"]["users"],
        "Some users of api-1 still get errors."
    );

    fake.pass(Duration::from_secs(61));
    fake.report(|_, region| region == EU);
    let event = Routes::of(&fake).first_event("").await;
    assert_eq!(event["summary"]["users"], "Users of api-1 are served.");
}

#[tokio::test]
async fn the_sentence_names_the_worst() {
    expect(&fleet::calm(0), "calm", "Quorate has no service yet.").await;
    let fake = fleet::calm(3);
    expect(&fake, "calm", "3 services are up and protected.").await;
    fleet::kill(&fake, |_, region| region == "us-east-1");
    expect(
        &fake,
        "warning",
        "us-east-1 is down: 2 services are not protected, billing-1 has a warning.",
    )
    .await;
    fleet::kill(&fake, |_, _| true);
    let row = expect(
        &fake,
        "urgent",
        "eu-west-3 and 2 more are down: 3 services send users to a dead region.",
    )
    .await;
    assert!(
        row["note"]
            .as_str()
            .unwrap()
            .starts_with("ALL regions are down"),
        "{row}"
    );

    let fake = fleet::calm(1);
    fake.has_write_error.store(true, Ordering::Relaxed);
    expect(
        &fake,
        "warning",
        "api-1 is up and protected; a node needs attention.",
    )
    .await;
}

#[tokio::test]
async fn no_colon_blames_a_region_that_is_up_for_the_worst_service() {
    let fake = fleet::calm(3);
    fleet::kill(&fake, |service, region| {
        (service == "api-1") == (region == EU) && region != "ap-south-1"
    });
    let event = Routes::of(&fake).first_event("").await;
    let sentence = event["summary"]["sentence"].as_str().unwrap();
    assert!(
        sentence.starts_with("us-east-1 is down for 2 of 3 services; api-1 has failed over"),
        "{sentence}"
    );
}

#[tokio::test]
async fn without_a_quorum_own_probes_stand_beside_the_last_verdict() {
    let sentence =
        "This node has no quorum: shop-5 fails this node's probes, 39 services have no verdict.";
    let row = expect(&fleet::without_quorum(), "urgent", sentence).await;
    assert_eq!(row["readiness"], "not-protected");
    assert_eq!(
        row["regions"][0],
        json!({"name": EU, "role": "active", "health": "up", "own": {"passed": 0, "failed": 1}})
    );
}

#[tokio::test]
async fn details_come_when_they_are_asked_for_or_the_service_is_alone() {
    let alone = Routes::of(&fleet::calm(1)).first_event("").await;
    assert!(
        alone["service"]["endpoints"][EU][0]
            .as_str()
            .unwrap()
            .contains("203.0.113.1/health")
    );

    let routes = Routes::of(&fleet::one_failover());
    for query in ["", "service=nobody"] {
        assert_eq!(routes.first_event(query).await["service"], Value::Null);
    }
    let opened = routes.first_event("service=shop-5").await;
    assert_eq!(opened["service"]["headline"], "us-east-1 is active and up.");
    let events = opened["timeline"].as_array().unwrap();
    assert!(events.len() > 1 && events.iter().all(|event| event["service"] == "shop-5"));
}

#[tokio::test(start_paused = true)]
async fn the_filter_takes_names_addresses_regions_and_conditions() {
    let routes = Routes::of(&fleet::one_failover());
    for (query, found) in [
        ("filter=MAIL-2.example", &["mail-2"][..]),
        ("filter=203.0.113.17", &["api-3"]),
        ("filter=203.0.113.1", &["api-1"]),
        ("filter=+api%20ap-south", &["api-3"]),
        ("filter=is%3Afailed-over&skip=99", &["shop-5"]),
        ("filter=%C3%A4", &[]),
    ] {
        assert_eq!(routes.names(query).await, found, "{query}");
    }
    for query in [
        "skip=-1",
        "filter=%f",
        "filter=%ff",
        &format!("filter={}", "a".repeat(1_001)),
    ] {
        assert_eq!(
            routes.get(&format!("/overview?{query}")).await.status(),
            400
        );
    }
}

#[tokio::test(start_paused = true)]
async fn viewers_share_the_work_and_get_only_what_changes() {
    let fake = fleet::calm(3);
    let routes = Routes::of(&fake);
    let (all, some) = tokio::join!(
        routes.text("/overview"),
        routes.text("/overview?filter=api")
    );
    for events in [all, some] {
        assert!(events.matches("data: ").count() >= 48);
        assert_eq!(events.matches("\"grid\":").count(), 1);
    }
    tokio::time::sleep(Duration::from_mins(10)).await;
    let overviews = fake.membership_reads.load(Ordering::Relaxed);
    assert!((48..=52).contains(&overviews), "{overviews} in 50 s");
}

#[tokio::test(start_paused = true)]
async fn the_longest_names_do_not_make_the_first_screen_large() {
    let long = "x".repeat(50);
    let file = |i| {
        APP.replace("\"app\"", &format!("\"{long}-{i}\""))
            .replace("example", &[long.as_str(); 3].join("."))
            .replace("st-", &long)
    };
    let fake = fleet::of((0..60).map(file));
    fleet::kill(&fake, |_, region| region.starts_with("eu"));
    let routes = Routes::of(&fake);
    let mut bytes = routes.first_event("").await.to_string().len();
    for path in FILES {
        bytes += routes.text(path).await.len();
    }
    assert!(bytes < 100_000, "{bytes} bytes");
    let first = routes.names("").await.len();
    assert!(first < 50, "{first} rows");
    assert_eq!(
        first + routes.names(&format!("skip={first}")).await.len(),
        60
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "tier: changed"]
async fn each_of_a_thousand_services_is_found() {
    let routes = Routes::of(&fleet::calm(1_000));
    let began = Instant::now();
    let mut listed = BTreeSet::from_iter(routes.names("").await);
    println!(
        "MEASURED an overview of 1,000 services takes {:?}",
        began.elapsed()
    );
    for skip in (50..1_000).step_by(50) {
        listed.extend(routes.names(&format!("skip={skip}")).await);
    }
    assert_eq!(listed.len(), 1_000);
    for name in listed {
        assert_eq!(routes.names(&format!("filter={name}")).await[0], name);
    }
}

/// A name for the screenshots, the cluster, its level, and the service that must be first.
type Scene = (&'static str, Arc<Fake>, &'static str, &'static str);

async fn look_at(scenes: Vec<Scene>) {
    let mut pages = vec![];
    let mut arguments = vec![];
    for (name, fake, level, first) in scenes {
        let page = Page::serve(fake, Access::Local).await;
        let url = format!("http://{}/", page.address);
        arguments
            .push(json!({"name": name, "url": url, "level": level, "first": first}).to_string());
        pages.push(page);
    }
    let mistakes = browser::check("first_screen.mjs", &arguments, || {});
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_failover_among_forty_is_on_the_first_screen() {
    look_at(vec![(
        "40-one-failover",
        fleet::one_failover(),
        "warning",
        "shop-5",
    )])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn trouble_is_on_the_first_screen_at_every_size() {
    look_at(vec![
        ("1-calm", fleet::calm(1), "calm", "api-1"),
        ("1-outage", fleet::outage(1), "urgent", "api-1"),
        ("13-moving", fleet::thirteen_moving(), "urgent", "api-1"),
        ("13-outage", fleet::outage(13), "urgent", "login-2"),
        ("40-calm", fleet::calm(40), "calm", "api-1"),
        ("40-outage", fleet::outage(40), "urgent", "shop-5"),
        ("40-no-quorum", fleet::without_quorum(), "urgent", "shop-5"),
        ("3-drain", super::placements::mixed(), "warning", "app"),
        ("1000-calm", fleet::calm(1_000), "calm", "api-1"),
        ("1000-outage", fleet::outage(1_000), "urgent", "shop-125"),
    ])
    .await;
}
