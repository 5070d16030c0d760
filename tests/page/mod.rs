//! The status page: what it says, what the browser may load, and how it looks in Chromium.

pub(crate) mod browser;
mod details;
mod findings;
pub(crate) mod fleet;
pub(crate) mod overview;
mod placements;
mod steps;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use axum::{body::Body, http::Request};
use http_body_util::BodyExt;
use quorate::api::http;
use quorate::api::metrics::{Counters, NodeAnswers};
use quorate::api::page::{self, Access};
use quorate::rules::{Action, Actor, Freeze, Response};
use quorate::runtime::Listener;
use quorate::secret::Secret;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use tower::ServiceExt;

use crate::cli::fake::Fake;

const APP: &str = include_str!("app.toml");
const FILES: [&str; 7] = [
    "/",
    "/page.css",
    "/page.js",
    "/deeds.js",
    "/errand.js",
    "/sign-in",
    "/sign-in.js",
];
/// A busy machine may need as long to send an event.
const SOON: Duration = Duration::from_secs(30);

/// The page of a fake cluster, until this is dropped.
struct Page {
    fake: Arc<Fake>,
    address: SocketAddr,
    _stop: DropGuard,
}

impl Page {
    async fn serve(fake: Arc<Fake>, access: Access) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, stop) = (listener.local_addr().unwrap(), CancellationToken::new());
        let counters = Counters::default();
        let answers = Arc::new(NodeAnswers::new(fake.clone(), counters));
        let page = page::routes(fake.clone(), tokio::sync::watch::channel(access).1);
        let routes = http::Routes {
            answers,
            page,
            for_programs: axum::Router::new(),
        };
        let (_, security) = tokio::sync::watch::channel(http::Security::default());
        tokio::spawn(http::serve(
            Listener::System(listener),
            64,
            routes,
            security,
            stop.clone(),
        ));
        Self {
            fake,
            address,
            _stop: stop.drop_guard(),
        }
    }

    /// The whole answer to a request with these headers.
    fn get(&self, path: &str, headers: &str) -> String {
        let mut stream = TcpStream::connect(self.address).unwrap();
        stream
            .write_all(format!("GET {path} HTTP/1.0\r\n{headers}\r\n").as_bytes())
            .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }

    fn watch(&self, service: &str) -> Viewer {
        let mut stream = TcpStream::connect(self.address).unwrap();
        let request =
            format!("GET /overview?service={service} HTTP/1.0\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        Viewer::new(stream)
    }
}

/// A browser that keeps the parts of the page as they arrive. It blocks its thread.
pub(crate) struct Viewer {
    events: BufReader<TcpStream>,
    parts: BTreeMap<String, Value>,
}

impl Viewer {
    /// Reads the answer to a request for `/overview`.
    pub(crate) fn new(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(SOON)).unwrap();
        Self {
            events: BufReader::new(stream),
            parts: BTreeMap::new(),
        }
    }

    /// Waits until a part of the page fulfils a condition.
    #[track_caller]
    pub(crate) fn until(&mut self, part: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let start = Instant::now();
        loop {
            let seen = self.parts.get(part).cloned().unwrap_or_default();
            if condition(&seen) {
                return seen;
            }
            assert!(start.elapsed() < SOON, "`{part}` stayed {seen}");
            let mut line = String::new();
            assert!(
                self.events.read_line(&mut line).unwrap() > 0,
                "the stream ended, and `{part}` was {seen}"
            );
            if let Some(event) = line.strip_prefix("data: ") {
                let parts: BTreeMap<String, Value> = serde_json::from_str(event).unwrap();
                self.parts.extend(parts);
            }
        }
    }
}

fn cluster() -> Arc<Fake> {
    let shop = APP
        .replace("\"app\"", "\"shop\"")
        .replace("eu-west-3", "eu-central-1");
    Fake::new().with_service(APP).with_service(&shop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_is_small_and_loads_nothing_from_elsewhere() {
    let page = Page::serve(cluster(), Access::Local).await;
    let mut bytes = 0;
    for path in FILES {
        let answer = page.get(path, "Host: localhost\r\n");
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert!(
            head.starts_with("HTTP/1.0 200") || head.starts_with("HTTP/1.1 200"),
            "{head}"
        );
        assert!(
            head.contains("content-security-policy: default-src 'none'; script-src 'self';"),
            "{head}"
        );
        assert!(!head.contains("unsafe"), "{head}");
        // The name of a vocabulary, which nobody loads.
        let body = body.replace("http://www.w3.org/2000/svg", "");
        for forbidden in [
            "http://",
            "https://",
            "innerHTML",
            "<style",
            " style=",
            " onclick=",
        ] {
            assert!(!body.contains(forbidden), "{path} has `{forbidden}`");
        }
        bytes += body.len();
    }
    println!("MEASURED the page has {bytes} bytes");
    assert!(bytes < 100_000, "{bytes} bytes");
    assert!(
        page.get("/metrics", "Host: localhost\r\n")
            .contains("quorate_term"),
        "metrics need no password"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewers_get_everything_first_and_then_what_changes() {
    let page = Page::serve(cluster(), Access::Local).await;
    let mut viewer = page.watch("app");
    viewer.until("grid", |grid| grid["rows"][0]["name"] == "app");
    let app = viewer.until("service", Value::is_object);
    assert_eq!(app["headline"], "eu-west-3 is active and up.");
    assert_eq!(
        app["protection"],
        "Protected: if it fails, traffic moves to us-east-1."
    );
    viewer.until("checks", |checks| checks["us-east-1"]["oslo"][0][0] == 20);

    freeze(&page.fake, "app");
    let app = viewer.until("service", |app| app["is_protected"] == false);
    assert!(
        app["problems"][0]["text"]
            .as_str()
            .unwrap()
            .contains("stopped by ada: database migration"),
        "{app}"
    );
    // A later viewer gets everything too.
    page.watch("shop")
        .until("service", |shop| shop["status"] == "up");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_machines_need_the_password() {
    let get = async |access, headers: &str| {
        let page = Page::serve(cluster(), access).await;
        let (root, events) = (page.get("/", headers), page.get("/overview", headers));
        assert_eq!(
            root.lines().next(),
            events.lines().next(),
            "the events are as protected as the page"
        );
        root
    };
    let address = "192.0.2.1".parse().unwrap();
    let closed = get(Access::new(address, None, true), "Host: localhost\r\n").await;
    assert!(
        closed.contains(" 403 ") && closed.contains("add http_password_file"),
        "{closed}"
    );
    let wrong = get(
        Access::new(address, Some(&Secret::new("secret")), true),
        "Authorization: Basic OnNlY3JlVA==\r\n",
    )
    .await;
    assert!(
        wrong.contains(" 401 ") && wrong.contains("www-authenticate: Basic"),
        "{wrong}"
    );
    let rebound = get(Access::Local, "Host: attacker.example\r\n").await;
    assert!(
        rebound.contains(" 403 ") && !rebound.contains("<html"),
        "{rebound}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_changed_password_ends_an_open_stream() {
    let with_password = |text| Access::new([127, 0, 0, 1].into(), Some(&Secret::new(text)), false);
    let (access, seen) = tokio::sync::watch::channel(with_password("secret"));
    let request = Request::get("/overview").header("authorization", "Basic OnNlY3JldA==");
    let routes = page::routes(cluster(), seen);
    let answer = routes.oneshot(request.body(Body::empty()).unwrap()).await;
    let mut events = answer.unwrap().into_body();
    assert!(events.frame().await.is_some());

    access.send_replace(with_password("secret"));
    assert!(events.frame().await.is_some(), "a reload changes nothing");
    access.send_replace(with_password("another"));
    assert!(events.frame().await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn ten_tabs_stay_live_and_a_silent_stream_is_replaced() {
    let page = Page::serve(cluster(), Access::Local).await;
    let mistakes = browser::check("streams.mjs", &[page.address.to_string()], || {});
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

fn freeze(fake: &Fake, service: &str) {
    let freeze = Freeze {
        by: "ada".into(),
        reason: "database migration until 15:00".into(),
        until: None,
    };
    let action = Action::Freeze {
        service: Some(service.parse().unwrap()),
        freeze,
    };
    let by = Actor {
        name: "ada".into(),
        role: "operator".into(),
    };
    assert_eq!(
        fake.apply(Action::Audited {
            by,
            action: Box::new(action)
        }),
        Response::Done
    );
}

#[tokio::test(start_paused = true)]
async fn all_viewers_share_one_update_a_second_and_without_viewers_there_is_none() {
    let fake = cluster();
    let routes = page::routes(fake.clone(), tokio::sync::watch::channel(Access::Local).1);
    let view = async || {
        let request = Request::get("/overview?service=app")
            .header("host", "localhost")
            .body(Body::empty())
            .unwrap();
        let body = routes.clone().oneshot(request).await.unwrap().into_body();
        // A stream ends before its connection has to, and the browser opens the next one.
        String::from_utf8(body.collect().await.unwrap().to_bytes().to_vec()).unwrap()
    };
    let (start, (first, second)) = (tokio::time::Instant::now(), tokio::join!(view(), view()));
    assert_eq!(start.elapsed().as_secs(), 50);
    let updates = fake.membership_reads.load(Ordering::Relaxed);
    for events in [first, second] {
        assert!(events.starts_with("retry: "), "{events}");
        assert_eq!(
            events.matches("\"service\":{").count(),
            1,
            "nothing changed"
        );
    }
    assert!((48..=52).contains(&updates), "{updates} updates in 50 s");
    tokio::time::sleep(Duration::from_mins(10)).await;
    assert!(
        fake.membership_reads.load(Ordering::Relaxed) <= updates + 1,
        "nobody watches"
    );
}
