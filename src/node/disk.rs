//! The free space on the disk of this node.
//!
//! A full disk stops consensus in the middle of a write. So the node warns early, and shuts down cleanly before the disk is full.

use std::path::Path;
use std::time::Duration;

use metrics::gauge;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::RunError;
use quorate_base::runtime;

/// How often the space is checked.
const INTERVAL: Duration = Duration::from_secs(5);
/// Below this the node warns.
const SCARCE_MIB: u64 = 512;
/// How often it repeats the warning.
const WARNING_INTERVAL: Duration = Duration::from_hours(24);
/// Below this it stops.
pub(super) const NEEDED_MIB: u64 = 16;

/// Fails if the disk of this directory is full. Returns its free bytes, if they are known.
pub(super) fn check(dir: &Path) -> Result<Option<u64>, RunError> {
    match runtime::free_bytes(dir).ok() {
        Some(free) if free >> 20 < NEEDED_MIB => Err(RunError::DiskFull {
            dir: dir.to_owned(),
            free_mib: free >> 20,
        }),
        free => Ok(free),
    }
}

/// Watches the disk of this directory. Fails when it is full.
#[expect(
    clippy::cast_precision_loss,
    reason = "disks stay far below 2^53 bytes"
)]
pub(super) async fn watch(dir: &Path) -> Result<(), RunError> {
    let mut warned: Option<Instant> = None;
    loop {
        if let Some(free) = check(dir)? {
            gauge!("quorate_disk_free_bytes").set(free as f64);
            let free_mib = free >> 20;
            let is_due = warned.is_none_or(|at| at.elapsed() > WARNING_INTERVAL);
            if free_mib < SCARCE_MIB && is_due {
                warn!(dir = %dir.display(), free_mib, "the disk is nearly full: below {NEEDED_MIB} MiB this node stops");
                warned = Some(Instant::now());
            }
        }
        sleep(INTERVAL).await;
    }
}
