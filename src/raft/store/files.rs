//! Replaces files atomically, and syncs files and directories.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// How much of a new file may be unsynced. The file system may make a sync of the log wait for these bytes.
const UNSYNCED_BYTES: usize = 1024 * 1024;

/// Makes the content of a file durable.
pub(crate) fn sync_file(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Makes the names in a directory durable.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Replaces the content of `path` atomically: writes and syncs a second file, renames it and syncs the directory.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_with(path, |file| {
        file.write_all(bytes).map(|()| bytes.len() as u64)
    })
    .map(drop)
}

/// The same with content that `write` produces. It returns where the content ends. The new file stays open.
pub(crate) fn replace_with(
    path: &Path,
    write: impl FnOnce(&mut NewFile) -> io::Result<u64>,
) -> io::Result<File> {
    let temporary = path.with_extension("new");
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&temporary)?;
    let mut new = NewFile { file, unsynced: 0 };
    let written = write(&mut new)
        .and_then(|length| new.file.set_len(length))
        .and_then(|()| new.file.sync_all());
    if let Err(e) = written {
        // The disk may be full.
        let _ = fs::remove_file(&temporary);
        return Err(e);
    }
    fs::rename(&temporary, path)?;
    sync_dir(path.parent().unwrap_or(Path::new(".")))?;
    Ok(new.file)
}

/// A file that is synced piece by piece.
pub(crate) struct NewFile {
    file: File,
    unsynced: usize,
}

impl Write for NewFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced == UNSYNCED_BYTES {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        let room = bytes.len().min(UNSYNCED_BYTES - self.unsynced);
        let length = self.file.write(&bytes[..room])?;
        self.unsynced += length;
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for NewFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Seek for NewFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}
