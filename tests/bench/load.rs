//! Builds and starts the small optimised program in `.load`.

use std::process::Command;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bench/.load");
const TARGET: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/load");

pub fn build() {
    let status = Command::new("cargo")
        .args(["build", "--quiet", "--locked", "--release"])
        .args(["--target-dir", TARGET])
        .current_dir(SOURCES)
        .status();
    assert!(status.expect("cargo").success(), "cannot build {SOURCES}");
}

pub fn command() -> Command {
    Command::new(format!("{TARGET}/release/load"))
}
