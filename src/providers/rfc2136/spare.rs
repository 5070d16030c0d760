//! Connections that one read leaves to the next while many are waiting. Opening one costs more than the read.
//!
//! A write never takes one: if the server had closed it meanwhile, nobody would know whether the write arrived.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use quorate_base::dns::wire::Connection;

/// Servers close idle connections after a few seconds, and a firewall may forget them without a word.
const LONGEST_REST: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct SpareConnections(Mutex<Vec<(Instant, Connection)>>);

impl SpareConnections {
    fn lock(&self) -> MutexGuard<'_, Vec<(Instant, Connection)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a connection on which every question was answered.
    pub(super) fn keep(&self, connection: Connection) {
        self.lock().push((Instant::now(), connection));
    }

    pub(super) fn take(&self, deadline: Instant) -> Option<Connection> {
        let mut spare = self.lock();
        spare.retain(|(since, _)| since.elapsed() < LONGEST_REST);
        let (_, connection) = spare.pop()?;
        Some(connection.until(deadline))
    }

    pub(super) fn close_all(&self) {
        self.lock().clear();
    }
}
