//! Services that nobody remembers, and sites that died long ago, hold no failover.

use std::sync::{Arc, Mutex};

use serde_json::json;

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, SOON, WEST, ZONE, until};
use crate::common::dns_server::DnsServer;
use crate::common::servers::{Behaviour, Server, answer, response, serve};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_dead_test_services_hold_no_failover() {
    let Some(server) = DnsServer::bind(ZONE, &["app", "test-1", "test-2"]) else {
        return;
    };
    let (regions, forgotten) = (Regions::start().await, Regions::start().await);
    let cluster = Cluster::on(&server);
    for name in ["test-1", "test-2"] {
        let toml = forgotten
            .service(POLICY)
            .replace("name = 'app'", &format!("name = '{name}'"));
        let file = cluster.file(&format!("{name}.toml"), &toml);
        cluster
            .ctl(&["service", "apply", "--yes", file.to_str().expect("a path")])
            .ok();
    }
    cluster.apply(&regions.service(POLICY));
    let verdicts = |name: &str, verdict: &str| {
        until(&format!("{name} is {verdict} everywhere"), SOON, || {
            let regions = cluster.ctl(&["verdict", "get", name]).ok()["verdict"]["regions"]
                .as_array()?
                .clone();
            regions
                .iter()
                .all(|region| region["verdict"] == verdict)
                .then_some(())
        });
    };
    for name in ["test-1", "test-2"] {
        verdicts(name, "up");
    }
    forgotten.west.set(Health::Closed);
    forgotten.east.set(Health::Closed);
    for name in ["test-1", "test-2"] {
        verdicts(name, "down");
    }

    let watch = Watch::begin(server.address());
    let died = regions.west.set(Health::Closed);
    let moved = watch.until(EAST, SOON);
    println!(
        "MEASURED beside two dead services: outage to dig {} ms",
        (moved - died).as_millis()
    );
    assert_eq!(watch.end(), [WEST, EAST]);
    cluster.check_switches(&["adopt", "failover"]);
}

/// A region whose answer the test chooses.
struct Application {
    server: Server,
    answer: Arc<Mutex<serde_json::Value>>,
}

impl Application {
    async fn start() -> Self {
        let body = Arc::new(Mutex::new(json!({ "status": "UP" })));
        let current = body.clone();
        let server = serve(move |stream| {
            let body = current.lock().expect("no panic under the lock").to_string();
            answer(
                stream,
                Behaviour::Reply(response("200 OK", "application/json", &body)),
            )
        });
        Self {
            server: server.await,
            answer: body,
        }
    }

    fn says(&self, answer: serde_json::Value) {
        *self.answer.lock().expect("no panic under the lock") = answer;
    }
}

/// The site saw both regions report the same failing database. Then it died, and the database was repaired.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn what_a_dead_site_saw_holds_no_failover() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let (west, east) = (Application::start().await, Application::start().await);
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    let service = regions.service(POLICY);
    let service = service.replace(
        &regions.west.address().to_string(),
        &west.server.address.to_string(),
    );
    cluster.apply(&service.replace(
        &regions.east.address().to_string(),
        &east.server.address.to_string(),
    ));

    let failing = |cluster: &Cluster, wanted: serde_json::Value| {
        until(
            &format!("the failing dependencies are {wanted}"),
            SOON,
            || {
                let app = cluster.app()?;
                (0..2)
                    .all(|region| app["regions"][region]["failing_dependencies"] == wanted)
                    .then_some(())
            },
        );
    };
    for region in [&west, &east] {
        region.says(json!({ "status": "UP", "dependencies": { "database": "DOWN" } }));
    }
    failing(&cluster, json!(["database"]));
    let dead = cluster.leader() % 3 + 1;
    cluster.node(dead).kill();
    for region in [&west, &east] {
        region.says(json!({ "status": "UP" }));
    }
    failing(&cluster, json!([]));

    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    west.says(json!({ "status": "DOWN" }));
    watch.until(EAST, SOON);
    assert_eq!(watch.end(), [WEST, EAST]);
    cluster.check_switches(&["adopt", "failover"]);
}
