//! What the nodes write to their disks.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

const PAUSE: Duration = Duration::from_millis(250);

/// The files that a store has had.
#[derive(Default, Clone)]
pub struct Written {
    pub snapshots: BTreeSet<SystemTime>,
    /// Segments of the recording. Each begins with the whole state.
    pub segments: BTreeSet<PathBuf>,
}

/// Looks at a store until it is dropped.
pub struct Watcher(Arc<Mutex<Written>>);

impl Watcher {
    pub fn start(data: PathBuf) -> Self {
        let written = Arc::new(Mutex::new(Written::default()));
        let weak = Arc::downgrade(&written);
        std::thread::spawn(move || {
            while let Some(written) = weak.upgrade() {
                written.lock().unwrap().look_at(&data);
                std::thread::sleep(PAUSE);
            }
        });
        Self(written)
    }

    pub fn written(&self) -> Written {
        self.0.lock().unwrap().clone()
    }
}

impl Written {
    fn look_at(&mut self, data: &Path) {
        self.snapshots
            .extend(fs::metadata(data.join("snapshot")).and_then(|file| file.modified()));
        let files = fs::read_dir(data.join("history"))
            .into_iter()
            .flatten()
            .flatten();
        let segments =
            files.filter(|file| file.file_name().to_string_lossy().starts_with("segment-"));
        self.segments.extend(segments.map(|file| file.path()));
    }
}

pub fn bytes_in(path: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(path) else {
        return fs::metadata(path).map_or(0, |file| file.len());
    };
    entries.flatten().map(|entry| bytes_in(&entry.path())).sum()
}
