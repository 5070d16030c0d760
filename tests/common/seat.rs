//! Lets only two clusters run at a time. On a small machine more would starve each other.

use std::sync::{Condvar, Mutex, PoisonError};

const SEATS: usize = 2;
static TAKEN: Mutex<usize> = Mutex::new(0);
static FREED: Condvar = Condvar::new();

/// The right to run one cluster.
pub struct Seat(());

impl Seat {
    /// Waits for a free one.
    pub fn take() -> Self {
        // A failed test has released its permit, too.
        let taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
        let mut taken = FREED
            .wait_while(taken, |taken| *taken >= SEATS)
            .unwrap_or_else(PoisonError::into_inner);
        *taken += 1;
        Self(())
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        *TAKEN.lock().unwrap_or_else(PoisonError::into_inner) -= 1;
        FREED.notify_one();
    }
}
