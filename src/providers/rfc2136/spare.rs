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
pub(super) struct SpareConnections(Mutex<Spare>);

#[derive(Debug, Default)]
struct Spare {
    connections: Vec<(Instant, Connection)>,
    /// When a read last found others waiting. They come in bursts.
    last_busy: Option<Instant>,
}

impl SpareConnections {
    fn lock(&self) -> MutexGuard<'_, Spare> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a connection on which every question was answered, if another read is likely to need it. Otherwise closes all.
    pub(super) fn offer(&self, connection: Connection, is_busy: bool) {
        let now = Instant::now();
        let mut spare = self.lock();
        if is_busy {
            spare.last_busy = Some(now);
        }
        if spare.last_busy.is_some_and(|at| now < at + LONGEST_REST) {
            spare.connections.push((now, connection));
        } else {
            spare.connections.clear();
        }
    }

    pub(super) fn take(&self, deadline: Instant) -> Option<Connection> {
        let connections = &mut self.lock().connections;
        connections.retain(|(since, _)| since.elapsed() < LONGEST_REST);
        let (_, connection) = connections.pop()?;
        Some(connection.until(deadline))
    }
}
