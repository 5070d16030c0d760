//! The examples of `deploy`, run against their servers on loopback.

mod aws;
mod kubernetes;
mod patroni;
mod providers;

use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use quorate::actions::Definitions;
use quorate::rules::{ActionCall, RuleOutcome};

use crate::common::daemon::START_TIMEOUT;

/// A shell command in `dir`, with the programs of `bin`, and without the environment of the tests.
fn shell(dir: &Path, bin: &Path, script: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command
        .args(["-ec", script])
        .current_dir(dir)
        .env_clear()
        .env("HOME", dir);
    command.env("PATH", format!("{}:/usr/bin:/bin", bin.display()));
    command
}

/// What the command prints. It must succeed.
fn output(mut command: Command) -> String {
    let Output {
        status,
        stdout,
        stderr,
    } = command.output().unwrap();
    assert!(
        status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&stderr)
    );
    String::from_utf8(stdout).unwrap().trim().to_owned()
}

/// Runs a Python script beside this file. Its argument is the directory with the examples to test.
fn run_cases(script: &str, bin: &Path) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let command = format!("python3 -B tests/actions/real_servers/{script} deploy");
    println!("{}", output(shell(root, bin, &command)));
}

async fn until_it_passes(actions: &Definitions, call: ActionCall) {
    let began = Instant::now();
    loop {
        let answer = super::ask(actions, call.clone()).await;
        if answer.outcome == RuleOutcome::Pass {
            return;
        }
        assert!(began.elapsed() < START_TIMEOUT, "{call:?}: {answer:?}");
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}
