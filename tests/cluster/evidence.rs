//! The evidence of real switches is the same on every node, and an export verifies without a cluster.
//!
//! `QUORATE_WRITE_FIXTURES=1` saves the export as the fixture that every later version must verify.

use std::{fs, path::Path};

use serde_json::Value;

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, SOON, ZONE, quoratectl, until};
use crate::common::dns_server::DnsServer;

fn export(cluster: &Cluster, name: &str) -> (String, Value) {
    let file = cluster.dir().join(name).display().to_string();
    let exported = cluster
        .ctl(&["history", "evidence", "app", "--out", &file])
        .ok();
    (file, exported)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_evidence_of_real_switches_verifies_without_a_cluster() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    regions.west.set(Health::Closed);
    cluster.serves("east", 2);
    let (earlier, _) = export(&cluster, "earlier.json");
    regions.west.set(Health::Up);
    until("the operator can switch back", SOON, || {
        let back = [
            "switch",
            "start",
            "app",
            "--to",
            "west",
            "--reason",
            "it is well again",
            "--wait=20s",
        ];
        (cluster.ctl(&back).exit == 0).then_some(())
    });
    cluster.serves("west", 3);
    let (file, exported) = export(&cluster, "app.json");
    if std::env::var("QUORATE_WRITE_FIXTURES").as_deref() == Ok("1") {
        let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/evidence/v2.json");
        fs::copy(&file, fixture).expect("the fixture");
    }

    // Every node has the same seal.
    let head = exported["services"]["app"]["head"]
        .as_str()
        .expect("a head")
        .to_owned();
    for node in 1..=3 {
        let got = cluster.at(node, &["switch", "show", "app"]).ok();
        assert_eq!(got["hash"], head.as_str(), "node {node}");
        let sight = &got["evidence"]["self_checks"][0];
        assert_eq!(
            (&sight["peers_reached"], &sight["blind"]),
            (&serde_json::json!([2, 3]), &Value::Null),
            "{sight}"
        );
    }

    // Verification needs no cluster, address or certificate.
    let verified = quoratectl(&[
        "history",
        "verify",
        &file,
        "--expect-head",
        &head,
        "--previous",
        &earlier,
    ])
    .ok();
    assert_eq!(
        verified["services"]["app"]["epochs"],
        serde_json::json!([1, 2, 3])
    );
    let text = fs::read_to_string(&file).expect("the export");
    let failover =
        serde_json::from_str::<Value>(&text).expect("JSON")["services"]["app"]["bundles"][1]
            .clone();
    assert_eq!(failover["cause"], "Failover");
    let votes = failover["evidence"]["regions"]["west"]["votes"]
        .as_array()
        .expect("votes");
    let down: Vec<_> = votes
        .iter()
        .filter(|vote| vote["opinion"] == "Down")
        .collect();
    assert!(
        down.len() >= 2
            && down
                .iter()
                .all(|vote| vote["runs"][0]["term"].as_u64() >= Some(1)),
        "{votes:?}"
    );
    assert!(
        failover["evidence"]["answers"]
            .as_array()
            .is_some_and(|answers| !answers.is_empty()),
        "{failover}"
    );

    // An older export does not continue a newer one, and another head is another history.
    let faults = |args: &[&str]| {
        quoratectl(&[&["history", "verify"], args].concat())
            .refused(8)
            .to_string()
    };
    assert!(faults(&[&earlier, "--previous", &file]).contains("is not in this chain"));
    assert!(faults(&[&file, "--expect-head", "app=00"]).contains("the chain ends in"));
    // One flipped byte is named.
    let forged = text.replacen("it is well again", "it is well agaim", 1);
    assert_ne!(forged, text);
    let forged = cluster.file("forged.json", &forged);
    assert!(
        faults(&[&forged.display().to_string()]).contains("app, epoch 3, /cause/Manual/reason")
    );
}
