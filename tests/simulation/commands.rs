//! `tests/run.sh replay` and `shrink`. They return the exit code: 1 if a script does not end as it says, 2 for a mistake in it.

use anyhow::{Context, Result, ensure};

use super::judges::Violation;
use super::{library, process, shrink};

pub fn exit_code(result: Result<bool>) -> i32 {
    match result {
        Ok(has_passed) => i32::from(!has_passed),
        Err(error) => {
            eprintln!("error: {error:#}");
            2
        }
    }
}

pub fn replay(world: &str) -> Result<bool> {
    let script = library::find(world)?;
    let (outcome, story) = process::trace(&script);
    println!("{script}\n{}\n", story.trim());
    for violation in &outcome.court.violations {
        match &violation.known {
            Some(name) => println!("known as {name}: {violation}"),
            None => println!("VIOLATION: {violation}"),
        }
    }

    let mismatch = library::mismatch_of(&script, &outcome.court);
    match (&mismatch, &script.fails) {
        (Some(why), _) => println!("FAILED: {why}"),
        (None, Some(name)) => println!("passed: it fails with {name}, as it says"),
        (None, None) => println!("passed"),
    }
    Ok(mismatch.is_none())
}

pub fn shrink(world: &str, fault: Option<String>) -> Result<bool> {
    let script = library::find(world)?;
    let court = process::run(&script).court;
    let surprise = court.surprise().map(|violation| violation.check.clone());
    let names: Vec<_> = court.violations.iter().map(Violation::name).collect();
    let name = fault
        .or(script.fails.clone())
        .or(surprise)
        .with_context(|| format!("it passes. Its known faults are {names:?}"))?;
    ensure!(
        names.contains(&name.as_str()),
        "it does not fail with {name}. It has {names:?}"
    );
    // A claim is just as false without the lines that should have made it true.
    ensure!(
        !name.starts_with("script/") || name == process::PANIC,
        "one of its own lines fails, and only their author knows what that line needs: use `replay`"
    );
    println!("{}", shrink::shrink(&script, &name));
    Ok(true)
}
