//! All nodes die at once, one loses its disk, and members change. Acknowledged changes survive (invariant 7).

use std::fs;

use serde_json::Value;

use crate::cluster::stage::{POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, Place, RECORD, SOON, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;

fn roles(answer: &Value) -> Vec<(u64, String)> {
    let members = answer["members"].as_array().expect("members");
    let mut roles: Vec<_> = members
        .iter()
        .map(|member| {
            (
                member["id"].as_u64().unwrap(),
                member["role"].as_str().unwrap().to_owned(),
            )
        })
        .collect();
    roles.sort();
    roles
}

fn are(expected: &[(u64, &str)]) -> Vec<(u64, String)> {
    expected
        .iter()
        .map(|(id, role)| (*id, (*role).to_owned()))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_cluster_killed_whole_comes_back_as_it_was() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    cluster
        .ctl(&["switch", "start", "app", "--to", "east", "--wait=20s"])
        .ok();
    cluster
        .ctl(&["freeze", "app", "--reason", "kept over a restart"])
        .ok();
    let services = |cluster: &Cluster| cluster.ctl(&["service", "list"]).ok()["services"].clone();
    let (before, switches) = (services(&cluster), cluster.switches());
    let watch = Watch::begin(server.address());
    watch.until(EAST, SOON);

    for node in &mut cluster.nodes {
        node.kill();
    }
    for node in &mut cluster.nodes {
        node.start();
    }
    cluster.leader();
    assert_eq!(services(&cluster), before);
    assert_eq!(
        cluster.switches(),
        switches,
        "the same switches, to the last figure"
    );
    let app = cluster.app().expect("the service");
    assert_eq!(
        (&app["active_region"], &app["epoch"]),
        (&"east".into(), &2.into())
    );
    assert!(
        app["frozen"]
            .as_str()
            .is_some_and(|why| why.contains("kept over a restart")),
        "{app}"
    );
    cluster.ctl(&["unfreeze", "app"]).ok();
    until("the verdicts are back", SOON, || {
        let app = cluster.app()?;
        assert_eq!(app["epoch"], 2, "the restart caused a switch: {app}");
        app["regions"]
            .as_array()?
            .iter()
            .all(|region| region["verdict"] == "up")
            .then_some(())
    });
    cluster.check_hashes();
    assert_eq!(watch.end(), [EAST], "nobody saw the restart");

    a_lost_disk_is_replaced(&mut cluster, &server);
    assert_eq!(server.dig(RECORD, "A"), [EAST]);
    cluster.check_switches(&["adopt", "manual"]);
}

fn a_lost_disk_is_replaced(cluster: &mut Cluster, server: &DnsServer) {
    let victim = cluster.node(3);
    victim.kill();
    fs::remove_dir_all(victim.data()).expect("to remove the store");
    let (started, said) = victim.quorated("run");
    assert!(
        !started && said.contains("contains no store") && said.contains("cluster replace"),
        "{said}"
    );

    // The machine comes back under a new id.
    let place = Place::local(rfc2136(server.address(), server.address()));
    let newcomer = cluster.add_node(place);
    newcomer.start();
    let member = newcomer.as_member();
    // It is in no cluster yet, and does not claim to know the members.
    let answer = until("node 4 answers", SOON, || {
        Some(cluster.at(4, &["member", "remove", "1"])).filter(|answer| answer.exit != 5)
    });
    assert_eq!(answer.refused(3)["reason"], "NOT_INITIALISED");
    // A cluster is formed only with members that answer.
    let refused = cluster
        .at(4, &["member", "init", &member, "5=oslo@127.0.0.1:9"])
        .refused(3);
    assert!(
        refused["message"]
            .as_str()
            .expect("why")
            .contains("node 5 does not answer at 127.0.0.1:9"),
        "{refused}"
    );
    until("the two that are left have a leader", SOON, || {
        (cluster
            .at(1, &["--timeout", "3s", "verdict", "get", "app"])
            .exit
            == 0)
            .then_some(())
    });
    let site = cluster.nodes[2].site;
    let member = member.replacen(cluster.nodes[3].site, site, 1);
    let replaced = cluster
        .at(1, &["--timeout", "30s", "member", "replace", "3", &member])
        .ok();
    assert_eq!(
        roles(&replaced),
        are(&[(1, "voter"), (2, "voter"), (4, "voter")])
    );
    cluster.leader();
    cluster.check_hashes();
    // The new node counts: with one other node it is a quorum.
    until("node 4 knows the service", SOON, || {
        (cluster.at(4, &["verdict", "get", "app"]).json["verdict"]["epoch"] == 2).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn members_change_and_leadership_is_transferred() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));

    let leader = cluster.leader();
    let heir = leader % 3 + 1;
    // Any node can be asked: it names the leader, which executes the request.
    let to = heir.to_string();
    let handed = cluster.at(leader % 3 + 1, &["member", "lead", &to]).ok();
    assert_eq!(handed["leader"], heir);
    assert_eq!(cluster.leader(), heir);

    let place = Place::local(rfc2136(server.address(), server.address()));
    let newcomer = cluster.add_node(place);
    newcomer.start();
    let member = newcomer.as_member();
    // A typing error costs nothing: the id can still be used.
    let refused = cluster
        .ctl(&["--timeout", "30s", "member", "add", "4=madrid@127.0.0.1:9"])
        .refused(3);
    assert!(
        refused["message"]
            .as_str()
            .expect("why")
            .contains("node 4 does not answer at 127.0.0.1:9"),
        "{refused}"
    );
    let added = cluster
        .ctl(&["--timeout", "30s", "member", "add", &member])
        .ok();
    let three = [(1, "voter"), (2, "voter"), (3, "voter")];
    assert_eq!(
        roles(&added),
        are(&[&three[..], &[(4, "learner")]].concat())
    );
    assert_eq!(sites(&cluster), 3, "a learner has no vote");
    cluster.ctl(&["member", "promote", "9"]).refused(4);
    until("the learner has caught up and is promoted", SOON, || {
        let promoted = cluster.ctl(&["--timeout", "30s", "member", "promote", "4"]);
        assert!([0, 3, 6].contains(&promoted.exit), "{promoted:?}");
        (promoted.exit == 0).then(|| {
            assert_eq!(
                roles(&promoted.json),
                are(&[&three[..], &[(4, "voter")]].concat())
            )
        })
    });
    until("its site counts", SOON, || {
        (sites(&cluster) == 4).then_some(())
    });
    cluster.check_hashes();

    // The leader is removed. The others elect a new one, and the service does not change.
    let leaving = cluster.leader().to_string();
    let left = cluster
        .ctl(&["--timeout", "30s", "member", "remove", &leaving])
        .ok();
    assert_eq!(roles(&left).len(), 3, "{left}");
    let leaving: u64 = leaving.parse().unwrap();
    until("the one that left knows of no leader", SOON, || {
        let seen = cluster.at(leaving, &["member", "list"]).ok();
        assert_eq!(
            (roles(&seen).len(), &seen["answered_by"]),
            (3, &leaving.into()),
            "{seen}"
        );
        seen["leader"].is_null().then_some(())
    });
    until("its log says that it was removed", SOON, || {
        let log = cluster.node(leaving).log();
        log.contains("this node was removed from the cluster")
            .then_some(())
    });
    cluster.node(leaving).kill();
    cluster.leader();
    until("three sites count, and both regions are up", SOON, || {
        let app = cluster.app()?;
        assert_eq!(app["epoch"], 1);
        let up = app["regions"]
            .as_array()?
            .iter()
            .all(|region| region["verdict"] == "up");
        (up && sites(&cluster) == 3).then_some(())
    });
    cluster.check_switches(&["adopt"]);
}

fn sites(cluster: &Cluster) -> u64 {
    until("the verdict can be read", SOON, || {
        cluster.app()?["regions"][0]["sites_total"].as_u64()
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn an_absent_peer_is_logged_once_and_not_at_every_attempt() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    let leader = cluster.leader();
    let absent = leader % 3 + 1;
    let log = |cluster: &mut Cluster| cluster.node(leader).log();
    let before = log(&mut cluster).lines().count();
    cluster.node(absent).kill();
    until("the leader says that the peer is away", SOON, || {
        log(&mut cluster)
            .contains(&format!("node {absent} cannot be reached"))
            .then_some(())
    });
    std::thread::sleep(std::time::Duration::from_secs(4));
    let text = log(&mut cluster);
    let said = text.lines().count() - before;
    println!("MEASURED a peer away for 4 s: {said} lines in the leader's log");
    assert!(said < 10, "{said} lines about an absent peer:\n{text}");
    let warning = format!("node {absent} cannot be reached");
    assert_eq!(
        text.lines()
            .skip(before)
            .filter(|line| line.contains(&warning))
            .count(),
        1,
        "{text}"
    );
    cluster.node(absent).start();
    until("the leader says that it is back", SOON, || {
        log(&mut cluster)
            .contains(&format!("node {absent} can be reached again"))
            .then_some(())
    });
    cluster.check_hashes();
}
