//! Rollouts through a real load balancer, with configurations and code as the guide has them.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use crate::common::cluster::{Cluster, Place, SOON, until};
use crate::common::daemon::{Daemon, first_line};
use crate::common::dns_server::available;
use crate::common::fake_http::{FakeHttp, Reply};
use crate::common::ports::free_port;
use crate::laravel::{app, php_is_there};
use crate::readme;

const GUIDE: &str = "deploy/guide/rollouts.md";
const REQUESTS: u64 = 10_000;
const USERS: usize = 4;

/// A block of the guide, by the comment before it.
fn block(name: &str) -> String {
    let guide = readme::read(GUIDE);
    let (_, after) = guide
        .split_once(&format!("<!-- {name} -->\n```"))
        .expect("the block");
    let (_, text) = after.split_once('\n').expect("its first line");
    text.split("\n```").next().expect("its end").to_owned()
}

/// The guide's load balancer, in front of two colours.
struct Balancer {
    front: SocketAddr,
    _daemon: Daemon,
}

/// A cluster and a load balancer in which both colours are up, with little time between two looks.
fn stage(colours: [SocketAddr; 2], directory: &std::path::Path) -> (Cluster, Balancer) {
    let (front, api) = (free_port(), free_port());
    let map = directory.join("quorate.map");
    fs::write(&map, "").expect("the map");
    let here = |text: String| {
        let text = text.replace("192.0.2.10:8001", &colours[0].to_string());
        let text = text
            .replace("192.0.2.10:8002", &colours[1].to_string())
            .replace(":8080", &format!("127.0.0.1:{front}"));
        let text = text.replace("127.0.0.1:9999", &format!("127.0.0.1:{api}"));
        text.replace("/etc/haproxy/quorate.map", map.to_str().expect("a path"))
    };
    let program = directory.join("haproxy-example.py");
    fs::write(&program, here(readme::read("deploy/haproxy-example.py"))).expect("the program");
    let is_executable = Command::new("chmod")
        .arg("755")
        .args([&program, directory])
        .status();
    assert!(is_executable.expect("chmod to run").success());
    let file = directory.join("haproxy.cfg");
    fs::write(&file, here(block("haproxy.cfg")) + "\n").expect("the configuration");
    let mut haproxy = Command::new("haproxy");
    haproxy.args(["-db", "-f"]).arg(file);
    let mut daemon = Daemon::spawn(&mut haproxy, &directory.join("haproxy.log"));
    // A request at the front would reach a colour, and count as a user's.
    daemon.await_answer(|| {
        first_line(([127, 0, 0, 1], api).into(), "show info\n").as_deref() == Some("Name: HAProxy")
    });
    let balancer = Balancer {
        front: SocketAddr::from(([127, 0, 0, 1], front)),
        _daemon: daemon,
    };

    let provider = here(block("node.toml")).replace(
        "/usr/local/lib/quorate",
        directory.to_str().expect("a path"),
    );
    let cluster = Cluster::start(vec![Place::local(provider + "\n"); 3]);
    let service = here(block("service.toml")).replace("interval = \"10s\"", "interval = \"1s\"");
    cluster.apply(&format!("{service}\n[policy]\nfall = 2\nrise = 2\n"));
    until("both colours are up", Duration::from_secs(60), || {
        let app = cluster.app()?;
        let is_up = |region: &Value| region["verdict"] == "up";
        (app["phase"] == "serving" && app["regions"].as_array()?.iter().all(is_up)).then_some(())
    });
    (cluster, balancer)
}

async fn colour(name: &'static str) -> FakeHttp {
    FakeHttp::start(move |call| match call.path.as_str() {
        "/health" => Reply::json(200, &json!({ "status": "UP", "region": name })),
        "/rollout" => Reply::json(200, &json!({ "errors_percent": 0.2 })),
        _ => Reply {
            status: 200,
            headers: vec![],
            body: name.to_owned(),
        },
    })
    .await
}

/// The body of a page; `None` for an error.
fn get(server: SocketAddr, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect(server).ok()?;
    stream
        .write_all(format!("GET {path} HTTP/1.0\r\nhost: app.example.com\r\n\r\n").as_bytes())
        .ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    (head.split(' ').nth(1) == Some("200")).then(|| body.to_owned())
}

/// Users who ask again and again, until this is dropped.
struct Users {
    /// How many answers blue and green gave, and how many requests failed.
    counters: Arc<[AtomicU64; 3]>,
    is_over: Arc<AtomicBool>,
}

impl Users {
    fn start(front: SocketAddr) -> Self {
        let users = Self {
            counters: Arc::default(),
            is_over: Arc::default(),
        };
        for _ in 0..USERS {
            let (counters, is_over) = (users.counters.clone(), users.is_over.clone());
            std::thread::spawn(move || {
                let [blue, green, failed] = &*counters;
                while !is_over.load(Ordering::Relaxed) {
                    let counter = match get(front, "/").as_deref() {
                        Some("blue") => blue,
                        Some("green") => green,
                        _ => failed,
                    };
                    counter.fetch_add(1, Ordering::Relaxed);
                    std::thread::sleep(Duration::from_millis(2));
                }
            });
        }
        until("users get answers", SOON, || {
            (users.count()[0] > 0).then_some(())
        });
        users
    }

    fn count(&self) -> [u64; 3] {
        self.counters
            .each_ref()
            .map(|counter| counter.load(Ordering::Relaxed))
    }
}

impl Drop for Users {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn no_request_fails_and_no_step_is_lost_although_each_leader_dies() {
    if !available("haproxy", "haproxy") {
        return;
    }
    let (blue, green) = (colour("blue").await, colour("green").await);
    let directory = tempfile::Builder::new()
        .prefix("quorate-rollout-")
        .tempdir()
        .expect("a directory");
    let (mut cluster, balancer) = stage([blue.address, green.address], directory.path());
    let users = Users::start(balancer.front);
    let plan = [
        "--to",
        "green",
        "--steps",
        "5,25,50,100",
        "--every",
        "4s",
        "--reason",
        "version 42",
    ];
    cluster
        .ctl(&[&["rollout", "start", "app"], &plan[..]].concat())
        .ok();
    let mut shares = vec![];
    for step in 1..=4 {
        let taken = until(
            &format!("step {step} begins"),
            Duration::from_secs(60),
            || {
                let rollout = cluster.app()?["rollout"].clone();
                (rollout["steps_done"].as_u64()? >= step).then_some(rollout)
            },
        );
        assert_eq!(taken["steps_done"], step, "{taken}");
        let leader = cluster.leader();
        cluster.node(leader).kill();
        cluster.node(leader).start();
        let before = users.count();
        cluster.serves(if step == 4 { "green" } else { "blue" }, step + 1);
        tokio::time::sleep(Duration::from_secs(1)).await;
        let after = users.count();
        shares.push(
            100 * (after[1] - before[1]) / (after[0] + after[1] - before[0] - before[1]).max(1),
        );
    }
    let over = cluster
        .ctl(&["rollout", "status", "app", "--wait=60s"])
        .ok();
    assert_eq!(over["status"], "complete", "{over}");
    until("enough requests", Duration::from_secs(60), || {
        (users.count().iter().sum::<u64>() >= REQUESTS).then_some(())
    });
    let [blue, green, failed] = users.count();
    println!(
        "MEASURED a rollout with four lost leaders: {} requests, {failed} failed, green had {shares:?} %",
        blue + green
    );
    assert_eq!(failed, 0);
    assert!(shares.is_sorted() && shares[0] < 40, "{shares:?}");
    cluster.check_switches(&["adopt", "rollout", "rollout", "rollout", "rollout"]);
    cluster.check_hashes();
}

/// The guide's application counts its errors, so the guard sees that the new version is broken.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_broken_version_of_a_laravel_application_returns() {
    if !available("haproxy", "haproxy") || !php_is_there() {
        return;
    }
    let directory = tempfile::Builder::new()
        .prefix("quorate-colours-")
        .tempdir()
        .expect("a directory");
    let deploy = |colour: &str, answer: &str| {
        let release = directory.path().join(colour);
        if !release.exists() {
            app::make(&release);
            let config =
                fs::read_to_string(release.join("config/app.php")).expect("the configuration");
            let routes = "RouteServiceProvider::class,";
            assert!(config.contains(routes), "{config}");
            let config = config.replace(
                routes,
                &format!("{routes} App\\Providers\\AppServiceProvider::class,"),
            );
            fs::write(release.join("config/app.php"), config).expect("the configuration");
        }
        let provider = "<?php\nnamespace App\\Providers;\n\
            use Illuminate\\Foundation\\Http\\Events\\RequestHandled;\n\
            use Illuminate\\Support\\Facades\\{Cache, Event, Route};\n\
            use Illuminate\\Support\\ServiceProvider;\n\
            class AppServiceProvider extends ServiceProvider {\npublic function boot(): void {\n";
        let provider = format!(
            "{provider}{}\nRoute::get('/', fn () => {answer});\n}}\n}}\n",
            block("boot.php")
        );
        fs::write(
            release.join("app/Providers/AppServiceProvider.php"),
            provider,
        )
        .expect("the provider");
        release
    };
    let env = [("CACHE_DRIVER", "file"), app::PATIENT];
    let blue = app::App::start(&deploy("blue", "'blue'"), "blue", &env);
    let green = app::App::start(&deploy("green", "abort(500)"), "green", &env);
    let (cluster, balancer) = stage([blue.address, green.address], directory.path());
    let _users = Users::start(balancer.front);

    let start = [
        "rollout",
        "start",
        "app",
        "--to",
        "green",
        "--steps",
        "50,100",
        "--every",
        "5s",
        "--wait=2m",
    ];
    let returned = cluster.ctl(&start);
    assert_eq!(
        (returned.exit, &returned.json["status"]),
        (12, &json!("ended")),
        "{}",
        returned.json
    );
    let why = returned.json["detail"].as_str().expect("a reason");
    assert!(
        why.starts_with("take back app: blue (errors of green is ")
            && why.contains("at most 1 allowed"),
        "{why}"
    );
    cluster.serves("blue", 3);

    // The mended version is deployed to the colour without traffic.
    deploy("green", "'green'");
    // PHP's cache of compiled files serves the broken version for a moment longer.
    until("the mended version answers", SOON, || {
        get(green.address, "/")
    });
    until("the errors are forgotten", Duration::from_secs(90), || {
        let figures: Value = serde_json::from_str(&get(green.address, "/rollout")?).ok()?;
        (figures["errors_percent"] == 0).then_some(())
    });
    cluster.ctl(&start).ok();
    cluster.check_switches(&["adopt", "rollout", "take-back", "rollout", "rollout"]);
}
