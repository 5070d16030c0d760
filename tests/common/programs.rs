//! The programs that clusters and watchdogs run: those of this build, unless the benchmark chooses others.

use std::path::Path;
use std::sync::OnceLock;

static QUORATED: OnceLock<String> = OnceLock::new();
static QUORATECTL: OnceLock<String> = OnceLock::new();

/// Takes the programs of this directory. Call it before any of them runs.
pub fn choose(dir: &Path) {
    for (program, name) in [(&QUORATED, "quorated"), (&QUORATECTL, "quoratectl")] {
        let file = dir.join(name).canonicalize();
        let file = file.unwrap_or_else(|error| panic!("{name} in {}: {error}", dir.display()));
        program
            .set(file.display().to_string())
            .expect("no program has run yet");
    }
}

pub fn quorated() -> &'static str {
    QUORATED.get_or_init(|| env!("CARGO_BIN_EXE_quorated").to_owned())
}

pub fn quoratectl() -> &'static str {
    QUORATECTL.get_or_init(|| env!("CARGO_BIN_EXE_quoratectl").to_owned())
}
