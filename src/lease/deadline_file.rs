//! `QUORATE_LEASE_FILE`: the moment at which SIGTERM is due, for a command that passes it on to a database.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use tempfile::TempDir;

use super::clock::Uptime;

pub const VARIABLE: &str = "QUORATE_LEASE_FILE";

pub struct DeadlineFile(TempDir);

impl DeadlineFile {
    pub fn new() -> io::Result<Self> {
        directory_in_memory("quorate-lease-").map(Self)
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("deadline")
    }

    pub fn write(&self, deadline: Uptime) -> io::Result<()> {
        let next = self.path().with_extension("next");
        fs::write(&next, format!("{}\n", deadline.as_millis()))?;
        fs::rename(next, self.path())
    }
}

pub fn directory_in_memory(prefix: &str) -> io::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    // The command may become another user.
    builder
        .prefix(prefix)
        .permissions(Permissions::from_mode(0o755));
    // In memory, a renewal waits for no disk.
    builder
        .tempdir_in("/dev/shm")
        .or_else(|_| builder.tempdir())
}
