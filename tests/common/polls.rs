//! Runs the commands with which tests wait inside the test's process. A new `quoratectl` for each costs more than its answer.
//!
//! `tests/cli`, `tests/readme` and `tests/released` run the same commands as a program.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Output};

const POLLS: [[&str; 2]; 5] = [
    ["verdict", "get"],
    ["verdict", "list"],
    ["member", "list"],
    ["switch", "list"],
    ["switch", "show"],
];

/// Whether it only reads, and names its connection itself.
pub fn is_poll(args: &[&str]) -> bool {
    args.contains(&"--key")
        && args
            .windows(2)
            .any(|words| POLLS.iter().any(|poll| poll == words))
}

/// What `quoratectl --output json` would end with.
pub fn run(args: &[&str]) -> Output {
    // Nobody's own context may have a say in a test.
    let program = ["quoratectl", "--output", "json", "--config", "/dev/null"];
    let line = program.iter().chain(args).map(OsString::from).collect();

    // The caller's thread may belong to a runtime, which cannot wait for another one.
    let poll = std::thread::spawn(move || {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a runtime");
        let mut stdout = vec![];
        let mut stderr = vec![];
        let exit = runtime.block_on(quorate::cli::run(line, &mut stdout, &mut stderr));
        Output {
            status: ExitStatus::from_raw((exit as i32) << 8),
            stdout,
            stderr,
        }
    });
    poll.join().expect("the command does not panic")
}
