//! Plays random worlds, and turns their failures into scripts.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::PathBuf;

use super::generator::generate;
use super::process::{self, side_by_side};
use super::report::{Played, Report};
use super::shrink::shrink;

const PROGRESS_EVERY: usize = 100;

fn save(name: &str, text: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("simulation");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join(name), text).unwrap();
    dir.join(name)
}

/// The test harness would keep `println!` until the end.
fn say_now(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Names each violation as soon as it occurs, and saves the report.
pub fn explore(seeds: impl Iterator<Item = u64> + Send) -> Report {
    let worlds = side_by_side(seeds.enumerate(), |(number, seed)| {
        if number > 0 && number.is_multiple_of(PROGRESS_EVERY) {
            say_now(&format!("{number} worlds"));
        }
        let script = generate(seed);
        let outcome = process::run(&script);
        if let Some(violation) = outcome.court.surprise() {
            say_now(&format!("{violation}\n    tests/run.sh replay {seed}"));
        }
        Played { script, outcome }
    });
    let report = Report::new(worlds);
    println!(
        "TABLE: judges, excuses and known faults: {}",
        save("report.md", &report.to_string()).display()
    );
    println!(
        "TABLE: pairs of features: {}",
        save("pairs.csv", &report.pairs.to_string()).display()
    );
    report
}

/// Fails if a world has a violation that is no known fault. It shrinks one world for each of the first `shrunk` checks that fail.
pub fn require_no_surprise(report: &Report, shrunk: usize) {
    let failed: Vec<_> = report
        .worlds
        .iter()
        .filter_map(|world| Some((world.outcome.court.surprise()?, &world.script)))
        .collect();
    let by_check: BTreeMap<_, _> = failed
        .iter()
        .map(|(violation, script)| (violation.name(), *script))
        .collect();
    side_by_side(by_check.into_iter().take(shrunk), |(check, script)| {
        say_now(&format!("shrinking world {}", script.seed));
        let small = shrink(script, check).to_string();
        say_now(&format!(
            "\n{small}\n    tests/run.sh replay {}",
            save(&format!("{}.txt", script.seed), &small).display()
        ));
    });
    let failures: Vec<_> = failed
        .iter()
        .map(|(violation, script)| {
            format!(
                "tests/run.sh replay {}    # {}",
                script.seed, violation.check
            )
        })
        .collect();
    assert!(
        failures.is_empty(),
        "{} worlds have failed:\n{}",
        failures.len(),
        failures.join("\n")
    );
}
