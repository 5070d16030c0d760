//! Programs from conda-forge that Debian lacks, each in an environment under the build directory, made once and kept.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::locks::lock;

/// The `bin` directory with this program. When it cannot be installed says so and, under `QUORATE_NO_SKIP=1`, fails.
pub fn program(name: &str, version: &str) -> Option<PathBuf> {
    program_of(name, name, version)
}

/// As [`program`], from a package of another name.
pub fn program_of(package: &str, name: &str, version: &str) -> Option<PathBuf> {
    let environment =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("conda/{name}-{version}"));
    let bin = environment.join("bin");
    // The program appears before its libraries do, so only the mark says that an installation is complete.
    let whole = environment.join("whole");
    // All environments share micromamba's cache of packages.
    let _lock = lock("conda");
    if !whole.exists() {
        // An interrupted installation may have left a part, and micromamba refuses such a directory.
        let _ = fs::remove_dir_all(&environment);
        let mut install = Command::new("micromamba");
        install.args([
            "create",
            "--yes",
            "--quiet",
            "--override-channels",
            "--channel",
            "conda-forge",
            "--prefix",
        ]);
        let installed = install
            .arg(&environment)
            .arg(format!("{package}={version}"))
            .output();
        let has_succeeded = installed
            .as_ref()
            .is_ok_and(|output| output.status.success());
        if !has_succeeded {
            crate::common::skip(&format!(
                "{name} could not be installed with micromamba: {installed:?}"
            ));
            return None;
        }
        fs::write(whole, "").expect("a mark that the program is there");
    }
    Some(bin)
}
