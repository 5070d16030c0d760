//! `provider test` on real nodes: what it observes, what it refuses to touch, and that it cleans up whatever happens.

use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{
    Answer, CLUSTER, Cluster, PROVIDER, Place, SOON, ZONE, make_person, rfc2136, until,
};
use crate::common::dns_server::{DnsServer, KEY_NAME, SECRET, update_zone};
use crate::common::hold_proxy::HoldProxy;

const NAME: &str = "quorate-test.example.test";
const FENCE: &str = "_quorate.quorate-test.example.test";
const TEST: [&str; 6] = ["provider", "test", PROVIDER, "--zone", ZONE, "--yes"];

fn test_with(cluster: &Cluster, more: &[&str]) -> Answer {
    cluster.ctl(&[&TEST, more].concat())
}

/// The report of a test that did not pass.
#[track_caller]
fn failed(answer: Answer) -> Value {
    assert!(
        answer.exit == 3 && answer.json["passed"] == false,
        "{answer:?}"
    );
    answer.json
}

/// The outcome and the detail of a step.
#[track_caller]
fn step(report: &Value, subject: &str) -> String {
    let mut findings = report["findings"].as_array().into_iter().flatten();
    let found = findings.find(|finding| finding["subject"] == subject);
    let found = found.unwrap_or_else(|| panic!("no {subject}: {report:#}"));
    let text = |key: &str| found[key].as_str().expect("a text");
    format!("{}: {}", text("outcome"), text("detail"))
}

#[track_caller]
fn assert_shares(report: &Value, line: &str) {
    let text = report["shareable_report"].as_str().expect("a text");
    assert!(text.lines().any(|found| found == line), "{text}");
    for private in [ZONE, KEY_NAME, SECRET, "127.0.", "cluster="] {
        assert!(!text.contains(private), "{text}");
    }
}

fn is_clean(server: &DnsServer) -> bool {
    server.dig(NAME, "A").is_empty() && server.dig(FENCE, "TXT").is_empty()
}

/// The tests in the audit log, the newest first.
fn audited(cluster: &Cluster) -> Option<Vec<Value>> {
    let answer = cluster.ctl(&["history", "audit"]);
    let entries = answer.json["entries"].as_array()?.iter();
    let tests = entries.filter(|entry| entry["action"] == "test-provider");
    Some(tests.cloned().collect())
}

fn last_outcome(cluster: &Cluster) -> String {
    until("the outcome of the test is logged", SOON, || {
        let last = audited(cluster)?.into_iter().next()?;
        (last["outcome"] != "started").then(|| format!("{} {}", last["outcome"], last["why"]))
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_test_observes_the_grade_and_outlives_its_leader() {
    let hosts = ["app", "quorate-test", "quorate-test-a", "quorate-test-txt"];
    let Some(server) = DnsServer::bind(ZONE, &hosts) else {
        return;
    };
    let proxy = HoldProxy::start(server.address()).await;
    let mut cluster = Cluster::start(vec![
        Place::local(rfc2136(proxy.address, server.address()));
        3
    ]);
    let regions = Regions::start().await;
    cluster.apply(&regions.service(POLICY));
    cluster.serves("west", 1);
    let wildcard = format!("update add *.{ZONE} 60 CNAME {ZONE}.");
    let others = format!(
        "update add quorate-test-a.{ZONE} 60 A 192.0.2.9\nupdate add quorate-test-txt.{ZONE} 60 TXT mine"
    );
    update_zone(server.address(), ZONE, &format!("{wildcard}\n{others}"));

    // None of these writes or logs anything.
    let serial = server.dig(ZONE, "SOA");
    let unasked = cluster.ctl(&TEST[..5]);
    assert!(unasked.stderr.contains("add --yes"), "{unasked:?}");
    assert_eq!(failed(unasked)["fence_name"], FENCE);
    for label in ["quorate-test-a", "quorate-test-txt"] {
        let report = failed(test_with(&cluster, &["--label", label]));
        assert!(step(&report, "name").contains("is in use"), "{report:#}");
    }
    test_with(&cluster, &["--label", "app"]).refused(8);
    cluster
        .ctl(&["provider", "test", "other", "--zone", ZONE, "--yes"])
        .refused(3);
    let operator = make_person(&cluster.pki(), "olga", "operator");
    operator
        .ctl(&cluster.nodes[0].grpc.to_string(), &TEST)
        .refused(7);
    let report = failed(test_with(&cluster, &["--label", "quorate-test-2"]));
    assert!(
        step(&report, "policy").contains("may not cover"),
        "{report:#}"
    );
    assert_shares(&report, "check permissions: fail (REFUSED)");
    let policy = report["policy"][0]["text"].as_str().expect("a policy");
    for name in ["app", "quorate-test-2", "_quorate.quorate-test-2"] {
        assert!(
            policy.contains(&format!(" name {name}.{ZONE}. ")),
            "{policy}"
        );
    }
    assert_eq!(server.dig(ZONE, "SOA"), serial);
    assert_eq!(audited(&cluster), Some(vec![]));

    // A follower names the leader. The refusal is BIND's own.
    let leader = cluster.leader();
    let report = cluster.at(leader % 3 + 1, &TEST).ok();
    assert_eq!(report["observed_grade"], "A", "{report:#}");
    assert_eq!(report["node"], leader);
    assert!(report["publication_ms"].is_u64(), "{report:#}");
    assert!(step(&report, "outdated-write").contains("answered NXRRSet"));
    assert_shares(&report, "check permissions: pass");
    assert_shares(&report, "step outdated-write: pass (NXRRSet)");
    assert_eq!(last_outcome(&cluster), "\"done\" null");
    update_zone(
        server.address(),
        ZONE,
        &format!("update delete *.{ZONE} CNAME"),
    );
    assert!(is_clean(&server));

    // The leader dies while the creation is on its way, and it arrives afterwards.
    proxy.hold_updates(&format!("cluster={CLUSTER}")).await;
    let ask = cluster.asker(leader);
    let running = std::thread::spawn(move || ask(&TEST));
    proxy.caught().await;
    cluster.node(leader).kill();
    assert_eq!(proxy.release().await, 0);
    let lost = running.join().expect("an answer");
    assert!(lost.exit == 6 && lost.stderr.contains(NAME), "{lost:?}");
    assert!(last_outcome(&cluster).contains("its successor has removed"));
    assert!(is_clean(&server));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_test_that_goes_wrong_removes_its_own_records_only() {
    let hosts = ["quorate-test"];
    let (Some(server), Some(lagging)) =
        (DnsServer::bind(ZONE, &hosts), DnsServer::knot(ZONE, &hosts))
    else {
        return;
    };
    let cluster = Cluster::single(Place::local(rfc2136(server.address(), lagging.address())));
    let wait_for_creation = || {
        until("the record is created", SOON, || {
            server.dig(NAME, "A").pop()
        })
    };

    // The nameserver never gets the record.
    let report = failed(test_with(&cluster, &["--max-wait", "200ms"]));
    assert!(
        step(&report, "publication").starts_with("fail"),
        "{report:#}"
    );
    assert_eq!(report["observed_grade"], "A");
    assert_shares(&report, "step publication: fail");
    assert!(is_clean(&server));

    // The person gives up. Until then, a second test of the name is refused.
    let admin = make_person(&cluster.pki(), "ann", "admin");
    let mut person = Command::new(crate::common::programs::quoratectl())
        .args(admin.connection(&cluster.nodes[0].grpc.to_string()))
        .args(TEST)
        .env_clear()
        .stderr(Stdio::null())
        .spawn()
        .expect("quoratectl to run");
    wait_for_creation();
    let second = test_with(&cluster, &[]);
    person.kill().expect("our own child");
    person.wait().expect("its end");
    assert!(step(&failed(second), "name").contains("another test"));
    assert!(last_outcome(&cluster).contains("the person stopped the test"));
    assert!(is_clean(&server));

    // Somebody adds a value while the test waits for the nameserver.
    let ask = cluster.asker(1);
    let running = std::thread::spawn(move || ask(&TEST));
    let value = wait_for_creation();
    update_zone(
        server.address(),
        ZONE,
        &format!("update add {NAME} 60 A 192.0.2.9"),
    );
    update_zone(
        lagging.address(),
        ZONE,
        &format!("update add {NAME} 60 A {value}"),
    );
    let report = failed(running.join().expect("an answer"));
    assert_eq!(
        report["left"],
        json!([format!("{NAME} A"), format!("{FENCE} TXT")])
    );
    assert_eq!(server.dig(NAME, "A"), [value.as_str(), "192.0.2.9"]);
}
