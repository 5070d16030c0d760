//! The examples of `deploy`, run against their servers on loopback.

mod aws;
mod kubernetes;
mod patroni;
mod providers;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quorate::actions::Definitions;
use quorate::core::{ActionCall, RuleOutcome};

/// How long a server may take to start on a busy machine.
const START_TIMEOUT: Duration = Duration::from_mins(3);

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

/// It gets its signal when it is dropped, and shows the end of its log if the test fails.
struct Server {
    child: Child,
    log: PathBuf,
    stop: Signal,
}

impl Server {
    fn start(name: &str, mut command: Command, stop: Signal) -> Self {
        let log = command
            .get_current_dir()
            .unwrap()
            .join(format!("{name}.log"));
        let file = File::create(&log).unwrap();
        let child = command
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .spawn()
            .unwrap();
        Self { child, log, stop }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = fs::read_to_string(&self.log).unwrap_or_default();
            eprintln!(
                "{}:\n{}",
                self.log.display(),
                &log[log.floor_char_boundary(log.len().saturating_sub(3000))..]
            );
        }
        let _ = kill(Pid::from_raw(self.child.id().cast_signed()), self.stop);
        let _ = self.child.wait();
    }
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
