//! Lets only three clusters of three nodes run at a time. On a small machine more would starve each other.

use std::fs::File;
use std::time::{Duration, Instant};

use super::locks::{lock, try_lock};

const NODES_OF_A_CLUSTER: usize = 3;
const NODES_LIMIT: usize = 3 * NODES_OF_A_CLUSTER;
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The right to run one cluster.
pub struct Seat {
    _slots: Vec<File>,
}

impl Seat {
    /// Waits for a free one.
    pub fn take() -> Self {
        Self::take_for(NODES_OF_A_CLUSTER)
    }

    /// Waits for a third of one.
    pub fn take_for_one_node() -> Self {
        Self::take_for(1)
    }

    fn take_for(nodes: usize) -> Self {
        let began = Instant::now();
        loop {
            if let Some(slots) = try_lock_slots(nodes) {
                // `tests/run.sh` subtracts it from the time of the test.
                println!("QUEUED: {}", began.elapsed().as_secs());
                return Self { _slots: slots };
            }
            std::thread::sleep(RETRY_DELAY);
        }
    }
}

/// Takes all or none, and one test at a time. Tests that each kept a part would wait for each other.
fn try_lock_slots(nodes: usize) -> Option<Vec<File>> {
    let _turn = lock("seats");
    let slots: Vec<File> = (0..NODES_LIMIT)
        .filter_map(|slot| try_lock(&format!("seat-{slot}")))
        .take(nodes)
        .collect();
    (slots.len() == nodes).then_some(slots)
}
