//! Files that commands read and write.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use tempfile::NamedTempFile;

use super::failure::{Failure, usage};

/// The largest text that is read, in bytes.
const TEXT_LIMIT: u64 = 1 << 20;

/// Reads a text; `-` is stdin.
pub fn read_text(path: &Path) -> Result<String, Failure> {
    let bytes = if path == Path::new("-") {
        read_all(path, io::stdin(), TEXT_LIMIT)
    } else {
        read(path, TEXT_LIMIT)
    };
    String::from_utf8(bytes?).map_err(|_| cannot("read", path, "it is not UTF-8"))
}

/// Reads a file that has at most `limit` bytes.
pub fn read(path: &Path, limit: u64) -> Result<Vec<u8>, Failure> {
    read_all(
        path,
        File::open(path).map_err(|error| cannot("read", path, error))?,
        limit,
    )
}

fn read_all(path: &Path, source: impl Read, limit: u64) -> Result<Vec<u8>, Failure> {
    let mut bytes = vec![];
    source
        .take(limit + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| cannot("read", path, error))?;
    if bytes.len() as u64 > limit {
        return Err(cannot(
            "read",
            path,
            format!("it is longer than {limit} bytes"),
        ));
    }
    Ok(bytes)
}

/// Begins a new file, which only its owner may read. It gets its name only when complete, so that nobody uses a partial file.
pub fn create(path: &Path) -> Result<NamedTempFile, Failure> {
    if path.exists() {
        return Err(usage(format!("{} already exists", path.display())));
    }
    let directory = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    NamedTempFile::new_in(directory).map_err(|error| cannot("write", path, error))
}

/// Gives a complete file its name.
pub fn finish(file: NamedTempFile, path: &Path) -> Result<(), Failure> {
    file.as_file()
        .sync_all()
        .map_err(|error| cannot("write", path, error))?;
    file.persist_noclobber(path)
        .map(drop)
        .map_err(|error| cannot("write", path, error.error))
}

/// A file that cannot be read or written.
pub fn cannot(what: &str, path: &Path, why: impl std::fmt::Display) -> Failure {
    usage(format!("cannot {what} {}: {why}", path.display()))
}
