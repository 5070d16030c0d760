//! Every command and route that grows with the services, at 10, 100 and 1,000 of them, before and after outages.
//!
//! The commands make the gRPC calls. Left out are those that need a further machine: new members, ssh and `watchdog run`.
//! A row's processor time is that of the command and of all nodes, less what the calm nodes use in the same time.
//! The end names the worst rows. A new feature adds its command here.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};

use crate::common::cluster::Node;
use crate::common::programs;
use crate::fleet::{self, Fleet};
use crate::nodes::{self, QUORATE};
use crate::outages::INTERVAL;
use crate::process::{busy, cpu_seconds};
use crate::setting;
use crate::table::{Table, figure, note};

/// They run in this order, in the cluster's directory. The files named `out…` are deleted before each round.
const COMMANDS: &[&str] = &[
    "status",
    "status --exit-code",
    "explain s0",
    "verdict list",
    "verdict get s0",
    "verdict watch",
    "service list",
    "service show s0",
    "service check services",
    "service apply services --dry-run",
    "service apply services --yes",
    "switch list",
    "switch show s0",
    "switch drill s0",
    "switch start s1 --to east --reason benchmark --wait",
    "switch home s1 --reason benchmark --yes",
    "switch drill s0 s1 s2 s3 s4 s5 s6 s7 s8 s9",
    "switch start --region west --to east --reason benchmark --wait",
    "switch home --reason benchmark --yes",
    "switch abort s0",
    "switch approve s0",
    "switch retry s0",
    "switch skip s0 fence --reason benchmark --yes",
    "rollout plan s0 --to east",
    "rollout start s0 --to east",
    "rollout status s0",
    "rollout pause s0",
    "rollout resume s0",
    "rollout abort s0",
    "lease run s0 west --no-wait -- /bin/true",
    "watchdog list s0",
    "watchdog pause s0 --reason benchmark",
    "watchdog resume s0",
    "watchdog forget s0 west db1 --yes",
    "dynamodb lag",
    "freeze --reason benchmark",
    "unfreeze",
    "freeze s0 --reason benchmark",
    "unfreeze s0",
    "freeze --region west --reason benchmark",
    "unfreeze --region west",
    "freeze --region west --reason benchmark --for 5m -- /bin/true",
    "region list",
    "region drain west --reason benchmark --dry-run",
    "region drain east --reason benchmark",
    "region undrain east",
    "server list",
    "server drain 192.0.2.10 --reason benchmark --dry-run",
    "server undrain 192.0.2.10",
    "provider list",
    "provider check",
    "provider test main --zone example.test --yes",
    "member list",
    "member promote 1",
    "member remove 9",
    "cluster version",
    "notify test",
    "pki revoke --person nobody",
    "pki revocations",
    "pki reinstate --person nobody",
    "service remove s9",
    "history incidents",
    "history incidents 1",
    "history audit",
    "history evidence --out out.json",
    "history verify out.json",
    "history export --out out.qh",
    "history replay out.qh",
    "backup out.backup",
    "backup --check out.backup",
    "member lead 2",
    "member lead 1",
];
const ROUTES: &[&str] = &[
    "/",
    "/overview",
    "/metrics",
    "/readyz",
    "/v1/verdicts",
    "/v1/services/s0/regions/west",
    "/v1/services/s0/regions/west/active",
    "/v1/services/s0/regions/west/lease",
];
/// The exit codes of a command that did its work: done, a refusal by the rules, nothing to show, and a rollout that BIND cannot weight.
const ANSWERS: [i32; 4] = [0, 3, 4, 8];

pub fn measure(table: &mut Table, _rounds: u32) {
    let sizes = setting("BENCH_SERVICES").map_or(vec![10, 100, 1_000], |size| vec![size]);
    for size in sizes {
        let mut fleet = Fleet::start(table, "wide", fleet::services(size, INTERVAL));
        let mut rows = measure_all(&mut fleet, "before outages");
        for is_in_west in [true, false] {
            fleet.brief_outage(is_in_west);
            sleep(fleet.interval);
            nodes::wait_until_protected(&fleet.cluster, size as usize);
        }
        rows.extend(measure_all(&mut fleet, "after outages"));

        let dir = fleet.cluster.dir();
        std::fs::create_dir(dir.join("one")).expect("a directory");
        std::fs::copy(dir.join("services/s0.toml"), dir.join("one/s0.toml")).expect("a file");
        let calm = calm_load(&fleet);
        let prune = "service apply one --prune --yes";
        rows.push(add_row(&mut fleet, prune, calm, |fleet| run(fleet, prune)));

        rows.sort_by(|a, b| b.0.total_cmp(&a.0));
        for (seconds, name) in rows.iter().take(5) {
            note(&format!(
                "among the worst with {size} services: {seconds:.2} processor seconds for {name}"
            ));
        }
    }
}

/// The processor seconds of each row.
fn measure_all(fleet: &mut Fleet<'_>, when: &str) -> Vec<(f64, String)> {
    for name in ["out.json", "out.qh", "out.backup"] {
        let _ = std::fs::remove_file(fleet.cluster.dir().join(name));
    }
    let calm = calm_load(fleet);
    let mut rows = vec![];
    for command in COMMANDS {
        rows.push(add_row(
            fleet,
            &format!("{command}, {when}"),
            calm,
            |fleet| run(fleet, command),
        ));
    }
    for route in ROUTES {
        rows.push(add_row(
            fleet,
            &format!("GET {route}, {when}"),
            calm,
            |fleet| get(fleet, route),
        ));
    }
    rows
}

/// The share of a core that all nodes use while nothing happens.
fn calm_load(fleet: &Fleet<'_>) -> f64 {
    busy(&fleet.programs(), 2 * fleet.interval).iter().sum()
}

/// `work` returns how many bytes a person gets.
fn add_row(
    fleet: &mut Fleet<'_>,
    name: &str,
    calm: f64,
    work: impl FnOnce(&Fleet<'_>) -> usize,
) -> (f64, String) {
    let pids: Vec<_> = fleet.cluster.nodes.iter().filter_map(Node::pid).collect();
    let spent = || commands_seconds() + pids.iter().map(|pid| cpu_seconds(*pid)).sum::<f64>();
    let (before, began) = (spent(), Instant::now());
    let bytes = work(fleet);
    let took = began.elapsed().as_secs_f64();
    let processor = (spent() - before - calm * took).max(0.0);
    for (unit, value) in [
        ("wall time, s", took),
        ("processor time, s", processor),
        ("output, kB", figure(bytes) / 1e3),
    ] {
        fleet.add(name, &format!("{QUORATE}: {unit}"), value);
    }
    (processor, name.to_owned())
}

/// The processor time of all commands that have ended.
fn commands_seconds() -> f64 {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("the usage");
    let seconds = |time: nix::sys::time::TimeVal| {
        let micros = nix::sys::time::TimeValLike::num_microseconds(&time);
        Duration::from_micros(micros.unsigned_abs()).as_secs_f64()
    };
    seconds(usage.user_time()) + seconds(usage.system_time())
}

fn run(fleet: &Fleet<'_>, command: &str) -> usize {
    let cluster = &fleet.cluster;
    let nodes: Vec<_> = cluster
        .nodes
        .iter()
        .map(|node| node.grpc.to_string())
        .collect();
    let mut program = Command::new(programs::quoratectl());
    program
        .args(cluster.admin.connection(&nodes.join(",")))
        .args(command.split(' '))
        .current_dir(cluster.dir())
        .env_clear()
        .env("XDG_CONFIG_HOME", "/nonexistent")
        .stdin(Stdio::null());
    if command == "verdict watch" {
        return first_verdicts(&mut program, fleet.service_count());
    }
    let output = program.output().expect("quoratectl");
    // A refusal can be the whole work, but a reader of the table must know.
    if !output.status.success() {
        note(&format!("{command}: {}", output.status));
    }
    let has_answered = output
        .status
        .code()
        .is_some_and(|code| ANSWERS.contains(&code));
    assert!(
        has_answered,
        "{command}: {}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    output.stdout.len()
}

/// A watch counts up to the last of the present verdicts.
fn first_verdicts(watch: &mut Command, services: usize) -> usize {
    let mut child = watch.stdout(Stdio::piped()).spawn().expect("quoratectl");
    let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    let bytes = lines
        .take(services)
        .map(|line| line.expect("a line").len())
        .sum();
    child.kill().and_then(|()| child.wait()).expect("its end");
    bytes
}

/// A stream of events counts up to its first.
fn get(fleet: &Fleet<'_>, route: &str) -> usize {
    let mut answer = BufReader::new(fleet.cluster.nodes[0].get(route, ""));
    let mut text = String::new();
    if route == "/overview" {
        while !text.contains("\ndata:") {
            assert!(answer.read_line(&mut text).expect("an event") > 0);
        }
    } else {
        answer.read_to_string(&mut text).expect("an answer");
    }
    // A standby region answers 503.
    assert!(
        matches!(text.split(' ').nth(1), Some("200" | "503")),
        "{route}: {text}"
    );
    text.len()
}
