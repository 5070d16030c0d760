//! The scripts in `scripts/`. A file has one subject, and each script in it begins with `== NAME`.

use std::fs;
use std::path::Path;

use super::process::{self, side_by_side};
use super::script::Script;

pub struct Entry {
    pub name: String,
    pub script: Script,
}

pub fn read(subject: &str) -> Vec<Entry> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("tests/simulation/scripts/{subject}.txt"));
    let entry = |text: &str| {
        let (name, script) = text.split_once('\n').unwrap_or((text, ""));
        let script = script
            .parse()
            .unwrap_or_else(|error| panic!("{subject}.txt, {name}: {error:#}"));
        Entry {
            name: name.trim().to_owned(),
            script,
        }
    };
    fs::read_to_string(path)
        .unwrap()
        .split("\n== ")
        .skip(1)
        .map(entry)
        .collect()
}

pub fn subjects() -> Vec<String> {
    let files =
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/simulation/scripts"))
            .unwrap();
    let mut subjects: Vec<_> = files
        .map(|file| {
            file.unwrap()
                .path()
                .file_stem()
                .unwrap()
                .to_str()
                .unwrap()
                .to_owned()
        })
        .collect();
    subjects.sort();
    subjects
}

/// What is wrong, if a script does not end as it says.
pub fn mismatch(script: &Script) -> Option<String> {
    let court = process::run(script).court;
    let surprise = court.surprise().map(ToString::to_string);
    match (&script.fails, &script.broken) {
        (Some(name), _)
            if court
                .violations
                .iter()
                .all(|violation| violation.name() != name) =>
        {
            Some(match (surprise, &script.broken) {
                (Some(surprise), _) => {
                    format!("it must fail with {name}, and fails with {surprise}")
                }
                (None, Some(rule)) => format!("{name} does not notice the broken rule {rule}"),
                (None, None) => format!(
                    "it passes. If {name} is mended, take it off the list in judges/known.rs"
                ),
            })
        }
        // The broken rule must be the reason.
        (Some(_), Some(_)) => mismatch(&Script {
            broken: None,
            fails: None,
            ..script.clone()
        })
        .map(|why| format!("without the broken rule: {why}")),
        _ => surprise,
    }
}

pub fn check(entries: Vec<Entry>) {
    assert!(!entries.is_empty());
    let failures = side_by_side(entries.into_iter(), |Entry { name, script }| {
        mismatch(&script).map(|why| format!("{name}: {why}\n    tests/run.sh replay {name}\n"))
    });
    let failures: String = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "\n{failures}");
}
