//! The free space on the disk of this node.
//!
//! A full disk stops consensus in the middle of a write. So the node warns early, and shuts down cleanly before the disk is full.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use metrics::gauge;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::RunError;
use quorate_base::runtime::{self, DiskSpace};

/// How often the space is checked.
const INTERVAL: Duration = Duration::from_secs(5);
/// The space is scarce below a tenth of the disk, but that limit is at least the first of these, and at most the second.
const SCARCE_MIB: (u64, u64) = (48, 512);
/// How often it repeats the warning.
const WARNING_INTERVAL: Duration = Duration::from_hours(24);
/// Below this it stops.
pub(super) const NEEDED_MIB: u64 = 16;

/// Fails if the disk of this directory is full. Returns its space, if that is known.
pub(super) fn check(dir: &Path) -> Result<Option<DiskSpace>, RunError> {
    match runtime::disk_space(dir).ok() {
        Some(DiskSpace { free, .. }) if free >> 20 < NEEDED_MIB => Err(RunError::DiskFull {
            dir: dir.to_owned(),
            free_mib: free >> 20,
        }),
        space => Ok(space),
    }
}

/// Watches the disk of this directory. Fails when it is full.
#[expect(
    clippy::cast_precision_loss,
    reason = "disks stay far below 2^53 bytes"
)]
pub(super) async fn watch(dir: &Path, is_scarce: &AtomicBool) -> Result<(), RunError> {
    let mut warned: Option<Instant> = None;
    loop {
        if let Some(DiskSpace { free, total }) = check(dir)? {
            gauge!("quorate_disk_free_bytes").set(free as f64);
            let free_mib = free >> 20;
            let is_due = warned.is_none_or(|at| at.elapsed() > WARNING_INTERVAL);
            let scarce_mib = ((total >> 20) / 10).clamp(SCARCE_MIB.0, SCARCE_MIB.1);
            is_scarce.store(free_mib < scarce_mib, Ordering::Relaxed);
            if free_mib < scarce_mib && is_due {
                warn!(dir = %dir.display(), free_mib, "the disk is nearly full: below {NEEDED_MIB} MiB this node stops");
                warned = Some(Instant::now());
            }
        }
        sleep(INTERVAL).await;
    }
}
