//! The reason of a failing probe names the dependencies that the answer reports as failing.

use std::time::Duration;

use quorate::rules::{Check, DETAIL_LIMIT, Observation};

use super::{ask, get};
use crate::common::servers::{Behaviour, http, response};

async fn observe(status: &str, body: &str) -> Observation {
    let server = http(Behaviour::Reply(response(status, "application/json", body))).await;
    ask(Check::Http(get(server.address)), Duration::from_secs(10)).await
}

#[tokio::test]
async fn the_usual_shapes_name_the_database() {
    for (shape, body) in [
        (
            "Laravel",
            r#"{"status":"DOWN","dependencies":{"db":"DOWN","cache":"UP","queue":null},"region":"gra"}"#,
        ),
        (
            "flat",
            r#"{"status":"DOWN","db":"DOWN","cache":"UP","version":"1.2","maintenance":false}"#,
        ),
        (
            "flat with a text",
            r#"{"db":"unavailable: password hunter2 is wrong","cache":"working"}"#,
        ),
        (
            "Spring",
            r#"{"status":"DOWN","components":{"db":{"status":"DOWN","details":{"error":"hunter2"}},"eureka":{"status":"UNKNOWN"}}}"#,
        ),
        (
            "ASP.NET",
            r#"{"status":"Unhealthy","results":{"db":{"status":"Unhealthy"},"cache":{"status":"Degraded"}}}"#,
        ),
        (
            "ASP.NET UI",
            r#"{"Status":"Unhealthy","Entries":{"db":{"Status":"Unhealthy","Exception":"hunter2"}}}"#,
        ),
        (
            "MicroProfile",
            r#"{"status":"DOWN","checks":[{"name":"db","status":"DOWN"},{"name":"cache","status":"UP"}]}"#,
        ),
        (
            "health+json",
            r#"{"status":"fail","checks":{"db":[{"status":"pass"},{"status":"fail"}],"cpu":[{"status":"warn"}]}}"#,
        ),
        (
            "Terminus",
            r#"{"status":"error","info":{},"error":{"db":{"status":"down"}},"details":{"db":{"status":"down"}}}"#,
        ),
        (
            "Dropwizard",
            r#"{"db":{"healthy":false,"message":"hunter2"},"deadlocks":{"healthy":true}}"#,
        ),
        (
            "Spatie",
            r#"{"finishedAt":1,"checkResults":[{"name":"db","status":"failed"},{"name":"x","status":"skipped"}]}"#,
        ),
        (
            "a URL as the name",
            r#"{"dependencies":{"db://app:hunter2@10.0.0.1/shop":"DOWN"}}"#,
        ),
        (
            "settings as the name",
            r#"{"checks":{"db=shop;password=hunter2":false}}"#,
        ),
    ] {
        let seen = observe("503 No", body).await;
        assert_eq!(
            seen.reason, "status 503, expected 200; failing: db",
            "{shape}"
        );
        assert_eq!(seen.dependencies, ["db"], "{shape}");
    }
}

#[tokio::test]
async fn other_json_names_nothing() {
    let error =
        r#"{"status":"error","message":"Error: hunter2","code":"UNAVAILABLE","retry":false}"#;
    assert_eq!(
        observe("503 No", error).await.reason,
        "status 503, expected 200"
    );

    let orders = r#"{"results":[{"name":"Ada's order","status":"failed"}]}"#;
    assert_eq!(observe("200 OK", orders).await.dependencies, [""; 0]);
}

#[test]
fn a_long_reason_and_many_names_share_the_room() {
    let names: Vec<_> = (10..40)
        .map(|number| format!("{number}{}", "é".repeat(12)))
        .collect();
    let seen =
        Observation::fail(&"ü".repeat(200)).with_dependencies(names.iter().map(String::as_str));
    let end = format!("ü; failing: {}, {} and 28 more", names[0], names[1]);
    assert!(
        seen.reason.ends_with(&end) && seen.reason.len() <= DETAIL_LIMIT,
        "{}",
        seen.reason
    );
}
