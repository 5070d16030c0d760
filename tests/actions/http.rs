//! Actions that are HTTP calls.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use quorate::actions::Definitions;
use quorate::rules::ActionCall;
use quorate::rules::RuleOutcome::{Fail, Pass, Unknown};
use serde_json::{Value, json};

use super::{ask, back, check, expect, gate, parse, run};
use crate::common::fake_http::{FakeHttp, Fault, Reply};

/// The action `a`, in whose text `URL` stands for the server.
fn action(server: &FakeHttp, text: &str) -> Definitions {
    parse(&format!("[action.a]\n{text}").replace("URL", &format!("http://{}", server.address)))
        .unwrap()
}

fn refuse_next(server: &FakeHttp, path: &str, status: u16) {
    let headers = vec![("location", "/elsewhere".to_owned())];
    server.fail_next(
        "*",
        path,
        Fault::Refuse(Reply {
            status,
            headers,
            body: String::new(),
        }),
    );
}

#[tokio::test]
async fn the_question_is_posted_and_the_status_is_the_answer() {
    let server = FakeHttp::start(|call| {
        let question: Value = serde_json::from_slice(&call.body).unwrap();
        Reply::json(
            200,
            &json!({ "detail": question["call"], "lag_ms": question["epoch"] }),
        )
    })
    .await;
    let actions = action(&server, "check.url = 'URL/a'\nrun.url = 'URL/a'");
    let answer = ask(&actions, check("a")).await;
    assert_eq!(
        (answer.outcome, &*answer.detail, answer.lag),
        (Pass, "check", Some(Duration::from_millis(7)))
    );

    // A run that is repeated gets 200.
    for (status, of_check, of_run) in [
        (202, Unknown, Pass),
        (307, Fail, Fail),
        (409, Fail, Fail),
        (429, Unknown, Pass),
        (500, Fail, Fail),
        (503, Fail, Pass),
    ] {
        server.take_log();
        refuse_next(&server, "/a", status);
        expect(&actions, check("a"), of_check).await;
        refuse_next(&server, "/a", status);
        expect(&actions, run("a"), of_run).await;
        assert_eq!(
            server.take_log(),
            vec!["POST /a"; 2 + usize::from(of_run == Pass)],
            "{status}"
        );
    }
    server.fail_next("*", "/a", Fault::Drop { applied: true });
    expect(&actions, run("a"), Unknown).await;

    let without_run = action(&server, "check = { url = 'URL/a', status = ['4xx'] }");
    expect(&without_run, gate("a"), Fail).await;
    refuse_next(&server, "/a", 404);
    expect(&without_run, gate("a"), Pass).await;
    assert!(
        expect(&without_run, check("a"), Unknown)
            .await
            .contains("no `run`")
    );
}

#[tokio::test]
async fn a_value_that_must_not_be_there_may_be_missing() {
    for (answer, outcome) in [
        (json!({}), Pass),
        (json!({ "pause": false }), Pass),
        (json!({ "pause": true }), Fail),
        (json!("a proxy's own page"), Fail),
    ] {
        let server = FakeHttp::start(move |_| Reply::json(200, &answer)).await;
        let actions = action(&server, "check = { url = 'URL', json.'/pause'.not = true }");
        expect(&actions, gate("a"), outcome).await;
    }
}

#[tokio::test]
async fn an_answer_about_something_else_fails_with_the_server_s_words() {
    let server = FakeHttp::start(|_| Reply::json(200, &json!({ "message": "starting" }))).await;
    let actions = action(
        &server,
        "check = { url = 'URL/a', json.'/xlog/paused'.not = true }",
    );
    let detail = expect(&actions, gate("a"), Fail).await;
    assert!(
        detail.ends_with("/xlog/paused is missing: starting"),
        "{detail}"
    );

    refuse_next(&server, "/a", 200);
    let detail = expect(&actions, gate("a"), Fail).await;
    assert!(detail.ends_with("the answer is no JSON"), "{detail}");
}

#[tokio::test]
async fn each_request_of_a_check_must_pass() {
    let server = FakeHttp::start(|call| Reply::json(200, &json!({ "detail": call.path }))).await;
    let actions = action(&server, "check = [{ url = 'URL/a' }, { url = 'URL/b' }]");
    assert_eq!(expect(&actions, gate("a"), Pass).await, "/b");
    for path in ["/a", "/b"] {
        for (status, outcome) in [(403, Fail), (429, Unknown)] {
            refuse_next(&server, path, status);
            expect(&actions, gate("a"), outcome).await;
        }
    }
}

#[tokio::test]
async fn a_run_is_sent_once_and_waits_until_it_is_done() {
    let ready = AtomicU32::new(0);
    let server = FakeHttp::start(move |_| {
        Reply::json(
            200,
            &json!({ "ready": ready.fetch_add(1, Ordering::SeqCst), "at": "east" }),
        )
    })
    .await;
    let actions = action(
        &server,
        "check = { url = 'URL', json.'/ready'.max = 1.5 }\nrun = { url = 'URL/run', method = 'PATCH' }\n\
         done = { url = 'URL/done', json = { '/ready'.min = 3, '/at' = '${to}' } }",
    );
    expect(&actions, run("a"), Pass).await;
    assert_eq!(
        server.take_log(),
        ["GET /done", "PATCH /run", "GET /done", "GET /done"]
    );
    expect(&actions, run("a"), Pass).await;
    assert_eq!(server.take_log(), ["GET /done"]);

    assert!(
        expect(&actions, check("a"), Fail)
            .await
            .ends_with("/ready is 5, not at most 1.5")
    );
    let timeout = Duration::from_millis(400);
    expect(
        &actions,
        ActionCall {
            timeout,
            ..back(run("a"))
        },
        Unknown,
    )
    .await;
}

#[tokio::test]
async fn values_are_escaped_for_their_place() {
    let (sender, calls) = mpsc::channel();
    let server = FakeHttp::start(move |call| {
        let body = String::from_utf8_lossy(&call.body);
        sender
            .send(format!(
                "{}?{} {} {body}",
                call.path,
                call.query,
                call.header("x-key")
            ))
            .unwrap();
        Reply::json(200, &Value::Null)
    })
    .await;
    let actions = action(
        &server,
        r#"region.east.values.v = 'a"&/${to}'
        check = { url = 'URL/${to}?v=${to.v}', headers.X-Key = '${key}', body = '["${to.v}", ${epoch}, "$${to}"]' }
        run = { url = 'URL', headers.content-type = 'application/x-www-form-urlencoded', body = 'k=${key}' }"#,
    );
    expect(&actions, check("a"), Pass).await;
    expect(&actions, run("a"), Pass).await;
    assert_eq!(
        calls.try_iter().collect::<Vec<_>>(),
        [
            r#"/east?v=a%22%26%2F%24%7Bto%7D prod/app/7/database ["a\"&/${to}", 7, "${to}"]"#,
            "/?  k=prod%2Fapp%2F7%2Fdatabase"
        ]
    );
}

#[tokio::test]
async fn a_region_s_secret_goes_only_to_its_url_and_does_not_come_back() {
    let (sender, calls) = mpsc::channel();
    let server = FakeHttp::start(move |call| {
        let token = call.header("authorization").trim_start_matches("Bearer ");
        sender.send(format!("{} {token}", call.path)).unwrap();
        Reply::json(401, &json!({ "message": format!("{token} has expired") }))
    })
    .await;
    let actions = action(
        &server,
        "check.url = '${to.url}/a'\nrun.url = 'URL/fixed'\n\
         region.west = { url = 'URL/west/', secrets.Authorization_env = 'WEST' }\n\
         region.east = { url = 'URL/east', secrets.Authorization_env = 'EAST' }",
    );
    assert_eq!(
        expect(&actions, check("a"), Fail).await,
        format!(
            "`check` at {} answered 401: [secret] has expired",
            server.address
        )
    );
    expect(&actions, back(check("a")), Fail).await;
    expect(&actions, run("a"), Fail).await;
    let elsewhere = ActionCall {
        to: "north".parse().unwrap(),
        ..check("a")
    };
    assert_eq!(
        expect(&actions, elsewhere, Unknown).await,
        "the action has no `url` under region.north"
    );
    assert_eq!(
        calls.try_iter().collect::<Vec<_>>(),
        ["/east/a hunter2-EAST", "/west/a hunter2-WEST", "/fixed "]
    );
    assert!(!format!("{actions:?}").contains("hunter2"));
}
