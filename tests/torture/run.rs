//! A run: faults, outages and clients at the same time, then a quiet end, then the verdict.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::common::clojure;
use crate::torture::clients::{self, Observer};
use crate::torture::fleet::TIMING;
use crate::torture::history::Op;
use crate::torture::incidents::{Hindrance, Incidents};
use crate::torture::linear::{self, Register};
use crate::torture::nemesis::Nemesis;
use crate::torture::outages::Outages;
use crate::torture::services::{self, APP, REG, SHOP, Service};
use crate::torture::summary::{self, Summary};
use crate::torture::world::World;
use crate::torture::{exclusive, leases, reports};

/// How long requests of an isolated or silent node may still be running.
const SLACK: Duration = Duration::from_secs(3);

fn from_environment(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| {
        text.parse()
            .unwrap_or_else(|_| panic!("{name}: `{text}` is not a number"))
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn faults_of_every_kind_violate_nothing() {
    let seconds = from_environment("TORTURE_SECONDS").unwrap_or(600);
    let seed = from_environment("TORTURE_SEED").unwrap_or_else(|| u64::from(rand::random::<u32>()));
    let command = format!("tests/torture/long --seconds {seconds} --seed {seed}");
    println!("{command}");
    let _running = exclusive();
    let Some(world) = World::start(SLACK, TIMING, vec![]).await else {
        return;
    };
    let summary =
        tokio::task::block_in_place(|| torture(&world, seed, Duration::from_secs(seconds)));
    println!("{}", summary.json());
    let problems = summary.problems();
    let list = problems.join("\n  ");
    assert!(
        problems.is_empty(),
        "the run found {} problems:\n  {list}\nRepeat it with: {command}",
        problems.len()
    );
}

fn torture(world: &Arc<World>, seed: u64, length: Duration) -> Summary {
    let until = Instant::now() + length;
    let newest = AtomicU64::new(1);
    let mut nemesis = Nemesis::new(world, seed);
    let has_recovered = std::thread::scope(|scope| {
        let world: &World = world;
        let newest = &newest;
        for number in 0..2 {
            scope.spawn(move || clients::register(world, newest, seed.wrapping_add(10 + number)));
        }
        scope.spawn(|| Outages::new(world, &APP, 0, seed.wrapping_add(1)).run());
        scope.spawn(|| Outages::new(world, &SHOP, 1, seed.wrapping_add(2)).run());
        scope.spawn(|| Incidents::new(world, seed.wrapping_add(3)).run());
        scope.spawn(|| leases::ask_until_over(world, seed.wrapping_add(4)));
        scope.spawn(|| Observer::new(world).run());
        scope.spawn(|| watch(world));
        nemesis.run(until);
        world.over.store(true, Ordering::Relaxed);
        nemesis.finish()
    });
    end(world);
    let mut violations = judge(world, seed);
    if !has_recovered {
        violations.push("10: the cluster had not recovered at the end".to_owned());
    }
    violations.extend(panics(world));
    summarise(world, seed, length, &nemesis, violations)
}

/// A node that panics is started again, and the others go on. So no history shows an assertion that failed.
fn panics(world: &World) -> Vec<String> {
    let first_panic = |(node, log): (u64, String)| {
        log.lines()
            .find(|line| line.contains("panic at "))
            .map(|line| format!("10: node {node} panicked: {line}"))
    };
    world
        .fleet
        .logs()
        .into_iter()
        .filter_map(first_panic)
        .collect()
}

/// Records every change of a nameserver's answer, and what OVH publishes.
fn watch(world: &World) {
    let mut seen = std::collections::BTreeMap::new();
    while !world.is_over() {
        world.witness.poll_ovh();
        for (service, provider) in services::records() {
            let Some(values) = world.witness.ask(service, provider) else {
                continue;
            };
            if seen.get(&(service.name, provider)) != Some(&values) {
                world
                    .history
                    .witness("answer", answer(service.name, &values));
                seen.insert((service.name, provider), values);
            }
        }
        std::thread::sleep(Duration::from_millis(40));
    }
}

fn answer(service: &str, values: &[String]) -> crate::torture::edn::Edn {
    use crate::torture::edn::{map, vector};
    map([
        ("service", service.into()),
        ("values", vector(values.iter().map(String::as_str))),
    ])
}

/// The epoch of a service that has no reason for another decision.
fn epoch_at_rest(world: &World, service: &Service) -> Option<u64> {
    let of = world.verdict(service.name)?;
    let all_up = of["regions"]
        .as_array()?
        .iter()
        .all(|region| region["verdict"] == "up");
    let serves = of["phase"] == "serving" && of["stalled"].is_null();
    if all_up && serves && of["rollout"]["status"] != "running" {
        of["epoch"].as_u64()
    } else {
        None
    }
}

/// Waits until the lists of switches are final, or for a minute: the checkers say whether the services serve.
fn wait_until_nothing_moves(world: &World, observer: &mut Observer) {
    let epochs = || services::ALL.map(|service| epoch_at_rest(world, service));
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let before = epochs();
        // A probe that failed just before its region returned can still cause a failover.
        std::thread::sleep(services::TIMEOUT + services::INTERVAL);
        let is_at_rest = !before.contains(&None) && before == epochs();
        let is_late = Instant::now() >= deadline;
        if is_at_rest || is_late {
            let unread = services::ALL
                .into_iter()
                .filter(|service| !observer.switches(service));
            if unread.count() == 0 || is_late {
                return;
            }
        }
    }
}

/// Records the final state, once the cluster has recovered.
pub fn end(world: &World) {
    use crate::torture::edn::{Edn, map, vector};
    let mut observer = Observer::new(world);
    wait_until_nothing_moves(world, &mut observer);
    world.witness.poll_ovh();
    for service in services::ALL {
        observer.status("status", service);
    }
    for (service, provider) in services::records() {
        let values = world.witness.ask(service, provider).unwrap_or_default();
        let epoch: Edn = world.witness.ask_epoch(service, provider).into();
        let value = map([
            ("service", service.name.into()),
            ("provider", provider.name().into()),
            ("values", vector(values.iter().map(String::as_str))),
            ("epoch", epoch),
        ]);
        world.history.witness("final-record", value);
    }
    observer.members();
    for _ in 0..5 {
        observer.hashes();
    }
    let acknowledged = reports::note_acknowledged(world);
    println!("{acknowledged} reports were acknowledged");
    reports::export_recordings(world);
}

/// Writes the history and returns what it violates, by both checkers.
pub fn judge(world: &World, seed: u64) -> Vec<String> {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
    let file = dir.join(format!("torture-{seed}.edn"));
    let count = world
        .history
        .write(&file)
        .expect("the history to be written");
    println!("{count} operations in {}", file.display());
    let ops = world.history.ops();
    let register = linear::violation(&ops, REG.name, Register(1, REG.regions[0].0.to_owned()));
    let mut violations: Vec<String> = register
        .map(|why| format!("linearizability: {why}"))
        .into_iter()
        .collect();
    if let Some(ran) = clojure::run_checkers(&[file.to_str().expect("UTF-8")]) {
        if let Some(share) = ran.said.lines().find(|line| line.starts_with("EXCUSED")) {
            println!("TABLE: {share}");
        }
        print!("{}", ran.said);
        let lines = ran
            .said
            .lines()
            .filter_map(|line| line.strip_prefix("    "))
            .map(str::to_owned);
        violations.extend(lines);
        if ran.violations() != Some(0) && violations.is_empty() {
            violations.push(format!("the checkers failed with exit code {}", ran.exit));
        }
    }
    violations
}

fn summarise(
    world: &World,
    seed: u64,
    length: Duration,
    nemesis: &Nemesis<'_>,
    violations: Vec<String>,
) -> Summary {
    let ops: Vec<Op> = world.history.ops();
    let windows = summary::windows(&ops);
    let outages = world
        .outages
        .lock()
        .expect("no panic under the lock")
        .clone();
    let undisturbed = outages.iter().filter_map(|of| {
        let (from, to) = (
            world.history.time(of.began),
            world.history.time(of.switched?),
        );
        let free = windows
            .iter()
            .all(|(a, b)| to < *a || b.saturating_add(2_000_000_000) < from);
        free.then(|| {
            of.switched
                .expect("checked")
                .saturating_duration_since(of.began)
        })
    });
    let undisturbed = undisturbed.collect();
    let mut faults = nemesis.count.clone();
    for op in ops.iter().filter(|op| op.f == "region-fault") {
        let value = op.value.to_string();
        let known = [
            "region-dies",
            "region-hangs",
            "region-mostly-unreachable",
            "region-half-reachable",
            "region-flaps",
            "two-regions-die",
        ];
        if let Some(kind) = known.into_iter().find(|kind| value.contains(kind)) {
            *faults.entry(kind).or_default() += 1;
        }
    }
    for op in ops.iter().filter(|op| op.f == "incident") {
        let value = op.value.to_string();
        let words = Hindrance::ALL.map(Hindrance::word);
        if let Some(word) = words.into_iter().find(|word| value.contains(word)) {
            *faults.entry(word).or_default() += 1;
        }
    }
    let epochs = services::ALL
        .into_iter()
        .filter_map(|service| world.verdict(service.name)?["epoch"].as_u64());
    let false_switches = violations
        .iter()
        .filter(|why| why.contains("a false switch"))
        .count() as u64;
    Summary {
        seed,
        seconds: length.as_secs(),
        operations: ops.len(),
        outcomes: world.history.outcomes(),
        faults,
        outages,
        undisturbed,
        switches: epochs.sum(),
        false_switches,
        unrecovered: nemesis.unrecovered,
        violations,
    }
}
