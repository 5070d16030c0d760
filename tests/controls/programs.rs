//! Runs the model with a broken rule, in a process of its own.

use std::process::Command;

use quorate::rules::Sabotage;

/// Runs the model with a broken rule. Returns the violated property about one of these invariants that took the fewest
/// steps.
pub fn run_model(rule: Sabotage, invariants: &[u8]) -> Option<String> {
    // Invariants 3 and 11 have a model of their own. Of the other models, the largest would show nothing new.
    let observations = invariants
        .iter()
        .any(|invariant| [3, 11].contains(invariant));
    let lines = if rule == Sabotage::KeepLateWrites {
        run(
            &[
                "model::grade_c_finds_and_undoes_late_writes",
                "--exact",
                "--ignored",
            ],
            rule,
        )
    } else if observations {
        run(
            &[
                "model::an_expired_opinion_makes_no_quorum",
                "--exact",
                "--ignored",
            ],
            rule,
        )
    } else {
        run(
            &[
                "model::",
                "--skip",
                "_quorum",
                "--skip",
                "three_nodes",
                "--skip",
                "grade_c",
                "--skip",
                "model::sets",
                "--skip",
                "model::steps",
            ],
            rule,
        )
    };
    let violated = lines
        .iter()
        .filter_map(|line| line.split_once("violated: ").map(|(_, property)| property));
    let expected = violated.filter(|property| {
        numbers(property)
            .iter()
            .any(|number| invariants.contains(number))
    });
    let steps = |property: &&str| {
        property
            .rsplit_once(", ")
            .and_then(|(_, steps)| steps.split(' ').next()?.parse().ok())
    };
    expected
        .min_by_key(|property| steps(property).unwrap_or(u32::MAX))
        .map(str::to_owned)
}

/// Runs one test of the model with a broken rule. Returns its violation of one of these invariants.
pub fn run_test(name: &str, rule: Sabotage, invariants: &[u8]) -> Option<String> {
    run(&[name, "--include-ignored"], rule)
        .into_iter()
        .find(|line| {
            let violated = line
                .strip_prefix("violated: ")
                .map(numbers)
                .unwrap_or_default();
            violated.iter().any(|number| invariants.contains(number))
        })
}

/// The numbers of the invariants, which the name of a model's property contains before its colon.
fn numbers(property: &str) -> Vec<u8> {
    let named = property.split(':').next().unwrap_or_default();
    named
        .split(|c: char| !c.is_ascii_digit())
        .filter_map(|number| number.parse().ok())
        .collect()
}

/// Runs tests of this program and returns their output. They must fail if, and only if, they report a violation.
fn run(arguments: &[&str], broken: Sabotage) -> Vec<String> {
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command
        .args(arguments)
        .arg("--nocapture")
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    command.envs([
        ("QUORATE_SABOTAGE", broken.as_str()),
        ("RUST_BACKTRACE", "0"),
    ]);
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("this program does not start: {error}"));
    let printed = String::from_utf8_lossy(&output.stdout).into_owned()
        + &String::from_utf8_lossy(&output.stderr);
    assert!(
        printed.contains("test result: "),
        "{arguments:?} ran no test:\n{printed}"
    );
    let has_violation = printed.contains("violated: ");
    assert!(
        output.status.success() != has_violation,
        "{arguments:?} with the broken rule {broken:?}: success and violation contradict each other:\n{printed}"
    );
    printed.lines().map(|line| line.trim().to_owned()).collect()
}
