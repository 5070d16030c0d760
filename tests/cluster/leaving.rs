//! Customers take their names away, and a service ends with its fences.

use serde_json::Value;

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, EAST, PROVIDER, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::{DnsServer, update_zone};

const NAMES: [&str; 4] = ["app", "blog", "moved", "linked"];
const ELSEWHERE: &str = "192.0.2.99";

fn file(regions: &Regions, names: &[&str]) -> String {
    let record = |name: &&str| {
        format!(
            "[[record]]\nprovider = '{PROVIDER}'\nzone = '{ZONE}'\nname = '{name}'\ntype = 'A'\nttl = 30\n"
        )
    };
    let others: String = names[1..].iter().map(record).collect();
    regions
        .service(POLICY)
        .replacen("[[region]]", &format!("{others}[[region]]"), 1)
}

/// One service with all names, two of which their owners have taken.
fn with_taken_names(server: &DnsServer, regions: &Regions) -> Cluster {
    let cluster = Cluster::start(vec![Place::local(rfc2136(
        server.address(),
        server.address(),
    ))]);
    cluster.apply(&file(regions, &NAMES));
    cluster.serves("west", 1);
    let changes = format!(
        "update delete moved.{ZONE} A\nupdate add moved.{ZONE} 30 A {ELSEWHERE}\n\
         update delete linked.{ZONE} A\nupdate add linked.{ZONE} 30 CNAME host.invalid."
    );
    update_zone(server.address(), ZONE, &changes);
    until("both changes are seen", SOON, || {
        let drift = cluster.app()?["drift"].to_string();
        (drift.contains(ELSEWHERE) && drift.contains("a CNAME to host.invalid")).then_some(())
    });
    cluster
}

#[track_caller]
fn assert_only_own_names_answer(server: &DnsServer, value: &str) {
    let dig = |name: &str, rtype: &str| server.dig(&format!("{name}.{ZONE}"), rtype);
    assert_eq!([dig("app", "A"), dig("blog", "A")], [[value], [value]]);
    assert_eq!(dig("moved", "A"), [ELSEWHERE]);
    assert_eq!(dig("linked", "CNAME"), ["host.invalid."]);
}

#[track_caller]
fn assert_says(answer: &Value, texts: &[&str]) {
    for text in texts {
        assert!(answer.to_string().contains(text), "{text}: {answer:#}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn names_that_others_have_taken_hold_no_other() {
    let Some(server) = DnsServer::bind(ZONE, &NAMES) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = with_taken_names(&server, &regions);
    let advice = [
        "--override drift",
        "linked.example.test A at main out of the file",
    ];
    assert_says(&cluster.ctl(&["explain", "app"]).json, &advice);
    until("the drill tells that the others would move", SOON, || {
        let drill = cluster.ctl(&["switch", "drill", "app"]).json;
        let conclusion = drill["conclusion"].as_str()?;
        println!("{conclusion}");
        conclusion
            .contains("could switch to east, but without")
            .then_some(())
    });

    regions.west.set(Health::BlackHole);
    cluster.serves("east", 2);
    assert_only_own_names_answer(&server, EAST);

    regions.west.set(Health::Up);
    let home = until("the others are at home", SOON, || {
        let answer = cluster.ctl(&["switch", "home", "--yes", "--wait", "20s"]);
        (answer.exit == 0).then_some(answer.json)
    });
    assert_says(&home["services"], &["values stay in moved.example.test"]);
    assert_only_own_names_answer(&server, WEST);

    for (region, value) in [("east", EAST), ("west", WEST)] {
        let by_hand = cluster.ctl(&[
            "switch", "start", "app", "--to", region, "--reason", "test", "--wait",
        ]);
        assert!(
            by_hand.exit == 0 && by_hand.stderr.contains(ELSEWHERE),
            "{by_hand:?}"
        );
        assert_only_own_names_answer(&server, value);
    }

    let drain = [
        "region", "drain", "west", "--reason", "work", "--wait", "20s",
    ];
    cluster.ctl(&drain).ok();
    assert_only_own_names_answer(&server, EAST);

    let shorter = cluster.file("shorter.toml", &file(&regions, &NAMES[..2]));
    let plan = cluster.ctl(&[
        "service",
        "apply",
        "--yes",
        shorter.to_str().expect("a path"),
    ]);
    let stay = [
        &format!("stays at {ELSEWHERE}"),
        "nameservers answer a CNAME to host.invalid",
    ];
    assert_says(&plan.ok(), &stay);
    until("the drift is over", SOON, || {
        cluster.app()?["drift"].is_null().then_some(())
    });
    assert_only_own_names_answer(&server, EAST);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_removal_deletes_the_own_fences_and_nothing_else() {
    let Some(server) = DnsServer::bind(ZONE, &NAMES) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = with_taken_names(&server, &regions);
    let taken = format!(
        "update delete _quorate.moved.{ZONE} TXT\nupdate add _quorate.moved.{ZONE} 30 TXT \"v=1 cluster=theirs epoch=1\""
    );
    update_zone(server.address(), ZONE, &taken);
    let fences = || NAMES.map(|name| server.dig(&format!("_quorate.{name}.{ZONE}"), "TXT").len());

    let removal = ["service", "remove", "app", "--delete-fences", "--yes"];
    assert_eq!(cluster.ctl(&removal[..4]).exit, 3);
    assert_eq!(fences(), [1; 4], "nobody has confirmed it");

    let removed = cluster.ctl(&removal).ok();
    assert_eq!(fences(), [0, 0, 1, 0]);
    assert_says(&removed["fences"], &["belongs to cluster `theirs`"]);
    assert_says(&removed["changes"], &[ELSEWHERE, "a CNAME to host.invalid"]);
    assert_only_own_names_answer(&server, WEST);
    assert_says(&cluster.ctl(&["history", "audit"]).ok(), &["delete-fences"]);
}
