//! Locks that hold between threads and between processes: the test programs run side by side.
//!
//! A lock ends when its file is dropped, or when its process ends.

use std::fs::{self, File, TryLockError};
use std::path::Path;

/// Waits for the lock of this name.
pub fn lock(name: &str) -> File {
    let file = open(name);
    file.lock().expect("the lock");
    file
}

/// Any number of tests can hold this at once, but none beside [`lock`].
pub fn share(name: &str) -> File {
    let file = open(name);
    file.lock_shared().expect("the lock");
    file
}

/// `None` while another test has the lock.
pub fn try_lock(name: &str) -> Option<File> {
    let file = open(name);
    match file.try_lock() {
        Ok(()) => Some(file),
        Err(TryLockError::WouldBlock) => None,
        Err(TryLockError::Error(error)) => panic!("cannot lock {name}: {error}"),
    }
}

fn open(name: &str) -> File {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("locks");
    fs::create_dir_all(&directory).expect("a directory for locks");
    File::create(directory.join(name)).expect("a lock file")
}
