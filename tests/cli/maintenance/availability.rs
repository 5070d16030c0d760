//! `history availability` on the morning after an outage.

use std::time::Duration;

use serde_json::Value;

use super::{World, file};
use crate::page::fleet;

/// Ten minutes, in which `shop` is dead everywhere for two. A spreadsheet would take the other name for a number.
async fn after_an_outage() -> World {
    let world = World::of([file("shop", ""), file("1e5", "")]).await;
    for step in 0..120 {
        let is_out = (12..36).contains(&step);
        world.fake.pass(Duration::from_secs(5));
        world
            .fake
            .report_each(|_, it| !is_out || it.service.as_str() != "shop");
        fleet::lead(&world.fake);
    }
    world
}

const ALL: &str = "history availability --since 2020-01-01";

#[tokio::test]
async fn table_json_and_csv_have_the_downtime_of_the_incident() {
    let world = after_an_outage().await;
    let json = world.ctl(&format!("{ALL} -o json")).await.ends(0).json();
    let (calm, shop) = (&json["services"][0], &json["services"][1]);
    let number = |value: &Value| value.as_f64().unwrap_or_else(|| panic!("{json}"));
    let incidents = world.ctl("history incidents -o json").await.json();
    let affected = incidents["incidents"].as_array().unwrap().iter();
    let affected = affected.filter_map(|it| it["affected_ms"].as_u64()).max();
    assert_eq!(shop["down_ms"].as_u64(), affected, "{incidents}");
    // The first report tells of probes that have failed for 4 s.
    assert_eq!([&calm["down_ms"], &shop["down_ms"]], [0, 124_000]);
    let (percent, watched) = (number(&shop["percent"]), number(&shop["watched_ms"]));
    let exact = 100.0 * (1.0 - 124_000.0 / watched);
    assert!((0.0..0.0001).contains(&(exact - percent)), "{json}");

    let table = world.ctl(ALL).await.ends(0).out;
    let rows: Vec<_> = table
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect();
    assert_eq!(rows[1], "SERVICE AVAILABLE DOWN PLANNED WATCHED NO QUORUM");
    assert!(rows[2].starts_with("1e5 100.0000 % - - "), "{table}");
    assert!(
        rows[3].starts_with(&format!("shop {percent:.4} % 2 m 4 s - ")),
        "{table}"
    );

    let csv = world.ctl(&format!("{ALL} -o csv")).await.ends(0).out;
    let [since, until] = ["since", "until"].map(|key| json[key].as_str().unwrap());
    let watched = watched / 1e3;
    assert_eq!(
        csv,
        format!(
            "service,since,until,percent,down_seconds,planned_seconds,watched_seconds,unwatched_seconds\n\
             '1e5,{since},{until},100.0000,0.000,0.000,{watched:.3},0.000\n\
             shop,{since},{until},{percent:.4},124.000,0.000,{watched:.3},0.000\n"
        )
    );
}

#[tokio::test]
async fn a_viewer_chooses_a_service_and_a_span() {
    let world = after_an_outage().await;
    let one = [
        "history",
        "availability",
        "shop",
        "--since",
        "2020-01-01",
        "-o",
        "json",
    ];
    let json = world.run_as("viewer-ada", &one).await.ends(0).json();
    assert_eq!(json["services"].as_array().unwrap().len(), 1);
    assert_eq!(json["services"][0]["service"], "shop");

    // Nobody watched then, which is not the same as no downtime.
    let earlier = world
        .ctl(&format!("{ALL} shop --until 2020-02-01 -o json"))
        .await;
    let earlier = &earlier.ends(0).json()["services"][0];
    assert_eq!(
        (&earlier["percent"], &earlier["down_ms"]),
        (&Value::Null, &0.into())
    );
}

#[tokio::test]
async fn mistakes_are_named() {
    let world = World::of([file("shop", "")]).await;
    for (line, code, complaint) in [
        ("history availability shpo", 4, "shpo"),
        (
            "history availability --until 2020-01-01",
            2,
            "--until must be later than --since",
        ),
        (
            "history availability --since 2099-01-01",
            8,
            "begins in the future",
        ),
        ("history availability --since yesterday", 2, "yesterday"),
        ("status -o csv", 2, "only `history availability` has CSV"),
    ] {
        world.ctl(line).await.ends(code).complains(complaint);
    }
}
