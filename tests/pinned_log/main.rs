//! An entry never changes its meaning: the living code must repeat what each release did with a log of random entries.
//!
//! If a test here fails, nodes of two releases would disagree about one log. Mend the code, and leave the fixture as it is.
//!
//! The replay calls the product only in [`machine`]. To pin a release, run this at its commit, then add it to [`RELEASES`]:
//!
//! ```sh
//! QUORATE_PIN_LOG=$PWD/tests/fixtures/released/COMMIT/log.cbor.gz \
//!     cargo test -p quorate-telling --test pinned_log -- --ignored
//! ```

mod cbor;
mod coverage;
mod decisions;
mod fixture;
mod generator;
mod machine;
mod replay;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::thread;

use fixture::History;

/// Each commit with its cluster version.
const RELEASES: [(&str, u32); 3] = [("1fcfdca", 0), ("a522db1", 1), ("0dd6d86f", 2)];

static LOGS: LazyLock<[(&str, Vec<History>); RELEASES.len()]> =
    LazyLock::new(|| RELEASES.map(|(release, _)| (release, fixture::read(release))));

/// Fails with the first history that `check` finds fault with.
fn check_histories(check: fn(&History) -> Result<(), String>) {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    for (release, log) in &*LOGS {
        let result = thread::scope(|scope| {
            let workers: Vec<_> = log
                .chunks(log.len().div_ceil(threads))
                .map(|chunk| scope.spawn(move || chunk.iter().try_for_each(check)))
                .collect();
            workers
                .into_iter()
                .try_for_each(|worker| worker.join().unwrap())
        });
        if let Err(difference) = result {
            panic!("the code differs from {release} in {difference}");
        }
    }
}

#[test]
fn the_rules_alone_decide_what_they_did_in_each_release() {
    check_histories(decisions::by_the_rules);
}

#[test]
fn every_entry_does_what_it_did_in_its_release() {
    check_histories(replay::from_start);
}

#[test]
#[ignore = "tier: changed"]
fn every_snapshot_keeps_its_bytes_and_continues_to_the_same_results() {
    check_histories(replay::from_snapshots);
}

#[test]
#[ignore = "tier: changed"]
fn the_logs_reach_the_commands_causes_and_refusals() {
    for ((release, log), (_, version)) in LOGS.iter().zip(RELEASES) {
        let reached: BTreeSet<_> = log.iter().flat_map(coverage::reached_by).collect();
        let missing = &coverage::required(version) - &reached;
        assert!(
            missing.is_empty(),
            "the log of {release} lacks {missing:#?}"
        );

        // A later release gives a meaning to a later version, so the log must not get there.
        assert!(!reached.contains(&coverage::in_version(version, "raises the version")));
        if version == 0 {
            assert!(!reached.contains(&coverage::in_version(0, "command RaiseVersion")));
        }
    }
}

#[test]
fn a_failure_names_the_first_entry_that_differs() {
    let mut history = generator::random_history(0);
    assert_eq!(replay::from_start(&history), Ok(()));

    history.entries[7].state_hash = history.entries[6].state_hash.clone();
    let failure = replay::from_start(&history).unwrap_err();
    assert!(failure.contains("entry 8: the state differs"), "{failure}");
}

#[test]
#[ignore = "no test: it writes the new file that QUORATE_PIN_LOG names"]
fn pin_this_release() {
    let Some(path) = std::env::var_os("QUORATE_PIN_LOG").map(PathBuf::from) else {
        return eprintln!("nothing is written, because QUORATE_PIN_LOG names no file");
    };
    let has_test_rules = cfg!(feature = "testing");
    assert!(
        !has_test_rules,
        "no release has the feature `testing`: build only `-p quorate-telling`"
    );
    assert!(
        !path.exists(),
        "{} exists, and a pinned log is never written again",
        path.display()
    );
    fixture::write_new(&path, &generator::generate());
}
