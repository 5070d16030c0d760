//! Certificates are renewed while the cluster runs: the commands of `deploy/guide/manual-setup.md`, as they are written.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, thread};

use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{
    Cluster, EAST, Node, Person, Place, SOON, WEST, ZONE, make_person, rfc2136, until,
};
use crate::common::dns_server::{DnsServer, SECRET};
use crate::readme::{blocks, read};

/// The addresses of the guide.
const ADDRESSES: [&str; 3] = ["203.0.113.11", "198.51.100.12", "192.0.2.13"];

/// Shell functions that copy files to the nodes and signal them, in place of `scp` and `ssh`.
fn prelude(cluster: &Cluster) -> String {
    let mut homes = String::new();
    let mut pids = String::new();
    for (node, address) in cluster.nodes.iter().zip(ADDRESSES) {
        homes += &format!("{address}) echo {} ;; ", node.home().display());
        pids += &format!("{address}) echo {} ;; ", node.pid().expect("it runs"));
    }
    let programs = crate::common::programs::directory().display();
    format!(
        "set -euo pipefail
        cd {}
        export HOME=$PWD PATH={programs}:$PATH
        mkdir -p .config/quorate
        home() {{ case ${{1%%:*}} in {homes} esac; }}
        pid() {{ case $1 in {pids} esac; }}
        scp() {{
            for target; do :; done
            while [ $# -gt 1 ]; do cat \"$1\" > \"$(home \"${{target#root@}}\")/${{1##*/}}\"; shift; done
        }}
        ssh() {{ [ \"$2 $3 $4\" = 'systemctl reload quorated' ] && kill -HUP \"$(pid \"${{1#root@}}\")\"; }}\n",
        cluster.dir().display()
    )
}

/// How often each node has read its certificates after a signal.
fn reloads(cluster: &Cluster) -> Vec<usize> {
    let count = |log: &str| log.matches("reload=true").count();
    cluster
        .nodes
        .iter()
        .map(|node| count(&node.log()))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_certificate_is_renewed_without_a_missed_probe() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    make_person(&cluster.pki(), "alice", "admin");
    cluster.apply(&regions.service(POLICY));
    let all_sites = |app: &Value| {
        app["regions"]
            .as_array()
            .expect("regions")
            .iter()
            .all(|r| r["sites_up"] == 3)
    };
    until("every site sees every region", SOON, || {
        cluster.app().filter(all_sites)
    });
    let (leader, term) = (cluster.leader(), cluster.seen()[0]["term"].clone());

    // A certificate of the old CA, which somebody copied.
    let stolen = cluster.dir().join("stolen");
    fs::create_dir(&stolen).expect("a directory");
    for file in ["ca.crt", "admin-alice.crt", "admin-alice.key"] {
        fs::copy(cluster.pki().join(file), stolen.join(file)).expect("a copy");
    }

    let (over, seen) = (CancellationToken::new(), AtomicUsize::new(0));
    thread::scope(|scope| {
        scope.spawn(|| {
            while !over.is_cancelled() {
                if let Some(app) = cluster.app() {
                    assert!(all_sites(&app), "a site missed probes: {app}");
                    seen.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
        // Also if an assertion fails below, or the thread would never end.
        let _over = over.clone().drop_guard();
        let mut script = prelude(&cluster);
        let mut reloaded = 0;
        let mut by_hand = blocks(&read("deploy/guide/manual-setup.md"));
        by_hand.retain(|block| block.script.contains("distribute"));
        // The last block is one round of three.
        let round = by_hand.last().expect("the blocks");
        for block in by_hand.iter().chain([round, round]) {
            let output = Command::new("bash")
                .args(["-c", &format!("{script}{}", block.script)])
                .output()
                .expect("bash");
            let text = String::from_utf8_lossy(&output.stdout).into_owned()
                + &String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "line {}: {text}", block.line);
            println!("{text}");
            if block.script.contains("() {") {
                script += &block.script;
                continue;
            }
            reloaded += 1;
            until("every node has read its certificates", SOON, || {
                reloads(&cluster)
                    .iter()
                    .all(|count| *count == reloaded)
                    .then_some(())
            });
        }
        assert_eq!(
            reloaded, 4,
            "the guide renews all certificates, and replaces the CA in three steps"
        );
    });
    assert!(
        seen.load(Ordering::Relaxed) > 3,
        "the service was hardly watched"
    );
    assert_eq!(
        (cluster.leader(), &cluster.seen()[0]["term"]),
        (leader, &term),
        "there was an election"
    );

    let person = |dir: &std::path::Path| Person {
        ca: cluster.pki().join("ca.crt"),
        certificate: dir.join("admin-alice.crt"),
        key: dir.join("admin-alice.key"),
    };
    let node = cluster.nodes[0].grpc.to_string();
    person(&cluster.dir().join(".config/quorate"))
        .ctl(&node, &["verdict", "list"])
        .ok();
    person(&stolen).ctl(&node, &["verdict", "list"]).refused(7);

    // New connections in both directions, and a failover that needs them.
    for id in 1..=3 {
        cluster.node(id).kill();
        cluster.node(id).start();
        cluster.leader();
    }
    regions.west.set(Health::Closed);
    cluster.serves("east", 2);
}

#[test]
#[ignore = "tier: changed"]
fn a_wrong_file_changes_nothing() {
    let mut cluster = Cluster::start(vec![Place::local(String::new()); 1]);
    let certificate = cluster.nodes[0].home().join("node-1.crt");
    let valid = fs::read(&certificate).expect("the certificate");
    fs::write(&certificate, "no certificate").expect("to write");
    cluster.nodes[0].reload();
    until("the node logs the mistake", SOON, || {
        cluster.nodes[0]
            .log()
            .contains("the current ones stay in use")
            .then_some(())
    });
    cluster.ctl(&["verdict", "list"]).ok();
    fs::write(&certificate, valid).expect("to write");
    cluster.nodes[0].reload();
    until("the node has read its files", SOON, || {
        cluster.nodes[0]
            .log()
            .contains("the certificates have not changed")
            .then_some(())
    });
    assert!(cluster.node(1).ended().is_none());
}

/// No node can write, because the file has a wrong key. Somebody corrects it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn corrected_credentials_are_used_after_a_reload() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let dir = tempfile::tempdir().expect("a directory");
    let key = dir.path().join("tsig");
    fs::write(&key, SECRET).expect("to write");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).expect("to set permissions");
    let provider = rfc2136(server.address(), server.address());
    let provider = provider.replace(
        "secret_env = 'E2E_TSIG'",
        &format!("secret_file = '{}'", key.display()),
    );
    let cluster = Cluster::start(vec![Place::local(provider); 3]);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    let change_key = |secret: &str| {
        fs::write(&key, secret).expect("to write");
        let count = |node: &Node| {
            node.log()
                .matches("credentials that were read again")
                .count()
        };
        for node in &cluster.nodes {
            let before = count(node);
            node.reload();
            until("the node has read the key", SOON, || {
                (count(node) > before).then_some(())
            });
        }
    };

    change_key("bm90IHRoZSBzZWNyZXQgb2YgYW55IGtleQ==");
    regions.west.set(Health::Closed);
    until("the failover waits for the key", SOON, || {
        cluster.app()?["stalled"]
            .as_str()
            .is_some_and(|why| why.contains("BADSIG"))
            .then_some(())
    });
    change_key(SECRET);
    watch.until(EAST, SOON);
    assert_eq!(watch.end(), [WEST, EAST]);
}
