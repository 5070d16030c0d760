//! No answer is outdated without saying so: at a node without a quorum, at one that was removed or superseded, and about who has
//! access.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use quorate::tls::ANY_NODE;
use serde_json::Value;
use tokio::time::timeout;
use tonic::Streaming;
use tonic::transport::Endpoint;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::cluster::backup::restore;
use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{
    Cluster, FENCE, Person, Place, SOON, ZONE, make_person, rfc2136, until,
};
use crate::common::dns_server::{DnsServer, update_zone};
use crate::common::ports::free_port;

const ACTIVE: &str = "/v1/services/app/regions/west/active";
const LEASE: &str = "/v1/services/app/regions/west/lease";

/// The whole answer to a request; `None` while the port is closed.
fn get(port: SocketAddr, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect(port).ok()?;
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {port}\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    Some(answer)
}

#[track_caller]
fn first_answer(port: SocketAddr, path: &str) -> String {
    until("the port answers", SOON, || get(port, path))
}

#[track_caller]
fn answers(port: SocketAddr, path: &str, text: &str) {
    until(&format!("{path} answers `{text}`"), SOON, || {
        get(port, path).filter(|answer| answer.contains(text))
    });
}

/// `quoratectl verdict watch` at one node.
struct Watcher {
    child: Child,
    output: PathBuf,
}

impl Watcher {
    fn start(cluster: &Cluster, person: &Person, node: SocketAddr, format: &str) -> Self {
        let output = cluster.dir().join(format!("watch.{format}"));
        let child = Command::new(crate::common::programs::quoratectl())
            .args(person.connection(&node.to_string()))
            .args(["--output", format, "verdict", "watch"])
            .env_clear()
            .env("XDG_CONFIG_HOME", "/nonexistent")
            .stdout(fs::File::create(&output).expect("a file"))
            .stderr(Stdio::null())
            .spawn()
            .expect("quoratectl to run");
        Self { child, output }
    }

    /// Waits until its last line has this text.
    #[track_caller]
    fn shows(&self, text: &str) -> String {
        until(&format!("the watch shows `{text}`"), SOON, || {
            let output = fs::read_to_string(&self.output).ok()?;
            let last = output.strip_suffix('\n')?.lines().last()?;
            last.contains(text).then(|| last.to_owned())
        })
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

async fn reaches(health: &mut Streaming<HealthCheckResponse>, wanted: ServingStatus) {
    let reached = async { while health.message().await.unwrap().unwrap().status() != wanted {} };
    timeout(SOON, reached).await.expect("health to change");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_node_says_that_it_has_no_quorum_and_a_removed_one_knows_nothing() {
    let regions = Regions::start().await;
    let ports = [(); 3].map(|()| SocketAddr::from((Ipv4Addr::LOCALHOST, free_port())));
    let place = |port| Place {
        public: Some(port),
        ..Place::local("")
    };
    let mut cluster = Cluster::start(ports.map(place).into());
    let service = crate::cluster::without_records::service(&regions);
    let file = cluster.file("app.toml", &service);
    cluster
        .ctl(&["service", "apply", file.to_str().unwrap()])
        .ok();

    // A leader that has lost its followers goes on calling itself the leader.
    let id = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|other| *other != id).collect();
    let (grpc, http) = (cluster.node(id).grpc, cluster.node(id).http);
    let public = ports[usize::try_from(id).unwrap() - 1];
    let viewer = make_person(&cluster.pki(), "vera", "viewer");
    let json = Watcher::start(&cluster, &viewer, grpc, "json");
    let table = Watcher::start(&cluster, &viewer, grpc, "table");
    let endpoint = Endpoint::from_shared(format!("https://{grpc}")).unwrap();
    let endpoint = endpoint.tls_config(cluster.admin_tls().client(ANY_NODE));
    let mut client = HealthClient::new(endpoint.unwrap().connect().await.unwrap());
    let health = client.watch(HealthCheckRequest::default()).await;
    let mut health = health.unwrap().into_inner();
    reaches(&mut health, ServingStatus::Serving).await;
    json.shows(r#""verdict":"up""#);
    table.shows("west up");

    for other in &others {
        cluster.node(*other).stop();
    }
    let status = cluster.at(id, &["status"]).ok();
    assert_eq!(status["findings"][0]["kind"], "no-leader", "{status}");
    let stale: Value = serde_json::from_str(&json.shows(r#""stale":true"#)).unwrap();
    assert_eq!(stale["verdict"]["regions"][0]["verdict"], "undecided");
    assert_eq!(stale["verdict"]["findings"][0]["key"], "no-verdict/app");
    println!("stale after {} ms", stale["read"]["age_ms"]);
    table.shows("STALE");
    reaches(&mut health, ServingStatus::NotServing).await;
    let checked = client.check(HealthCheckRequest::default()).await.unwrap();
    assert_eq!(checked.get_ref().status(), ServingStatus::NotServing);
    for port in [http, public] {
        assert!(first_answer(port, ACTIVE).contains(" 200 "));
    }

    for other in &others {
        cluster.node(*other).resume();
    }
    json.shows(r#""stale":false"#);
    table.shows("west up");
    reaches(&mut health, ServingStatus::Serving).await;

    // The node is off while it is removed, so only its peers can tell it.
    cluster.node(id).kill();
    cluster.leader();
    cluster.ctl(&["member", "remove", &id.to_string()]).ok();
    cluster.node(id).start();
    answers(public, ACTIVE, "unknown");
    for path in [ACTIVE, LEASE] {
        let answer = first_answer(http, path);
        assert!(answer.contains(r#""is_known":false"#), "{answer}");
        assert!(answer.contains("was removed"), "{answer}");
    }
    let verdicts = first_answer(http, "/v1/verdicts");
    assert!(verdicts.contains(r#""active_region":null"#), "{verdicts}");
    assert!(first_answer(http, "/readyz").contains("was removed"));
    let metrics = cluster.node(id).metrics();
    assert!(
        metrics.contains("quorate_node_retired 1\n") && !metrics.contains("quorate_region_active{"),
        "{metrics}"
    );
    let status = cluster.at(id, &["status"]).ok();
    assert_eq!(status["findings"][0]["kind"], "retired", "{status}");
    let list = ["--timeout=1s", "--consistency=stale", "verdict", "list"];
    let error = cluster.at(id, &list).refused(5);
    assert!(error.to_string().contains("was removed"), "{error}");
    let watch = cluster.at(id, &["verdict", "watch"]);
    assert_eq!((watch.exit, &watch.json["stale"]), (5, &true.into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_majority_that_returns_after_a_restore_reads_the_fence_first() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let place = Place::local(rfc2136(server.address(), server.address()));
    let mut cluster = Cluster::start(vec![place; 3]);
    cluster.apply(&regions.service(POLICY));
    cluster.check_hashes();
    let fence = server.dig(FENCE, "TXT");

    for id in 1..=3 {
        cluster.node(id).kill();
    }
    restore(&mut cluster, 1, &["--yes", "--reason", "a test"]).ok();
    cluster.node(1).start();
    until("the restore is confirmed", SOON, || {
        (cluster.ctl(&["unfreeze"]).exit == 0).then_some(())
    });
    until("the restored cluster writes its fence", SOON, || {
        (server.dig(FENCE, "TXT") != fence).then_some(())
    });

    // No peer can tell the two.
    cluster.node(1).kill();
    cluster.node(2).start();
    cluster.node(3).start();
    until("the two elect a leader", SOON, || {
        cluster.seen().first()?["leader"].as_u64()
    });
    for id in [2, 3] {
        let http = cluster.node(id).http;
        let lease = first_answer(http, LEASE);
        assert!(lease.contains(r#""is_known":false"#), "{lease}");
        answers(http, LEASE, "was restored");
        answers(http, ACTIVE, "was restored");
    }
    let revoke = ["--timeout=1s", "pki", "revoke", "--person", "carol"];
    cluster.ctl(&revoke).refused(5);

    // The restored cluster does not take its own fence for a successor's.
    cluster.node(1).start();
    let http = cluster.node(1).http;
    answers(http, LEASE, r#""is_known":true"#);
    assert!(first_answer(http, ACTIVE).contains(" 200 "));

    // A provider that does not answer holds no lease.
    cluster.node(1).kill();
    server.stand_still();
    cluster.node(1).start();
    answers(http, LEASE, r#""is_known":true"#);
    server.go_on();

    // A person gives the record back to the old nodes.
    cluster.node(1).kill();
    let delete = format!("update delete {FENCE} TXT");
    update_zone(server.address(), ZONE, &delete);
    answers(cluster.node(2).http, ACTIVE, " 200 ");
}

#[test]
#[ignore = "tier: changed"]
fn a_revocation_holds_for_each_spelling_and_doubts_an_unknown_name() {
    let mut cluster = Cluster::single(Place::local(""));
    let node = cluster.node(1).grpc.to_string();
    let carol = make_person(&cluster.pki(), "carol", "operator");
    let pki = |verb, name| cluster.ctl(&["pki", verb, "--person", name]);
    carol.ctl(&node, &["freeze", "--reason", "a test"]).ok();

    let revoked = pki("revoke", "Carol");
    assert_eq!((revoked.exit, revoked.stderr.as_str()), (0, ""));
    carol.ctl(&node, &["verdict", "list"]).refused(7);
    pki("revoke", "E2E").refused(8);

    pki("revoke", "carol").ok();
    pki("reinstate", "CAROL").ok();
    carol.ctl(&node, &["verdict", "list"]).ok();

    let mistyped = pki("revoke", "carl").stderr;
    assert!(mistyped.contains("knows carol, e2e"), "{mistyped}");
    let mistyped = pki("reinstate", "karl").stderr;
    assert!(mistyped.contains("karl was not revoked"), "{mistyped}");
}

#[test]
#[ignore = "tier: changed"]
fn voters_that_share_a_site_get_a_warning() {
    const WARNING: &str = "share the site paris";
    let mut cluster = Cluster::prepare(vec![Place::local(""); 3]);
    let mut members = vec![];
    for node in &mut cluster.nodes {
        node.start();
        members.push(node.as_member().replace(node.site, "paris"));
    }
    let succeeds = |args: &[&str]| {
        until("the command succeeds", SOON, || {
            Some(cluster.ctl(args)).filter(|answer| answer.exit == 0)
        })
        .stderr
    };

    let init = ["member", "init", &members[0], &members[1]];
    let formed = until("the cluster is formed", SOON, || {
        Some(cluster.at(1, &init)).filter(|answer| answer.exit == 0)
    });
    assert!(formed.stderr.contains(WARNING), "{formed:?}");
    for args in [["member", "add", &members[2]], ["member", "promote", "3"]] {
        let said = succeeds(&args);
        assert!(said.contains(&format!("1, 2, 3 {WARNING}")), "{said}");
    }
}
