//! What a release stored opens whole: stores, backups, evidence and recordings.
//!
//! The release's own programs wrote each fixture and said what it contains. `capture_stored` describes the files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorate::raft::{Backup, Options, Raft, StoppedNode, create_store};
use quorate::rules::{State, Version};
use quorate::telling::ClusterState;
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tokio::sync::watch;

use super::{RELEASES, fixture, has_format_1};
use crate::cli::fake::{Fake, Pki};
use crate::cli::{World, run};
use crate::common::cluster::SOON;
use crate::common::eventually;

const CLUSTER: &str = "e2e";
/// The endings of the names of the two stores: one with a snapshot, and one without.
const AGES: [&str; 2] = ["", "-young"];
/// Keys that describe the moment of an answer, or the name of a file, and not what was stored.
/// Findings are what the answering program makes of the other keys, in its own words.
const MOMENTARY: [&str; 4] = ["read", "since_ms", "file", "findings"];
/// Keys that follow the clock in an incident without an end, a drain, a silent watchdog, or the lost writes of a switch that waits.
const RUNNING: [&str; 6] = [
    "bound_ms",
    "duration_ms",
    "affected_ms",
    "ends_in_ms",
    "seen_ms_ago",
    "committed_ms_ago",
];
/// How far the clock may have gone between the release's answers and its store or backup.
const CLOCK_TOLERANCE_MS: u64 = 60_000;
/// Keys of 3003dda with their successors.
const RENAMED: [(&str, &str); 3] = [("trouble", "stalled"), ("act", "action"), ("holes", "gaps")];
/// How many entries the audit log keeps.
const AUDIT_LIMIT: usize = 1_000;
/// The exit code for evidence that does not verify.
const INVALID: i32 = 8;

fn stored(release: &str, name: &str) -> PathBuf {
    fixture(release, "stored").join(name)
}

fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

fn expected(release: &str, age: &str) -> Value {
    read_json(&stored(release, &format!("expected{age}.json")))
}

pub(super) fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn output_of(command: &mut Command) -> Vec<u8> {
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    output.stdout
}

/// The data directory of the release's node 1.
pub(super) fn unpack(release: &str, age: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let archive = stored(release, &format!("store{age}.tar.gz"));
    output_of(
        Command::new("tar")
            .args(["--no-same-owner", "-xzf"])
            .arg(archive)
            .current_dir(dir.path()),
    );
    dir
}

/// Decompresses a fixture into `dir`.
fn gunzip(release: &str, name: &str, dir: &TempDir) -> PathBuf {
    let file = dir.path().join(format!("{release}-{name}"));
    fs::write(
        &file,
        output_of(
            Command::new("gzip")
                .arg("-dc")
                .arg(stored(release, &format!("{name}.gz"))),
        ),
    )
    .unwrap();
    file
}

pub(super) async fn open(data: &Path) -> Backup {
    StoppedNode::open(data, ClusterState::TYPE)
        .unwrap()
        .own_state(0)
        .await
        .unwrap()
        .expect("the node was a member")
}

/// Today's servers with this state.
pub(super) async fn serve(backup: &Backup) -> World {
    let (fake, pki) = (
        Fake::holding(CLUSTER, backup.machine::<ClusterState>().clone()),
        Pki::new(CLUSTER),
    );
    let server = pki.serve(fake.clone()).await;
    World { fake, pki, server }
}

pub(super) async fn ask(world: &World, args: &[&str]) -> Value {
    world
        .run(&[&["--output", "json"], args].concat())
        .await
        .ends(0)
        .json()
}

/// Runs a command that needs no cluster.
pub(super) async fn offline(args: &[&str]) -> Value {
    run(&[&["--output", "json"], args].concat())
        .await
        .ends(0)
        .json()
}

/// Asks what the release was asked for `expected.json`, except for members, regions, servers, watchdogs and incidents.
async fn describe(world: &World) -> Value {
    let services = ask(world, &["service", "list"]).await;
    let (mut switches, mut sources) = (Map::new(), Map::new());
    for service in services["services"].as_array().unwrap() {
        let name = service["name"].as_str().unwrap();
        switches.insert(
            name.to_owned(),
            ask(world, &["switch", "list", name, "--limit", "1000"]).await,
        );
        sources.insert(
            name.to_owned(),
            ask(world, &["service", "show", name]).await,
        );
    }
    let dir = tempfile::tempdir().unwrap();
    json!({
        "verdicts": ask(world, &["verdict", "list"]).await,
        "services": services,
        "audit": ask(world, &["history", "audit", "--limit", "1000"]).await,
        "switches": switches,
        "sources": sources,
        "evidence": ask(world, &["history", "evidence", "--out", text(&dir.path().join("evidence.json"))]).await,
    })
}

fn successor(key: &str) -> &str {
    RENAMED
        .iter()
        .find(|(earlier, _)| *earlier == key)
        .map_or(key, |(_, successor)| successor)
}

fn is_near(then: &Value, today: &Value) -> bool {
    let times = then.as_u64().zip(today.as_u64());
    times.is_some_and(|(then, today)| then.abs_diff(today) < CLOCK_TOLERANCE_MS)
}

/// The releases cut short the command that starts a watchdog, advised another one for what the sites see, and had two other phrases.
fn in_todays_words(text: &str) -> String {
    text.replace("--watchdog …` beside", "--watchdog -- PROGRAM` beside")
        .replace("…` beside", "--port PORT -- AGENT` beside")
        .replace("`quoratectl verdict get ", "`quoratectl explain ")
        .replace("a record is stalled", "a record is stuck")
        .replace(": add capacity", ": if load is the cause, add capacity")
}

/// Each place at which `today` lacks something of `then`. Objects may have gained keys; lists must have the same items.
fn losses(then: &Value, today: &Value, at: &str) -> Vec<String> {
    match (then, today) {
        (Value::Object(then), Value::Object(today)) => {
            let lasting = then
                .iter()
                .filter(|(key, _)| !MOMENTARY.contains(&key.as_str()));
            let is_running = then.get("ended_at").is_none_or(Value::is_null);
            let compare = |(key, then): (&String, &Value)| match today.get(successor(key)) {
                Some(today)
                    if is_running && RUNNING.contains(&key.as_str()) && is_near(then, today) =>
                {
                    vec![]
                }
                Some(today) => losses(then, today, &format!("{at}/{key}")),
                None => vec![format!("{at}/{key} is missing, and was {then}")],
            };
            lasting.flat_map(compare).collect()
        }
        (Value::Array(then), Value::Array(today)) if then.len() == today.len() => {
            let pairs = then.iter().zip(today).enumerate();
            pairs
                .flat_map(|(i, (then, today))| losses(then, today, &format!("{at}/{i}")))
                .collect()
        }
        // A release called more services protected than were.
        (Value::Null, _) if at.ends_with("/not_protected") => vec![],
        (Value::String(then), Value::String(today)) if in_todays_words(then) == *today => {
            vec![]
        }
        _ if then == today => vec![],
        _ => vec![format!("{at} is {today}, and was {then}")],
    }
}

#[track_caller]
fn assert_contains(today: &Value, then: &Value, what: &str) {
    assert!(
        then.as_array().is_some_and(|of| !of.is_empty()) || then.is_object(),
        "{what}: nothing is expected"
    );
    let losses = losses(then, today, "");
    assert!(
        losses.is_empty(),
        "{what}: {} losses\n{}",
        losses.len(),
        losses.join("\n")
    );
}

/// Today's programs show everything of this state that the release showed.
async fn assert_whole(backup: &Backup, then: &Value, what: &str) {
    assert_eq!(backup.cluster.to_string(), CLUSTER);
    let member = |of: &Value| json!([of["id"], of["site"], of["address"]]);
    let members_then: Vec<_> = then["members"]["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(member)
        .collect();
    let members: Vec<_> = backup
        .members()
        .map(|(id, of)| json!([id, of.site, of.address]))
        .collect();
    assert_eq!(members, members_then, "{what}");

    let world = serve(backup).await;
    for (part, command) in [("regions", "region"), ("servers", "server")] {
        if let Some(list) = then.get(part) {
            assert_contains(
                &ask(&world, &[command, "list"]).await,
                list,
                &format!("{what}, {part}"),
            );
        }
    }
    for (service, list) in then["watchdogs"].as_object().into_iter().flatten() {
        assert_contains(
            &ask(&world, &["watchdog", "list", service.as_str()]).await,
            list,
            &format!("{what}, watchdogs of {service}"),
        );
    }
    for incident in then["incidents"].as_array().into_iter().flatten() {
        let id = incident["incident"]["id"].to_string();
        assert_contains(
            &ask(&world, &["history", "incidents", &id]).await,
            incident,
            &format!("{what}, incident {id}"),
        );
    }

    let today = describe(&world).await;
    for part in ["verdicts", "services", "audit", "switches", "sources"] {
        assert_contains(&today[part], &then[part], &format!("{what}, {part}"));
    }
    assert_contains(
        &today["evidence"]["services"],
        &then["evidence"]["services"],
        &format!("{what}, evidence"),
    );
}

#[tokio::test]
async fn each_store_has_everything_that_its_release_showed() {
    for release in RELEASES {
        for age in AGES {
            let data = unpack(release, age);
            assert_eq!(data.path().join("snapshot").exists(), age.is_empty());
            let (own, then) = (open(data.path()).await, expected(release, age));
            assert_whole(&own, &then, &format!("{release}, store{age}")).await;
            // Node 4 was removed before the snapshot, and node 5 after it. A snapshot of 3003dda names no removed nodes.
            assert_eq!(own.is_removed(4), age.is_empty() && release != "3003dda");
            assert_eq!(own.is_removed(5), age.is_empty());
        }
    }
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn a_converted_state_is_still_whole_in_the_format_of_today() {
    for release in RELEASES {
        let converted = open(unpack(release, "").path()).await;
        let again = Backup::decode(&converted.encode(), ClusterState::TYPE).unwrap();
        assert!(
            again.machine::<ClusterState>() == converted.machine::<ClusterState>(),
            "{release}"
        );
    }
}

/// Which of a release's epochs today's rules cannot judge.
fn not_judged(release: &str, epochs: &Value) -> Value {
    if has_format_1(release) {
        epochs.clone()
    } else {
        json!([])
    }
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn evidence_of_today_continues_that_of_the_release() {
    for release in RELEASES {
        let world = serve(&open(unpack(release, "").path()).await).await;
        let dir = tempfile::tempdir().unwrap();
        let (converted, later) = (
            dir.path().join("converted.json"),
            dir.path().join("later.json"),
        );
        ask(&world, &["history", "evidence", "--out", text(&converted)]).await;
        let exports =
            ["evidence.json", "evidence-earlier.json"].map(|name| gunzip(release, name, &dir));
        let then = read_json(&exports[0]);
        assert!(
            read_json(&converted)["services"] == then["services"],
            "{release}: a bundle has changed"
        );

        // Today's rules end the switch that the release left open, and decide another one.
        world.fake.settle("mail");
        let overrides = ["--override", "candidate-up", "--override", "steady"];
        let epoch = ask(
            &world,
            &[&["switch", "start", "busy", "--to", "east"], &overrides[..]].concat(),
        )
        .await["epoch"]
            .clone();
        world.fake.settle("busy");
        let summary = ask(&world, &["history", "evidence", "--out", text(&later)]).await;
        let busy = &summary["services"]["busy"];
        let (newest, older) = busy["epochs"].as_array().unwrap().split_last().unwrap();
        assert_eq!(
            (newest, &busy["not_judged"]),
            (&epoch, &not_judged(release, &json!(older))),
            "{release}"
        );
        let mail = &summary["services"]["mail"];
        assert_eq!(
            mail["epochs"].as_array().unwrap().last().unwrap(),
            &then["services"]["mail"]["open"]
        );
        assert_eq!(
            mail["not_judged"],
            not_judged(release, &mail["epochs"]),
            "{release}"
        );

        for (export, previous) in [
            (&converted, &exports[0]),
            (&later, &exports[0]),
            (&later, &exports[1]),
        ] {
            offline(&[
                "history",
                "verify",
                text(export),
                "--previous",
                text(previous),
            ])
            .await;
        }
    }
}

#[tokio::test]
async fn evidence_of_a_release_verifies_and_is_judged_only_by_its_own_rules() {
    let dir = tempfile::tempdir().unwrap();
    for release in RELEASES {
        let [last, earlier] =
            ["evidence.json", "evidence-earlier.json"].map(|name| gunzip(release, name, &dir));
        let summary = offline(&[
            "history",
            "verify",
            text(&last),
            "--previous",
            text(&earlier),
        ])
        .await;
        assert_contains(&summary, &expected(release, "")["evidence"], release);
        for (name, service) in summary["services"].as_object().unwrap() {
            assert_eq!(
                service["not_judged"],
                not_judged(release, &service["epochs"]),
                "{release}, {name}"
            );
        }
        let backwards = run(&[
            "history",
            "verify",
            text(&earlier),
            "--previous",
            text(&last),
        ])
        .await;
        backwards.ends(INVALID).complains("is not in this chain");
    }
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn a_changed_byte_in_evidence_of_a_release_is_found() {
    // Each is followed by the byte to change: in a switch, a vote, a link, a service file and the header.
    let places = [
        ("planned move to ", "/cause"),
        ("\"site\": \"", "/evidence/"),
        ("\"previous\": \"", "/previous"),
        ("# The service ", "the service file does not have this hash"),
        ("\"cluster\": \"", "/exported/cluster"),
    ];
    let dir = tempfile::tempdir().unwrap();
    let changed = dir.path().join("changed.json");
    for release in RELEASES {
        let genuine = fs::read_to_string(gunzip(release, "evidence-earlier.json", &dir)).unwrap();
        for (before, complaint) in places {
            let mut bytes = genuine.clone().into_bytes();
            let byte = &mut bytes[genuine.find(before).expect(before) + before.len()];
            *byte = if *byte == b'a' { b'b' } else { b'a' };
            fs::write(&changed, bytes).unwrap();
            run(&["history", "verify", text(&changed)])
                .await
                .ends(INVALID)
                .complains(complaint);
        }
    }
}

#[tokio::test]
async fn a_recording_of_a_release_replays_with_the_same_switches() {
    let dir = tempfile::tempdir().unwrap();
    for release in RELEASES {
        let recording = gunzip(release, "recording", &dir);
        let today = offline(&["history", "replay", text(&recording)]).await;
        let then = read_json(&stored(release, "replay.json"));
        let switches = then.get("actual").unwrap_or(&then["happened"]);
        assert_contains(&today["actual"], switches, release);
        assert_contains(&today["recording"], &then["recording"], release);
        assert_eq!(
            today["recording"]["has_earlier_rules"],
            has_format_1(release)
        );
        if !has_format_1(release) {
            assert_eq!(today["reproduces_recording"], then["reproduces_recording"]);
        }
    }
}

/// The releases that can write a backup.
fn releases_with_backups() -> impl Iterator<Item = &'static str> {
    RELEASES.into_iter().filter(|release| *release != "3003dda")
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn a_backup_of_a_release_has_everything() {
    for release in releases_with_backups() {
        let file = stored(release, "backup");
        assert_eq!(
            offline(&["backup", "--check", text(&file)]).await["cluster"],
            CLUSTER
        );
        let backup = Backup::decode(&fs::read(file).unwrap(), ClusterState::TYPE).unwrap();
        let mut then = expected(release, "");
        // The backup of 1fcfdca is from within the TTL after the last failover of incident 3. The answers are from after it.
        for incident in then["incidents"].as_array_mut().into_iter().flatten() {
            if release == "1fcfdca" && incident["incident"]["id"] == 3 {
                incident["incident"]["affects_users"] = true.into();
                incident["services"][0]["affects_users"] = true.into();
            }
        }
        assert_whole(&backup, &then, release).await;
    }
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn a_new_node_continues_from_a_backup_of_a_release() {
    for release in releases_with_backups() {
        let data = tempfile::tempdir().unwrap();
        create_store(data.path(), &CLUSTER.parse().unwrap(), 1).unwrap();
        restore(data.path(), &[text(&stored(release, "backup"))]).await;
        assert_restored(data.path(), release).await;
    }
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn a_surviving_node_continues_from_the_store_of_a_release() {
    for release in RELEASES {
        let data = unpack(release, "");
        restore(data.path(), &[]).await;
        assert_restored(data.path(), release).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_leader_gives_the_state_of_each_release_the_version_of_the_last_one() {
    let decisions = |state: &State| -> Vec<_> {
        let services = state.services().values();
        services
            .map(|service| (service.epoch(), service.placement().cloned()))
            .collect()
    };
    for release in RELEASES {
        let data = unpack(release, "");
        // After a restore, the node needs no peer to lead.
        restore(data.path(), &[]).await;
        let options = Options {
            node: 1,
            data: data.path().to_owned(),
            round_trip: Duration::from_millis(100),
            tls: watch::channel(Pki::new(CLUSTER).tls("node-1")).1,
            snapshot_every: 1_000,
            wall: quorate::runtime::WallClock::default(),
            routes: BTreeMap::new(),
            machine_type: ClusterState::TYPE,
            history: None,
        };
        let raft = Raft::start(options).await.unwrap();
        eventually("it leads", SOON, || raft.leadership().borrow().is_leader).await;
        let term = raft.confirm().await.unwrap().term;
        let before = raft.with_state(decisions);

        raft.raise_version(term, 0).await.unwrap();
        let version = raft.with_state(|state| state.version().number);
        assert_eq!(version, Version::LAST_RELEASE, "{release}");
        assert_eq!(raft.with_state(decisions), before, "{release}");
        raft.shutdown().await;
    }
}

/// `quoratectl restore` for a node 1 with this data directory.
async fn restore(data: &Path, args: &[&str]) {
    let pki = Pki::new(CLUSTER);
    let config = format!(
        "[node]\ncluster = '{CLUSTER}'\nid = 1\nsite = 'paris'\ndata = '{}'\nlisten = '127.0.0.1:7700'\n\
         [tls]\nca = '{}'\ncertificate = '{}'\nkey = '{}'\n",
        data.display(),
        pki.file("ca.crt").display(),
        pki.file("node-1.crt").display(),
        pki.file("node-1.key").display(),
    );
    let file = pki.file("node.toml");
    fs::write(&file, config).unwrap();
    fs::write(pki.file("ca.revoked"), "[]").unwrap();
    let command = [
        "restore",
        "--node-config",
        text(&file),
        "--yes",
        "--reason",
        "the others are lost",
    ];
    assert_eq!(offline(&[&command, args].concat()).await["restored"], true);
}

/// What a restore does to a switch that has steps left.
fn cancel_steps(switch: &mut Value) {
    if switch["status"] != "authorised" {
        return;
    }
    switch["status"] = json!("superseded");
    for step in switch["steps"].as_array_mut().unwrap() {
        if step["ended_at"].is_null() {
            step["status"] = json!("cancelled");
        }
    }
}

/// The node is alone, and has the release's services, switches and audit entries.
async fn assert_restored(data: &Path, release: &str) {
    let (restored, mut then) = (open(data).await, expected(release, ""));
    // A restore ends the switch that was open.
    then["switches"]["mail"]["switches"][0]["status"] = json!("superseded");
    for list in then["switches"].as_object_mut().unwrap().values_mut() {
        cancel_steps(&mut list["switches"][0]);
    }
    // In a full audit log, the entry of the restore pushes the oldest one out.
    let entries = then["audit"]["entries"].as_array_mut().unwrap();
    if entries.len() == AUDIT_LIMIT {
        entries.pop();
        then["audit"]["forgotten"] = json!(then["audit"]["forgotten"].as_u64().unwrap() + 1);
    }
    assert_eq!(
        restored
            .members()
            .map(|(id, _)| *id)
            .collect::<BTreeSet<_>>(),
        [1].into()
    );
    let mut today = describe(&serve(&restored).await).await;
    let newest = today["audit"]["entries"].as_array_mut().unwrap().remove(0);
    assert!(
        newest.to_string().contains("the others are lost"),
        "{newest}"
    );
    for part in ["audit", "sources", "switches"] {
        assert_contains(&today[part], &then[part], &format!("{release}, {part}"));
    }
}
