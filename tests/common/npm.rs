//! Programs from npm: each set of packages in a directory of its own under the build directory, installed once and kept.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::dns_server::available;
use crate::common::locks::lock;

/// The directory whose `node_modules` has these packages, named with their versions (`axe-core@4.14.1`). When they cannot be
/// installed says so and, under `QUORATE_NO_SKIP=1`, fails.
pub fn install(packages: &[&str]) -> Option<PathBuf> {
    if !(available("node", "nodejs") && available("npm", "npm")) {
        return None;
    }
    // npm removes every package of a directory that it was not asked for.
    let name = packages.join("+").replace('/', "-");
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join("npm")
        .join(&name);
    fs::create_dir_all(&directory).expect("a directory for the packages");

    // Several tests want the same packages at the same time.
    let _lock = lock(&format!("npm-{name}"));
    let whole = directory.join("whole");
    if whole.exists() {
        return Some(directory);
    }

    let npm = [
        "install",
        "--no-save",
        "--no-audit",
        "--no-fund",
        "--prefix",
    ];
    let output = Command::new("npm")
        .args(npm)
        .arg(&directory)
        .args(packages)
        .output()
        .expect("npm to run");
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    if !output.status.success() {
        let needed = format!("{} could not be installed from npm", packages.join(", "));
        crate::common::skip(&needed);
        return None;
    }
    fs::write(whole, "").expect("a mark that the packages are there");
    Some(directory)
}

/// Downloads the archive of a package into a directory. It installs nothing, and runs none of its code.
pub fn archive(package: &str, directory: &Path) -> Option<PathBuf> {
    if !available("npm", "npm") {
        return None;
    }
    let output = Command::new("npm")
        .args(["pack", "--silent", "--ignore-scripts", package])
        .current_dir(directory)
        .output()
        .expect("npm to run");
    if !output.status.success() {
        crate::common::skip(&format!("{package} could not be downloaded from npm"));
        return None;
    }
    Some(directory.join(String::from_utf8_lossy(&output.stdout).trim()))
}
