//! A node and its programs stay within the limits of `deploy/quorated.service`, however many programs are slow or hang.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::stage::{Health, Regions, Watch, with_defaults};
use crate::common::cluster::{Cluster, EAST, Place, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;

const LONG: Duration = Duration::from_mins(2);
/// Each call starts Python, so adopting 300 services takes minutes on a slow machine.
const SET_UP: Duration = Duration::from_mins(8);

/// Keeps each record in a file beside itself. While a file `slow` is there, each call takes 8 s.
const PROVIDER: &str = r#"#!/usr/bin/python3
import json, pathlib, ssl, sys, time, urllib.request
home, question = pathlib.Path(sys.argv[0]).parent, json.load(sys.stdin)
for _ in range(80):
    if (home / "slow").exists():
        time.sleep(0.1)
record = home / question["record"]["name"]
if question["call"] == "write":
    record.write_text(json.dumps({key: question[key] for key in ["values", "ttl", "fence"]}))
    print('{"receipt": "done"}')
else:
    print(record.read_text() if record.exists() else '{"values": [], "fence": null}')
"#;

/// Passes, unless a file `slow` is beside it. Then it hangs for every service but `app`.
const GATE: &str = r#"#!/bin/sh
[ "$QUORATE_SERVICE" = app ] || [ ! -e "${0%/*}/slow" ] || sleep 600
"#;

/// The control groups of one node, with `MemoryMax` and `TasksMax` of the unit.
struct Limits(Vec<PathBuf>);

impl Limits {
    fn of(pid: u32) -> Option<Self> {
        let root = Path::new("/sys/fs/cgroup");
        let [memory, tasks] = if root.join("cgroup.controllers").exists() {
            [("", "memory.max"), ("", "pids.max")]
        } else {
            [("memory", "memory.limit_in_bytes"), ("pids", "pids.max")]
        };
        let mut limits = Self(vec![]);
        for ((controller, file), limit) in [(memory, "512M"), (tasks, "512")] {
            let group = root.join(controller).join(format!("quorate-test-{pid}"));
            limits.0.push(group.clone());
            let joined = fs::create_dir_all(&group)
                .and_then(|()| fs::write(group.join(file), limit))
                .and_then(|()| fs::write(group.join("cgroup.procs"), pid.to_string()));
            if let Err(error) = joined {
                crate::common::skip(&format!("a control group needs root: {error}"));
                return None;
            }
        }
        Some(limits)
    }

    fn assert_never_reached(&self) {
        let files = ["memory.oom_control", "memory.events", "pids.events"];
        let paths = self
            .0
            .iter()
            .flat_map(|group| files.map(|file| group.join(file)));
        let events: String = paths
            .filter_map(|path| fs::read_to_string(path).ok())
            .collect();
        let counts: Vec<_> = events
            .lines()
            .filter(|line| line.starts_with("oom_kill ") || line.starts_with("max "))
            .collect();
        assert!(
            counts.len() >= 2 && counts.iter().all(|line| line.ends_with(" 0")),
            "{events}"
        );
    }

    /// Call it after the node has ended.
    fn remove(self) {
        for group in &self.0 {
            until("the programs have ended", LONG, || {
                (!group.exists() || fs::remove_dir(group).is_ok()).then_some(())
            });
        }
    }
}

fn install(dir: &Path, text: &str) -> String {
    let program = dir.join("program");
    fs::write(&program, text).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    program.display().to_string()
}

/// Applies `app` and further services like it, and waits until all are protected.
fn apply_many(cluster: &Cluster, file: &str, names: &[String]) {
    let dir = cluster.dir().join("services");
    fs::create_dir(&dir).unwrap();
    for name in names {
        fs::write(
            dir.join(format!("{name}.toml")),
            file.replace("'app'", &format!("'{name}'")),
        )
        .unwrap();
    }
    cluster
        .ctl(&[
            "--timeout",
            "2m",
            "service",
            "apply",
            "--yes",
            dir.to_str().unwrap(),
        ])
        .ok();
    until("all services are protected", SET_UP, || {
        let list = cluster.ctl(&["verdict", "list"]).json;
        let mut verdicts = list["verdicts"].as_array()?.iter();
        verdicts
            .all(|verdict| verdict["phase"] == "serving" && verdict["not_protected"].is_null())
            .then_some(())
    });
}

fn names(others: usize) -> Vec<String> {
    (0..others)
        .map(|i| format!("s{i}"))
        .chain(["app".to_owned()])
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_slow_program_fails_300_services_over_within_the_unit() {
    let home = tempfile::tempdir().unwrap();
    let provider = format!(
        "[provider.main]\ntype = 'exec'\nprogram = '{}'\n",
        install(home.path(), PROVIDER)
    );
    let mut cluster = Cluster::single(Place::local(provider));
    let Some(limits) = Limits::of(cluster.nodes[0].pid().unwrap()) else {
        return;
    };
    let (regions, names) = (Regions::start().await, names(299));
    let file = with_defaults(&regions.service("")) + "[policy]\nask_nameservers = false\n";
    apply_many(&cluster, &file, &names);

    let in_east = || {
        let record = |name: &String| fs::read_to_string(home.path().join(format!("{name}.{ZONE}")));
        names
            .iter()
            .filter(|name| record(name).is_ok_and(|text| text.contains(EAST)))
            .count()
    };
    fs::write(home.path().join("slow"), "").unwrap();
    regions.west.set(Health::Closed);
    until(
        "the first records are written",
        Duration::from_secs(45),
        || (in_east() >= 20).then_some(()),
    );
    fs::remove_file(home.path().join("slow")).unwrap();
    until("all records are written", LONG, || {
        (in_east() == names.len()).then_some(())
    });

    limits.assert_never_reached();
    cluster.node(1).terminate();
    limits.remove();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn two_hundred_hanging_gates_starve_no_other() {
    let names = names(200);
    let hosts: Vec<_> = names.iter().map(String::as_str).collect();
    let Some(server) = DnsServer::bind(ZONE, &hosts) else {
        return;
    };
    let home = tempfile::tempdir().unwrap();
    let action = format!(
        "[action.ready]\nprogram = '{}'\n",
        install(home.path(), GATE)
    );
    let mut cluster = Cluster::single(Place::local(
        rfc2136(server.address(), server.address()) + &action,
    ));
    let Some(limits) = Limits::of(cluster.nodes[0].pid().unwrap()) else {
        return;
    };
    let regions = Regions::start().await;
    apply_many(
        &cluster,
        &(with_defaults(&regions.service("")) + "[[gate]]\naction = 'ready'\n"),
        &names,
    );

    let watch = Watch::begin(server.address());
    fs::write(home.path().join("slow"), "").unwrap();
    until("the gates hang", LONG, || {
        let verdict = cluster.ctl(&["verdict", "get", "s0"]).json;
        verdict["verdict"]["not_protected"].as_str().map(drop)
    });
    regions.west.set(Health::Closed);
    watch.until(EAST, Duration::from_secs(30));
    assert_eq!(watch.end(), [WEST, EAST]);

    limits.assert_never_reached();
    cluster.node(1).terminate();
    limits.remove();
}
