//! Files that commands read and write.

use std::fs::{File, Permissions};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileTypeExt, PermissionsExt as _};
use std::path::{Path, PathBuf};

use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::linkat;
use tempfile::NamedTempFile;

use super::failure::{Failure, usage};
use quorate_base::text_file;

/// The largest text that is read, in bytes.
const TEXT_LIMIT: u64 = 1 << 20;
/// The kind of a file shows within so many bytes.
const START_LENGTH: u64 = 64 << 10;

/// Reads a text; `-` is stdin.
pub fn read_text(path: &Path) -> Result<String, Failure> {
    let text = if path == Path::new("-") {
        text_file::read_stream(io::stdin(), TEXT_LIMIT).and_then(|bytes| text_file::decode(&bytes))
    } else {
        text_file::read(path, TEXT_LIMIT)
    };
    text.map_err(|error| cannot("read", path, error))
}

/// Reads a file that has at most `limit` bytes.
pub fn read(path: &Path, limit: u64) -> Result<Vec<u8>, Failure> {
    Ok(read_if(path, limit, |_| true)?.unwrap_or_default())
}

/// As [`read`]. `None` if a long file is of another kind, which its start shows. A short one is left to the caller's finer diagnosis.
pub fn read_if(
    path: &Path,
    limit: u64,
    fits: impl Fn(&[u8]) -> bool,
) -> Result<Option<Vec<u8>>, Failure> {
    // The limit may be more than a small machine's memory, and a device has no length to refuse it by.
    let kind = path.metadata().map(|file| file.file_type());
    if kind.is_ok_and(|kind| kind.is_char_device() || kind.is_block_device()) {
        return Err(cannot("read", path, "it is a device, not a file"));
    }
    let read = |file: File| {
        text_file::check_length(&file, limit)?;
        let mut start = vec![];
        (&file)
            .take(START_LENGTH.min(limit))
            .read_to_end(&mut start)?;
        let is_long = start.len() as u64 == START_LENGTH;
        if is_long && !fits(&start) {
            return Ok(None);
        }
        text_file::read_stream(start.as_slice().chain(&file), limit).map(Some)
    };
    File::open(path)
        .and_then(read)
        .map_err(|error| cannot("read", path, error))
}

/// Writes a file that only its owner may read, whole or not at all. It replaces an earlier one.
pub fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    let mut file = begin(path)?;
    file.write_all(text.as_bytes())
        .and_then(|()| file.as_file().sync_all())
        .and_then(|()| Ok(file.persist(path).map(drop)?))
        .map_err(|error| cannot("write", path, error))
}

/// Begins a new file, which only its owner may read. It has no name until [`finish`], so an interruption leaves nothing behind.
pub fn create(path: &Path) -> Result<File, Failure> {
    if path.exists() {
        return Err(usage(format!("{} already exists", path.display())));
    }
    let private = |file: File| {
        file.set_permissions(Permissions::from_mode(0o600))
            .map(|()| file)
    };
    tempfile::tempfile_in(directory_of(path))
        .and_then(private)
        .map_err(|error| cannot("write", path, error))
}

fn begin(path: &Path) -> Result<NamedTempFile, Failure> {
    NamedTempFile::new_in(directory_of(path)).map_err(|error| cannot("write", path, error))
}

fn directory_of(path: &Path) -> &Path {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Gives a complete file its name.
pub fn finish(mut file: File, path: &Path) -> Result<(), Failure> {
    file.sync_all()
        .map_err(|error| cannot("write", path, error))?;
    if link(&file, path).is_ok() {
        return Ok(());
    }

    // Only Linux can name a nameless file, and not on every file system.
    let mut named = begin(path)?;
    file.rewind()
        .and_then(|()| io::copy(&mut file, named.as_file_mut()))
        .and_then(|_| named.as_file().sync_all())
        .map_err(|error| cannot("write", path, error))?;
    named
        .persist_noclobber(path)
        .map(drop)
        .map_err(|error| cannot("write", path, error.error))
}

fn link(file: &File, path: &Path) -> nix::Result<()> {
    let source = format!("/proc/self/fd/{}", file.as_raw_fd());
    linkat(
        AT_FDCWD,
        Path::new(&source),
        AT_FDCWD,
        path,
        AtFlags::AT_SYMLINK_FOLLOW,
    )
}

/// A file that cannot be read or written.
pub fn cannot(what: &str, path: &Path, why: impl std::fmt::Display) -> Failure {
    // Pipelines keep keys in variables, and such a variable ends up where a file's name belongs.
    if path.to_string_lossy().contains("-----BEGIN") {
        return usage("a certificate or a key stands where the name of its file belongs")
            .hint("write it into a file, and give that file's name");
    }
    usage(format!("cannot {what} {}: {why}", path.display()))
}

/// The path with the home directory for a `~` at its beginning. No shell does that in a file, or after `=@`.
pub fn expand_home(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::var_os("HOME")) {
        (Ok(rest), Some(home)) => Path::new(&home).join(rest),
        _ => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_file_has_no_name_until_it_is_complete() {
        let dir = tempfile::tempdir().unwrap();
        let (path, names) = (dir.path().join("backup"), || {
            dir.path().read_dir().unwrap().count()
        });
        let mut file = create(&path).unwrap();
        file.write_all(b"whole").unwrap();
        assert_eq!(names(), 0);
        finish(file, &path).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(
            (names(), std::fs::read(&path).unwrap()),
            (1, b"whole".to_vec())
        );
    }
}
