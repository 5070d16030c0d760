//! A node's disk: xfs in a file, mounted through a loop device, so that its power can be cut and its space filled.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Xfs takes no less than 300 MB; the file is sparse.
const SIZE: u64 = 320 << 20;
const FILLER: &str = "filler";

/// Mounted while this value lives.
pub struct Disk {
    mount: PathBuf,
    image: PathBuf,
}

fn run(program: &str, args: &[&str]) -> bool {
    Command::new(program)
        .args(args)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|s| s.success())
}

fn text(path: &Path) -> &str {
    path.to_str().expect("temporary paths are UTF-8")
}

impl Disk {
    /// Creates and mounts it; `None` if this machine cannot.
    pub fn make(dir: &Path) -> Option<Self> {
        let disk = Self {
            mount: dir.join("disk"),
            image: dir.join("image"),
        };
        fs::create_dir(&disk.mount).ok()?;
        File::create(&disk.image)
            .and_then(|file| file.set_len(SIZE))
            .ok()?;
        (run("mkfs.xfs", &["-q", text(&disk.image)]) && disk.mount()).then_some(disk)
    }

    pub fn path(&self) -> &Path {
        &self.mount
    }

    fn mount(&self) -> bool {
        run(
            "mount",
            &[
                "-t",
                "xfs",
                "-o",
                "loop,nouuid",
                text(&self.image),
                text(&self.mount),
            ],
        )
    }

    fn unmount(&self) -> bool {
        // The killed node's last descriptors may be closed a moment later.
        (0..100).any(|_| {
            run("umount", &[text(&self.mount)]) || {
                std::thread::sleep(Duration::from_millis(50));
                false
            }
        })
    }

    /// Cuts the power: what was not synced is lost.
    pub fn cut_power(&self) {
        assert!(
            run("xfs_io", &["-x", "-c", "shutdown", text(&self.mount)]),
            "xfs_io shutdown"
        );
    }

    /// Restores the power. The node that ran on it must have ended.
    ///
    /// A mount namespace that any process has made meanwhile keeps the file system that was shut down, and the kernel would mount
    /// that again. So the image becomes another file.
    pub fn restore_power(&self) {
        let copy = self.image.with_extension("copy");
        let is_copied =
            self.unmount() && run("cp", &["--sparse=always", text(&self.image), text(&copy)]);
        assert!(is_copied, "the disk is copied");
        fs::rename(copy, &self.image).expect("the copy to replace it");
        assert!(self.mount(), "the disk is mounted again");
    }

    /// Fills all free space.
    pub fn fill(&self) {
        let filler = self.mount.join(FILLER);
        let mut size = SIZE;
        while size > 4096 {
            let grown = run(
                "fallocate",
                &[
                    "-o",
                    &fs::metadata(&filler).map_or(0, |of| of.len()).to_string(),
                    "-l",
                    &size.to_string(),
                    text(&filler),
                ],
            );
            if !grown {
                size /= 2;
            }
        }
    }

    /// Frees the space again.
    pub fn empty(&self) {
        let _ = fs::remove_file(self.mount.join(FILLER));
        // Otherwise a later power cut could undo it.
        run("sync", &["-f", text(&self.mount)]);
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.unmount();
    }
}
