//! Without a leader no traffic moves, so an election happens only when the leader is lost.

use std::time::Duration;

use crate::cluster::stage::{Health, POLICY, Regions, Watch, with_defaults};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;
use crate::common::link::Link;

/// How long a follower stands still, and how long it then runs.
const PAUSE: Duration = Duration::from_secs(2);
const ROUNDS: u32 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn distance_and_a_paused_follower_cause_no_election() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let provider = rfc2136(server.address(), server.address());
    // A message and its answer take twice as long as the default timing expects.
    let place = Place {
        latency: Duration::from_millis(100),
        timing: "",
        ..Place::local(provider)
    };
    let mut cluster = Cluster::start(vec![place; 3]);
    let leader = cluster.leader();
    let term = |cluster: &Cluster| cluster.at(leader, &["member", "list"]).ok()["term"].clone();
    let (before, logged) = (term(&cluster), cluster.node(leader).log().len());
    let rounds = std::env::var("ELECTION_ROUNDS")
        .ok()
        .and_then(|rounds| rounds.parse().ok())
        .unwrap_or(ROUNDS);
    for _ in 0..rounds {
        let follower = cluster.node(leader % 3 + 1);
        follower.stop();
        std::thread::sleep(PAUSE);
        follower.resume();
        std::thread::sleep(PAUSE);
    }
    assert_eq!(
        (cluster.leader(), term(&cluster)),
        (leader, before),
        "another leader was elected"
    );
    assert!(
        !cluster.node(leader).log()[logged..].contains("stepped down"),
        "the leader interrupted its work"
    );
}

/// Quick elections need a short lease. Here each call to the DNS server takes longer than that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn distant_sites_write_to_a_slow_provider() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let link = Link::slow(server.address(), Duration::from_millis(300)).await;
    let provider = rfc2136(link.address, server.address());
    let place = Place {
        latency: Duration::from_millis(100),
        timing: "",
        ..Place::local(provider)
    };
    let (regions, cluster) = (Regions::start().await, Cluster::start(vec![place; 3]));
    cluster.apply(&with_defaults(&regions.service(POLICY)));
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    let died = regions.west.set(Health::Closed);
    let moved = watch.until(EAST, SOON).duration_since(died);
    println!(
        "MEASURED 200 ms between sites, 600 ms to the DNS server: outage to dig {} ms",
        moved.as_millis()
    );
    assert_eq!(watch.end(), [WEST, EAST]);
}

/// The round trips take ten and twenty times as long as the files say.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_wrong_round_trip_prevents_no_commit() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let provider = rfc2136(server.address(), server.address());
    let place = |timing| Place {
        latency: Duration::from_millis(100),
        timing,
        ..Place::local(provider.clone())
    };
    let [short, shorter] = [
        "[timing]\nround_trip = '20ms'",
        "[timing]\nround_trip = '10ms'",
    ];
    let mut cluster = Cluster::prepare([short, short, shorter].map(place).into());
    cluster.form();
    until("a commit", SOON, || {
        (cluster.ctl(&["freeze", "--reason", "x"]).exit == 0).then_some(())
    });
    let text = "is 20 ms here and 10 ms on node 3";
    until(text, SOON, || {
        cluster.node(1).log().contains(text).then_some(())
    });
    let log = cluster.node(1).log();
    assert_eq!(log.matches("set the same on all nodes").count(), 1, "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_last_node_logs_that_it_has_no_leader() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let mut cluster = Cluster::on(&server);
    let leader = cluster.leader();
    let survivor = leader % 3 + 1;
    cluster.node(survivor % 3 + 1).kill();
    cluster.node(leader).kill();
    until("it warns", SOON, || {
        cluster
            .node(survivor)
            .log()
            .contains("this node has no leader")
            .then_some(())
    });
    let refused = cluster.at(survivor, &["freeze", "--reason", "x"]);
    assert!(
        refused.exit == 5 && refused.stderr.contains("the command was not carried out"),
        "{refused:?}"
    );
    assert!(!refused.stderr.contains("leads, and only"), "{refused:?}");

    // With a raised timeout, a change outlasts the wait of one without.
    let ask = cluster.asker(survivor);
    let patient = std::thread::spawn(|| ask(&["--timeout", "60s", "freeze", "--reason", "x"]));
    for _ in 0..2 {
        cluster.at(survivor, &["unfreeze"]).refused(5);
    }
    cluster.node(leader).start();
    patient.join().expect("it ends").ok();
    until("it has one again", SOON, || {
        cluster
            .node(survivor)
            .log()
            .contains("has a leader again")
            .then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_leader_without_followers_warns_once() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let mut cluster = Cluster::on(&server);
    let leader = cluster.leader();
    let logged = cluster.node(leader).log().len();
    for follower in (1..=3).filter(|id| *id != leader) {
        cluster.node(follower).kill();
    }
    // By then it has tried several times.
    until("it warns", SOON, || {
        cluster.node(leader).log()[logged..]
            .contains("has no leader")
            .then_some(())
    });
    let log = cluster.node(leader).log();
    assert!(
        log[logged..]
            .matches("no quorum confirms this leader")
            .count()
            <= 1,
        "{log}"
    );
}
