//! The scripts in `scripts/`. A file has one subject, and each script in it begins with `== NAME`.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use quorate::text_file;

use super::generator::generate;
use super::judges::Court;
use super::judges::known::KNOWN_FAULTS;
use super::process::{self, side_by_side};
use super::script::Script;

const LONGEST_SCRIPT: u64 = 1 << 20;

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
    mismatch_of(script, &process::run(script).court)
}

/// The same for a script that was played already.
pub fn mismatch_of(script: &Script, court: &Court) -> Option<String> {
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
                (None, Some(rule)) => {
                    format!("{name} does not notice the broken rule {}", rule.as_str())
                }
                (None, None) if KNOWN_FAULTS.iter().any(|fault| fault.name == name) => {
                    format!(
                        "it passes. If {name} is mended, take it off the list in judges/known.rs"
                    )
                }
                (None, None) => format!("it must fail with {name}, and passes"),
            })
        }
        // The broken rule must be the reason.
        (Some(_), Some(_)) => mismatch(&Script {
            broken: None,
            fails: None,
            ..script.clone()
        })
        .map(|why| format!("without the broken rule: {why}")),
        (None, Some(rule)) if surprise.is_none() => Some(format!(
            "no judge notices the broken rule {}",
            rule.as_str()
        )),
        _ => surprise,
    }
}

/// A seed, the name of a script, or a file.
pub fn find(name: &str) -> Result<Script> {
    if let Ok(seed) = name.parse() {
        return Ok(generate(seed));
    }
    if Path::new(name).is_file() {
        let text = text_file::read(Path::new(name), LONGEST_SCRIPT)?;
        return text.parse();
    }
    let mut entries = subjects().into_iter().flat_map(|subject| read(&subject));
    let entry = entries.find(|entry| entry.name == name);
    Ok(entry
        .with_context(|| format!("`{name}` is no seed, no script's name and no file"))?
        .script)
}

pub fn check(entries: Vec<Entry>) {
    assert!(!entries.is_empty());
    let failures = side_by_side(entries.into_iter(), |Entry { name, script }| {
        mismatch(&script).map(|why| format!("{name}: {why}\n    tests/run.sh replay {name}\n"))
    });
    let failures: String = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "\n{failures}");
}
