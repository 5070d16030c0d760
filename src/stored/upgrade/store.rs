//! The copy that is kept of a store before this release first writes to it.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The copy's directory inside the store's.
const COPY: &str = "format-1";
/// Its name until it is whole.
const PARTIAL_COPY: &str = "format-1.partial";
/// The files of a store in both earlier formats. A young store has no snapshot.
const FILES: [&str; 4] = ["identity", "vote", "snapshot", "log"];

const README: &str = "\
This is the node's store as it was before the upgrade to Quorate 0.2.

Never start a node with it while the other nodes go on: it lacks the votes that the node has given since, so the node could vote
twice in one election. upgrades.md in the manual describes the way back. Delete this directory when you no longer need it.
";

/// Copies the store in `dir`, which the caller has locked, and returns where the copy is. It is durable when this returns.
///
/// An earlier copy is replaced: the store is still the original, and its release may have written to it since.
pub fn keep_copy(dir: &Path) -> io::Result<PathBuf> {
    let partial = dir.join(PARTIAL_COPY);
    remove_if_present(&partial)?;
    if let Err(error) = copy_store(dir, &partial) {
        // The disk may be full.
        let _ = fs::remove_dir_all(&partial);
        return Err(error);
    }

    let copy = dir.join(COPY);
    remove_if_present(&copy)?;
    fs::rename(&partial, &copy)?;
    sync(dir)?;
    Ok(copy)
}

fn copy_store(dir: &Path, to: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(to)?;
    for name in FILES {
        if dir.join(name).try_exists()? {
            copy_tree(&dir.join(name), &to.join(name))?;
        }
    }
    fs::write(to.join("README"), README)?;
    sync(to)
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::create_dir(to)?;
        for item in fs::read_dir(from)? {
            let item = item?;
            copy_tree(&item.path(), &to.join(item.file_name()))?;
        }
    } else {
        fs::copy(from, to)?;
    }
    sync(to)
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn remove_if_present(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
