//! Whole clusters in one process: the product's nodes in a simulated world. `README.md` beside this file is the manual.
//!
//! ```text
//!  seed ─▶ generator ─▶ script ─▶ play ─▶ cluster ◀─▶ world ─────┐
//!                         ▲                  ▲                   ├─▶ judges ─▶ report
//!            scripts/, shrink                └─ gRPC ─ clients ──┘
//! ```

#[cfg(not(tokio_unstable))]
compile_error!(
    "tokio accepts a seed only with --cfg tokio_unstable. .cargo/config.toml sets it, but RUSTFLAGS overrides that: unset RUSTFLAGS"
);

mod clients;
mod clock;
mod cluster;
mod commands;
mod coverage;
mod explore;
mod facts;
mod generator;
mod judges;
mod library;
mod node;
mod play;
mod process;
pub mod random;
mod report;
mod script;
mod shrink;
mod sweeps;
mod trace;
mod world;

use std::collections::BTreeSet;
use std::env;
use std::process::exit;
use std::time::{Duration, Instant};

use quorate::rules::Sabotage;

use self::judges::known::KNOWN_FAULTS;
use self::library::Entry;

/// The allocator of `quorated`. It also makes a world quicker.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// So many worlds must have every pair of features, and work for every judge.
const FULL_RUN: u64 = 2_000;

fn number(variable: &str) -> Option<u64> {
    let text = env::var(variable).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{variable}={text} is not a number")),
    )
}

/// `tests/run.sh explore`, `replay` and `shrink` enter here too.
#[test]
fn random_worlds_have_only_known_faults() {
    if process::serve_parent() {
        return;
    }
    if let Ok(world) = env::var("SIM_REPLAY") {
        exit(commands::exit_code(commands::replay(&world)));
    }
    if let Ok(world) = env::var("SIM_SHRINK") {
        let fault = env::var("SIM_FAULT").ok();
        exit(commands::exit_code(commands::shrink(&world, fault)));
    }

    let first = number("SIM_FROM").unwrap_or(1);
    let end = number("SIM_MINUTES").map(|minutes| Instant::now() + Duration::from_mins(minutes));
    let count = number("SIM_WORLDS").unwrap_or(if end.is_some() { u64::MAX } else { 1 });
    let wanted = env::var("SIM_WITH").ok();
    let chosen = first..first.saturating_add(count);
    let is_full = count >= FULL_RUN && end.is_none() && wanted.is_none();
    let added = is_full.then(|| coverage::seeds_for_missing_pairs(chosen.clone()));
    let seeds = chosen
        .chain(added.unwrap_or_default())
        .take_while(|_| end.is_none_or(|end| Instant::now() < end))
        .filter(|seed| {
            wanted
                .as_ref()
                .is_none_or(|text| generator::generate(*seed).to_string().contains(text))
        });
    println!("worlds from seed {first} on");
    let report = explore::explore(seeds);
    println!("TABLE: RESULT: {}", report.summary());
    println!("TABLE: EXCUSED: {}", report.excused());
    if end.is_some() {
        println!("{}", report.checks());
    }
    if is_full {
        assert_eq!(
            report.pairs.missing(),
            [[""; 2]; 0],
            "these features have never met"
        );
        assert_eq!(
            report::subjects().find(|subject| report.checks_of(subject).is_empty()),
            None,
            "it was never judged"
        );
    }
    // Shrinking takes too long for a build that is not optimised.
    explore::require_no_surprise(&report, if cfg!(debug_assertions) { 0 } else { 4 });
}

#[test]
#[ignore = "tier: changed"]
fn more_worlds_have_only_known_faults() {
    explore::require_no_surprise(&explore::explore(2..=15), 0);
}

/// So many scripts of each subject are in the first tier. That bounds its time, however many are added.
const FIRST_SCRIPTS: usize = 3;

/// The scripts of the first tier, and the others.
fn scripts_by_tier() -> (Vec<Entry>, Vec<Entry>) {
    let (mut first, mut later) = (vec![], vec![]);
    for subject in library::subjects() {
        if ["controls", "known_faults"].contains(&subject.as_str()) {
            continue;
        }
        let mut entries = library::read(&subject);
        assert!(
            entries.iter().all(|entry| entry.script.fails.is_none()),
            "only controls and known faults may fail"
        );
        // Heartbeats make a second of three voters five times as costly as one of a single voter.
        let cheap = entries.extract_if(.., |entry| entry.script.voters() == 1);
        first.extend(cheap.take(FIRST_SCRIPTS));
        later.append(&mut entries);
    }
    (first, later)
}

#[test]
fn the_first_scripts_pass() {
    library::check(scripts_by_tier().0);
}

#[test]
#[ignore = "tier: changed"]
fn the_other_scripts_pass() {
    library::check(scripts_by_tier().1);
}

#[test]
fn each_known_fault_still_fails_its_script() {
    let entries = library::read("known_faults");
    let scripted: BTreeSet<_> = entries
        .iter()
        .map(|entry| entry.script.fails.as_deref())
        .collect();
    assert_eq!(
        scripted,
        KNOWN_FAULTS.iter().map(|fault| Some(fault.name)).collect()
    );
    if !entries.is_empty() {
        library::check(entries);
    }
}

#[test]
#[ignore = "tier: changed"]
fn each_broken_rule_is_caught_and_each_invariant_has_one() {
    assert_eq!(
        report::subjects().find(|subject| report::controls_of(subject).is_empty()),
        None,
        "it has no control"
    );
    let rules = Sabotage::ALL
        .iter()
        .filter(|rule| !matches!(rule, Sabotage::LastRelease | Sabotage::NextRelease));
    let scripted: BTreeSet<_> = report::subjects()
        .flat_map(|subject| report::controls_of(&subject))
        .collect();
    assert_eq!(
        scripted,
        rules.map(|rule| rule.as_str().to_owned()).collect()
    );
    library::check(library::read("controls"));
}

#[test]
fn a_script_gives_the_same_run_each_time() {
    let fingerprint = |seed| {
        let text = format!(
            "seed {seed}\nservice app jobs=yes\n0 latency\n0 down app eu\n2 power-off leader for 2\n12 heal"
        );
        let outcome = process::run(&text.parse().unwrap());
        assert_eq!(outcome.court.surprise(), None);
        outcome.fingerprint
    };
    let [first, again, other] = [1, 1, 2].map(fingerprint);
    assert_eq!(first, again);
    assert_ne!(first, other);
}
