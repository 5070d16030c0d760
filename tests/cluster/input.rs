//! A live cluster refuses wrong input with every reason, and changes nothing.

use serde_json::Value;

use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{Answer, Cluster, EAST, RECORD, SOON, WEST, ZONE, until};
use crate::common::dns_server::DnsServer;

/// What must not change: the services, their switches, and what DNS answers.
#[derive(Debug, PartialEq)]
struct Snapshot(Value, Vec<Value>, Vec<String>);

fn snapshot(cluster: &Cluster, server: &DnsServer) -> Snapshot {
    let services = cluster.ctl(&["service", "list"]).ok()["services"].clone();
    Snapshot(services, cluster.switches(), server.dig(RECORD, "A"))
}

fn apply(cluster: &Cluster, toml: &str, more: &[&str]) -> Answer {
    let file = cluster.file("input.toml", toml);
    cluster.ctl(&[&["service", "apply", file.to_str().unwrap()], more].concat())
}

fn violations(error: &Value) -> Vec<String> {
    let text = |v: &Value| {
        format!(
            "{}: {}",
            v["field"].as_str().unwrap(),
            v["description"].as_str().unwrap()
        )
    };
    error["violations"]
        .as_array()
        .expect("violations")
        .iter()
        .map(text)
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn wrong_input_is_refused_whole_and_changes_nothing() {
    let Some(server) = DnsServer::bind(ZONE, &["app", "shop"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    let good = regions.service(POLICY);
    cluster.apply(&good);
    let before = snapshot(&cluster, &server);

    ten_errors(&cluster);
    more_errors_than_an_answer_holds(&cluster, &good);
    let edited = |from: &str, to: &str| {
        assert!(good.contains(from), "`{from}` is not in the file");
        good.replacen(from, to, 1)
    };
    // An edit, its result, and the text of its one violation.
    let cases = [
        ("rise = 2", "rose = 2", "unknown key `rose`"),
        (
            "timeout = '300ms'",
            "timeout = '500ms'",
            "the timeout of 500ms is not less than the interval",
        ),
        (
            "name = 'app'\ntype",
            "name = 'app.example.org.'\ntype",
            "lies outside of the zone",
        ),
        (
            &*format!("values = {{ A = ['{EAST}'] }}"),
            "values = {}",
            "the region has no value for A",
        ),
    ];
    for (from, to, why) in cases {
        let error = apply(&cluster, &edited(from, to), &[]).refused(8);
        let violations = violations(&error);
        assert!(
            violations.len() == 1 && violations[0].contains(why),
            "{why}: {violations:?}"
        );
    }
    let unknown = edited("provider = 'main'", "provider = 'other'");
    assert_eq!(
        apply(&cluster, &unknown, &[]).refused(3)["reason"],
        "UNKNOWN_PROVIDER"
    );
    // Valid text with records that nobody can read needs a confirmation.
    let unserved = edited("zone = 'example.test'", "zone = 'example.net'");
    let answer = apply(&cluster, &unserved, &[]);
    assert!(
        answer.exit == 3 && answer.json["changes"].to_string().contains("example.net"),
        "{answer:?}"
    );
    assert_eq!(snapshot(&cluster, &server), before);

    dry_runs(&cluster, &good);
    assert_eq!(snapshot(&cluster, &server), before);
    requests(&cluster);
    assert_eq!(snapshot(&cluster, &server), before);
    // Valid input is still accepted.
    let changed = apply(&cluster, &edited("rise = 2", "rise = 3"), &[]).ok();
    assert_eq!(changed["result"], "changed");
    until("both regions are up", SOON, || {
        let app = cluster.app()?;
        app["regions"]
            .as_array()?
            .iter()
            .all(|region| region["verdict"] == "up")
            .then_some(())
    });
    cluster.check_switches(&["adopt"]);
    cluster.check_hashes();
    assert_eq!(server.dig(RECORD, "A"), [WEST]);
}

fn more_errors_than_an_answer_holds(cluster: &Cluster, good: &str) {
    let keys: Vec<_> = (0..100).map(|key| format!("k{key} = 1")).collect();
    let toml = good.replacen("rise = 2", &keys.join("\n"), 1);
    let error = apply(cluster, &toml, &[]).refused(8);
    let violations = violations(&error);
    assert!(violations[0].contains("unknown key `k0`"), "{error}");
    let ending = format!(
        "100 problems in the service file; only the first {} are listed",
        violations.len()
    );
    assert!(
        error["message"].as_str().unwrap().ends_with(&ending),
        "{error}"
    );
}

/// A file with ten errors: all are listed, each with its line, and the exit code is 8.
fn ten_errors(cluster: &Cluster) {
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/services/");
    let toml = std::fs::read_to_string(format!("{fixtures}ten-errors.toml")).expect("the fixture");
    let expected =
        std::fs::read_to_string(format!("{fixtures}ten-errors.txt")).expect("the expected errors");
    let error = apply(cluster, &toml, &[]).refused(8);
    let violations = violations(&error);
    assert_eq!(violations.len(), 10, "{violations:#?}");
    for line in expected
        .lines()
        .filter_map(|line| line.strip_prefix("ten-errors.toml:"))
    {
        let Some((place, message)) = line.split_once(": error: ") else {
            continue;
        };
        let number = place.split(':').next().unwrap();
        let found = violations
            .iter()
            .find(|violation| violation.contains(message));
        let found =
            found.unwrap_or_else(|| panic!("`{message}` was not reported: {violations:#?}"));
        assert!(
            found.contains(&format!("line {number}")) || found.contains(&format!("{number}:")),
            "no line: {found}"
        );
    }
}

fn dry_runs(cluster: &Cluster, good: &str) {
    assert_eq!(apply(cluster, good, &[]).ok()["result"], "unchanged");
    let dry = |toml: &str| apply(cluster, toml, &["--dry-run"]).ok();
    let answer = dry(&good.replacen("rise = 2", "rise = 3", 1));
    assert_eq!(
        (&answer["result"], &answer["applied"]),
        (&"changed".into(), &false.into())
    );
    assert_eq!(dry(good)["result"], "unchanged");
    // Another service may not use the same record.
    let taken = apply(
        cluster,
        &good.replacen("name = 'app'", "name = 'shop'", 1),
        &["--dry-run"],
    )
    .refused(3);
    assert!(taken.to_string().contains("RECORD_CONFLICT"), "{taken}");
    let shop = good.replace("name = 'app'", "name = 'shop'");
    let answer = apply(cluster, &shop, &["--dry-run"]).ok();
    assert_eq!(
        (&answer["result"], &answer["service"]),
        (&"created".into(), &"shop".into())
    );
}

/// Requests that make no sense in the present state.
fn requests(cluster: &Cluster) {
    let start = ["switch", "start", "app", "--to"];
    let refused = |args: &[&str], exit: i32, why: &str| {
        let error = cluster.ctl(args).refused(exit);
        assert!(error.to_string().contains(why), "{why}: {error}");
    };
    refused(&[&start[..], &["north"]].concat(), 4, "north");
    refused(
        &[&start[..], &["east", "--expected-epoch", "7"]].concat(),
        3,
        "EPOCH_CHANGED",
    );
    refused(
        &[&start[..], &["east", "--override", "gravity"]].concat(),
        8,
        "gravity",
    );
    refused(&["switch", "start", "shop", "--to", "east"], 4, "shop");
    refused(&["verdict", "get", "shop"], 4, "shop");
    refused(&["switch", "show", "app", "99"], 4, "99");
    refused(&["service", "remove", "shop"], 4, "shop");
    refused(
        &["member", "init", "1=paris@127.0.0.1:7400"],
        3,
        "ALREADY_INITIALISED",
    );
}
