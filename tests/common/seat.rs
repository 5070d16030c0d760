//! Lets only three clusters of three nodes run at a time. On a small machine more would starve each other.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Instant;

const NODES_OF_A_CLUSTER: usize = 3;
const NODES_LIMIT: usize = 3 * NODES_OF_A_CLUSTER;
static TAKEN: Mutex<usize> = Mutex::new(0);
static FREED: Condvar = Condvar::new();

/// The right to run one cluster.
pub struct Seat {
    nodes: usize,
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
        // A failed test has released its permit, too.
        let taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
        let mut taken = FREED
            .wait_while(taken, |taken| *taken + nodes > NODES_LIMIT)
            .unwrap_or_else(PoisonError::into_inner);
        *taken += nodes;
        // `tests/run.sh` subtracts it from the time of the test.
        println!("QUEUED: {}", began.elapsed().as_secs());
        Self { nodes }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        *TAKEN.lock().unwrap_or_else(PoisonError::into_inner) -= self.nodes;
        // Several small clusters may fit, or only one that is not the first to wait.
        FREED.notify_all();
    }
}
