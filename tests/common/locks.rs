//! Locks that hold between threads and between processes: the test programs run side by side.
//!
//! A lock ends when its file is dropped, or when its process ends.

use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::time::Duration;

pub const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Waits for the lock of this name.
pub fn lock(name: &str) -> File {
    let file = open(name);
    file.lock().expect("the lock");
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

/// Waits until no test is in the group `rival`, and joins the group `own` for as long as the file is open.
pub fn join_group(own: &str, rival: &str) -> File {
    loop {
        let turn = lock("groups");
        if try_lock(rival).is_some() {
            let file = open(own);
            file.lock_shared().expect("the lock");
            return file;
        }
        drop(turn);
        std::thread::sleep(RETRY_DELAY);
    }
}

fn open(name: &str) -> File {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("locks");
    fs::create_dir_all(&directory).expect("a directory for locks");
    File::create(directory.join(name)).expect("a lock file")
}
