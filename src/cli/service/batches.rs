//! Divides the files of `service apply` into those that are previewed together, and reports how many are done.

use std::io;
use std::iter::Peekable;
use std::vec;

use quorate_client::output::Screen;

/// How many files are previewed at a time.
const BATCH: usize = 8;
/// So many files go one by one first: a small directory is quick without a burst of provider calls.
const SINGLE_FILES: usize = 24;
/// After so many files a person learns how far the command is.
const PROGRESS_EVERY: usize = 25;

pub(super) struct Batches<T> {
    files: Peekable<vec::IntoIter<T>>,
    total: usize,
    /// The number in the last line of progress.
    reported: usize,
    /// What is done to the files, such as `applied`.
    verb: &'static str,
}

impl<T> Batches<T> {
    pub fn new(files: Vec<T>, verb: &'static str) -> Self {
        Self {
            total: files.len(),
            files: files.into_iter().peekable(),
            reported: 0,
            verb,
        }
    }

    pub fn next_file(&mut self, screen: &mut Screen<'_>) -> io::Result<Option<T>> {
        let done = self.total - self.files.len();
        let Some(file) = self.files.next() else {
            return Ok(None);
        };
        if done >= self.reported + PROGRESS_EVERY {
            self.reported += PROGRESS_EVERY;
            screen.progress(&format!(
                "{} of {} files are {}",
                self.reported, self.total, self.verb
            ))?;
        }
        Ok(Some(file))
    }

    /// The next files, in their order. One that `shares` rejects comes alone.
    pub fn next(
        &mut self,
        screen: &mut Screen<'_>,
        shares: impl Fn(&T) -> bool,
    ) -> io::Result<Option<Vec<T>>> {
        let done = self.total - self.files.len();
        let Some(first) = self.next_file(screen)? else {
            return Ok(None);
        };
        let size = if done >= SINGLE_FILES && shares(&first) {
            BATCH
        } else {
            1
        };
        let mut batch = vec![first];
        while batch.len() < size
            && let Some(file) = self.files.next_if(&shares)
        {
            batch.push(file);
        }
        Ok(Some(batch))
    }
}
