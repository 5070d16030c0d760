//! Divides the files of `service apply` into calls, and reports how many are done.

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};

use quorate_client::output::Screen;

/// How many files may follow the first of a call, and how long they may be together.
pub(super) const FOLLOWING: usize = 128;
const FOLLOWING_BYTES: usize = 512 * 1024;
/// How often a person learns how far the command is.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The texts that go into one call after its first file.
pub(super) fn following<'t>(texts: impl Iterator<Item = &'t str>) -> impl Iterator<Item = String> {
    let fitting = texts.scan(FOLLOWING_BYTES, |room, text| {
        *room = room.checked_sub(text.len())?;
        Some(text.to_owned())
    });
    fitting.take(FOLLOWING)
}

/// The files that are left.
pub(super) struct Queue<T> {
    pub files: VecDeque<T>,
    total: usize,
    reported_at: Instant,
    /// What is done to the files, such as `files are applied`.
    verb: &'static str,
}

impl<T> Queue<T> {
    pub fn new(files: Vec<T>, verb: &'static str) -> Self {
        Self {
            total: files.len(),
            files: files.into(),
            reported_at: Instant::now(),
            verb,
        }
    }

    /// Takes the first file of the next call.
    pub fn next(&mut self, screen: &mut Screen<'_>) -> io::Result<Option<T>> {
        if self.reported_at.elapsed() >= PROGRESS_INTERVAL && !self.files.is_empty() {
            self.reported_at = Instant::now();
            let done = self.total - self.files.len();
            screen.progress(&format!("{done} of {} {}", self.total, self.verb))?;
        }
        Ok(self.files.pop_front())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::output::Output;

    #[test]
    fn long_work_reports_how_far_it_is() {
        let (mut out, mut err) = (vec![], vec![]);
        let mut screen = Screen::new(Output::Table, &mut out, &mut err);
        let mut queue = Queue::new(vec!['a', 'b', 'c'], "files are applied");
        assert_eq!(queue.next(&mut screen).unwrap(), Some('a'));
        queue.reported_at -= PROGRESS_INTERVAL;
        assert_eq!(queue.next(&mut screen).unwrap(), Some('b'));
        assert_eq!(err, b"1 of 3 files are applied\n");
    }
}
