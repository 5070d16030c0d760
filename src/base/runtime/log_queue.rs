//! Log lines on their way to stderr. A slow journal or a full pipe then delays no failover.

use std::io::Write;
use std::mem::take;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tracing::warn;

/// How much may wait. Further lines are counted and dropped.
const WAITING_BYTES: usize = 8 * 1024 * 1024;

#[derive(Default)]
pub(super) struct LogQueue {
    waiting: Mutex<Waiting>,
    changed: Condvar,
}

#[derive(Default)]
struct Waiting {
    lines: Vec<u8>,
    dropped: u64,
    /// Whether lines wait or are being written.
    is_busy: bool,
}

impl LogQueue {
    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn push(&self, line: &[u8]) {
        let mut waiting = self.waiting();
        if waiting.lines.len() >= WAITING_BYTES {
            waiting.dropped += 1;
            return;
        }
        waiting.lines.extend_from_slice(line);
        if !waiting.is_busy {
            waiting.is_busy = true;
            drop(waiting);
            self.changed.notify_all();
        }
    }

    /// Waits for lines, and writes until none are left.
    pub(super) fn write_to(&self, out: &mut impl Write) {
        let woken = self
            .changed
            .wait_while(self.waiting(), |waiting| !waiting.is_busy);
        let mut waiting = woken.unwrap_or_else(PoisonError::into_inner);
        while !waiting.lines.is_empty() {
            let lines = take(&mut waiting.lines);
            let dropped = take(&mut waiting.dropped);
            drop(waiting);
            if dropped > 0 {
                warn!(
                    dropped,
                    "log lines are lost, because stderr was not read in time"
                );
            }
            // There is no other place to report an error.
            let _ = out.write_all(&lines);
            waiting = self.waiting();
        }
        waiting.is_busy = false;
        self.changed.notify_all();
    }

    /// Waits until all lines are written, but no longer than `patience`.
    pub(super) fn flush(&self, patience: Duration) {
        drop(
            self.changed
                .wait_timeout_while(self.waiting(), patience, |waiting| waiting.is_busy),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_reader_the_first_lines_wait_and_the_rest_are_counted() {
        let queue = LogQueue::default();
        let line = |letter| vec![letter; WAITING_BYTES / 2];
        for letter in *b"abcde" {
            queue.push(&line(letter));
        }
        assert_eq!(queue.waiting().dropped, 3);
        let mut out = vec![];
        queue.write_to(&mut out);
        assert!(out == [line(b'a'), line(b'b')].concat());
    }
}
