//! Lines on stderr that never make their writer wait. If nobody reads them, they are dropped.

use std::fmt::Display;
use std::thread;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use quorate_client::terminal;
use quorate_rules::printable;

const QUEUE_LENGTH: usize = 256;
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

enum Entry {
    Line(String),
    Flush(oneshot::Sender<()>),
}

#[derive(Clone)]
pub struct Notes(mpsc::Sender<Entry>);

impl Notes {
    /// Each line begins with the speaker.
    pub fn start(speaker: &'static str) -> Self {
        let (queue, mut entries) = mpsc::channel(QUEUE_LENGTH);
        thread::spawn(move || {
            while let Some(entry) = entries.blocking_recv() {
                match entry {
                    Entry::Line(line) => terminal::note(format!("{speaker}: {line}")),
                    Entry::Flush(waiter) => drop(waiter),
                }
            }
        });
        Self(queue)
    }

    pub fn say(&self, text: impl Display) {
        let line = printable(&text.to_string());
        let _ = self.0.try_send(Entry::Line(line));
    }

    /// Gives the lines a moment to be written before the process ends.
    pub async fn flush(&self) {
        let (waiter, written) = oneshot::channel();
        let _ = self.0.try_send(Entry::Flush(waiter));
        let _ = timeout(FLUSH_TIMEOUT, written).await;
    }
}
