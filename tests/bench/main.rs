//! Quorate beside programs that do a part of the same, in one run on one machine.
//!
//! `tests/run.sh bench [PART…]` builds the programs as the packages do, installs the peers, and prints a table. This harness is not
//! optimised: what must be fast is in `.load`. All programs have their default timing, unless a row says otherwise.

mod active;
mod answers;
mod busy;
#[path = "../common/mod.rs"]
mod common;
mod databases;
mod endpoints;
mod etcd;
mod fleet;
mod grey;
mod growth;
mod haproxy;
mod idle;
mod last_release;
mod leaders;
mod load;
mod mass;
mod nodes;
mod outages;
mod page;
mod peers;
mod probes;
mod process;
mod replay;
mod slow;
mod table;
mod wait;
mod wear;
mod wide;
mod year;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use table::Table;

/// Measures so many rounds.
type Part = fn(&mut Table, u32);

/// `tests/run.sh` reads this list.
const PARTS: [(&str, Part); 17] = [
    ("busy", busy::measure),
    ("outages", outages::measure),
    ("wait", wait::measure),
    ("last_release", last_release::measure),
    ("grey", grey::measure),
    ("active", active::measure),
    ("databases", databases::measure),
    ("mass", mass::measure),
    ("growth", growth::measure),
    ("wear", wear::measure),
    ("wide", wide::measure),
    ("idle", idle::measure),
    ("leaders", leaders::measure),
    ("slow", slow::measure),
    ("probes", probes::measure),
    ("year", year::measure),
    ("replay", replay::measure),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args()
        .skip(1)
        .filter(|argument| argument != "--bench")
        .collect();
    let chosen: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let names = PARTS.map(|(name, _)| name);
    if let Some(unknown) = chosen.iter().find(|name| !names.contains(name)) {
        eprintln!(
            "no benchmark is called {unknown}; there are: {}",
            names.join(" ")
        );
        return ExitCode::from(2);
    }
    if std::env::var_os("QUORATE_PROGRAMS").is_none() {
        eprintln!(
            "run `tests/run.sh bench`, or set QUORATE_PROGRAMS to the directory of the programs to measure"
        );
        return ExitCode::from(2);
    }
    load::build();
    let rounds = setting("BENCH_ROUNDS").unwrap_or(5);
    rustls::crypto::ring::default_provider()
        .install_default()
        .expect("the first provider");
    // The links that delay messages run in its threads.
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let _inside = runtime.enter();
    let mut table = Table::default();
    let mut exit = ExitCode::SUCCESS;
    for (_, part) in PARTS
        .iter()
        .filter(|(name, _)| chosen.is_empty() || chosen.contains(name))
    {
        // What a part measured before it failed is still printed.
        if catch_unwind(AssertUnwindSafe(|| part(&mut table, rounds))).is_err() {
            exit = ExitCode::FAILURE;
        }
    }
    table.print();
    exit
}

/// A number from the environment.
fn setting(name: &str) -> Option<u32> {
    let number = std::env::var(name).ok()?.parse().unwrap_or(0);
    assert!(number > 0, "{name} must be a number above 0");
    Some(number)
}

/// Counts the rounds, and says when each begins.
fn each_round(part: &str, rounds: u32) -> impl Iterator<Item = u32> {
    (0..rounds)
        .inspect(move |round| table::note(&format!("{part}: round {} of {rounds}", round + 1)))
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(work)
}
