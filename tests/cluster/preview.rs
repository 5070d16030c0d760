//! `service apply` against real nodes and BIND: what a mistake in a file would do is shown, and DNS stays as it is.

use std::fs;
use std::net::TcpListener;

use serde_json::Value;

use crate::cluster::failover::nsupdate;
use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{
    Answer, Cluster, EAST, FENCE, Place, RECORD, SOON, WEST, ZONE, rfc2136, until,
};
use crate::common::dns_server::DnsServer;

/// The address of `west` with a typo.
const TYPO: &str = "192.0.2.1";

fn apply(cluster: &Cluster, toml: &str, more: &[&str]) -> Answer {
    let file = cluster.file("edited.toml", toml);
    cluster.ctl(&[&["service", "apply", file.to_str().expect("a path")], more].concat())
}

/// The details of the changes on a subject that need a confirmation.
fn to_confirm(answer: &Answer, subject: &str) -> Vec<String> {
    let changes = answer.json["changes"]
        .as_array()
        .unwrap_or_else(|| panic!("no changes: {answer:?}"));
    let of_subject = changes
        .iter()
        .filter(|change| change["subject"] == subject && change["confirm"] == true);
    of_subject
        .map(|change| format!("{}; {}", change["detail"], change["hint"]))
        .collect()
}

/// The file is refused without `--yes`, for a reason on this subject with these words. Returns that reason.
#[track_caller]
pub fn needs_yes(cluster: &Cluster, toml: &str, subject: &str, words: &[&str]) -> String {
    let answer = apply(cluster, toml, &[]);
    assert!(
        answer.exit == 3 && answer.stderr.contains("add --yes"),
        "{answer:?}"
    );
    let reasons = to_confirm(&answer, subject);
    assert!(
        reasons.len() == 1 && words.iter().all(|word| reasons[0].contains(word)),
        "{words:?}: {answer:?}"
    );
    reasons[0].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_mistake_in_a_file_moves_no_traffic() {
    let Some(server) = DnsServer::bind(ZONE, &["app", "both", "other", "foreign", "second"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::prepare(vec![
        Place::local(rfc2136(
            server.address(),
            server.address()
        ));
        3
    ]);
    for node in &cluster.nodes {
        let file = node.home().join("node.toml");
        let text = fs::read_to_string(&file)
            .unwrap()
            .replace("[probes]\n", "[probes]\ndeny = ['127.0.0.254/32']\n");
        fs::write(file, text).unwrap();
    }
    cluster.form();
    let good = regions.service(POLICY);
    cluster.apply(&good);
    let edited = |from: &str, to: &str| {
        assert!(good.contains(from), "`{from}` is not in the file");
        good.replacen(from, to, 1)
    };
    let before = (
        cluster.switches(),
        cluster.ctl(&["service", "list"]).ok()["services"].clone(),
    );

    let typo = edited(&format!("'{WEST}'"), &format!("'{TYPO}'"));
    needs_yes(&cluster, &typo, "answer", &[WEST, TYPO]);
    // A copied file with a new record, but with the old name.
    let copied = edited("name = 'app'\ntype", "name = 'shop'\ntype");
    needs_yes(
        &cluster,
        &copied,
        "dropped",
        &[
            "app.example.test A at main loses its failover",
            "change its `name`",
        ],
    );
    let planned = apply(&cluster, &copied, &["--dry-run"]).json["changes"].to_string();
    assert!(planned.contains("_quorate.app.example.test"), "{planned}");
    // The application answers `UP`.
    let wrong_probe = edited("'/status' = 'UP'", "'/status' = 'Up'");
    let sites = [
        "new probe 1 of west fails",
        "/status is not \\\"Up\\\"",
        "frankfurt",
        "dublin",
        "paris",
    ];
    needs_yes(&cluster, &wrong_probe, "probe", &sites);
    let moved_too = wrong_probe.replacen(WEST, TYPO, 1);
    needs_yes(&cluster, &moved_too, "probe", &["can cause a failover"]);
    // The nodes' files forbid this address.
    let internal = TcpListener::bind("127.0.0.254:0").unwrap();
    let forbidden = edited(
        &regions.west.address().to_string(),
        &internal.local_addr().unwrap().to_string(),
    );
    needs_yes(
        &cluster,
        &forbidden,
        "probe",
        &["probes may not reach 127.0.0.254"],
    );
    // The region of a new service is not there yet.
    regions.east.set(Health::Closed);
    let new = good.replace("name = 'app'", "name = 'new'");
    let reason = needs_yes(&cluster, &new, "probe", &["new probe 1 of east fails"]);
    // The reset reaches a probe during its connect or just after.
    assert!(
        reason.contains("cannot connect") || reason.contains("the connection broke"),
        "{reason}"
    );
    regions.east.set(Health::Up);
    until("east is up again", SOON, || {
        (cluster.app()?["regions"][1]["verdict"] == "up").then_some(())
    });

    // Records that Quorate would not take over.
    let answers = |name: &str, values: &[&str]| {
        let lines = values
            .iter()
            .map(|value| format!("update add {name}.{ZONE} 30 A {value}\n"));
        nsupdate(&server, &lines.collect::<String>());
        good.replace("name = 'app'", &format!("name = '{name}'"))
    };
    let round_robin = answers("both", &[WEST, EAST]);
    needs_yes(
        &cluster,
        &round_robin,
        "record",
        &[
            "these are not the values of one region",
            "let DNS answer one region first",
        ],
    );
    needs_yes(
        &cluster,
        &answers("other", &["192.0.2.99"]),
        "record",
        &["192.0.2.99", "quoratectl explain other"],
    );
    nsupdate(
        &server,
        &format!("update add _quorate.foreign.{ZONE} 30 TXT \"v=1 cluster=old epoch=9\""),
    );
    needs_yes(
        &cluster,
        &answers("foreign", &[WEST]),
        "record",
        &["belongs to cluster `old`", "remove the TXT"],
    );
    let unknown = apply(&cluster, &new.replace("'main'", "'mian'"), &["--dry-run"]).refused(3);
    assert_eq!(unknown["reason"], "UNKNOWN_PROVIDER");
    let forbidden = good.replace("name = 'app'", "name = 'forbidden'");
    needs_yes(
        &cluster,
        &forbidden,
        "record",
        &[
            "no node can write forbidden.example.test A",
            "provider check --policy",
        ],
    );

    let after = (
        cluster.switches(),
        cluster.ctl(&["service", "list"]).ok()["services"].clone(),
    );
    assert_eq!(after, before);
    assert_eq!(server.dig(RECORD, "A"), [WEST]);

    // Nothing is asked about harmless changes, nor about a record that answers one region.
    assert_eq!(
        apply(&cluster, &edited("rise = 2", "rise = 3"), &[]).ok()["changes"],
        Value::Array(vec![])
    );
    let taken_over = apply(&cluster, &answers("second", &[EAST]), &[]).ok();
    assert_eq!(
        (&taken_over["result"], &taken_over["changes"][0]["old"]),
        (&"created".into(), &format!("{EAST} (TTL 30 s)").into())
    );
    // The probes of these tests go to this machine.
    let untested = taken_over["changes"]
        .as_array()
        .expect("changes")
        .iter()
        .filter(|change| change["subject"] == "value");
    let untested: Vec<_> = untested
        .map(|change| change["detail"].to_string())
        .collect();
    assert!(
        untested.len() == 2 && untested[0].contains(&format!("no probe of west reaches {WEST}")),
        "{untested:?}"
    );
    until("the new service is adopted where it is", SOON, || {
        (cluster.ctl(&["verdict", "get", "second"]).ok()["verdict"]["active_region"] == "east")
            .then_some(())
    });

    // A person who wants the change gets it, here with another TTL.
    apply(&cluster, &typo.replace("ttl = 30", "ttl = 45"), &["--yes"]).ok();
    until("DNS answers the confirmed value", SOON, || {
        (server.dig(RECORD, "A") == [TYPO]).then_some(())
    });
    cluster.serves("west", 2);
    cluster.check_switches(&["adopt", "revise"]);
    cluster.check_hashes();

    // A removal leaves the record and its fence.
    let shown = cluster.ctl(&["service", "remove", "app"]);
    assert_eq!(
        (shown.exit, &shown.json["removed"]),
        (3, &false.into()),
        "{shown:?}"
    );
    let stays =
        format!("{RECORD} A at main stays at {TYPO} (TTL 45 s), and nobody moves it any more");
    assert_eq!(shown.json["changes"][0]["detail"], stays);
    assert!(
        shown.json["changes"][1]["detail"]
            .as_str()
            .is_some_and(|fence| fence.contains(FENCE)),
        "{shown:?}"
    );
    let removed = cluster.ctl(&["service", "remove", "app", "--yes"]).ok();
    assert_eq!(
        (&removed["removed"], &removed["changes"]),
        (&true.into(), &shown.json["changes"])
    );
    assert_eq!(
        (server.dig(RECORD, "A"), server.dig(FENCE, "TXT").len()),
        (vec![TYPO.to_owned()], 1)
    );
}
