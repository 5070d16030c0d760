//! What a watchdog knows of its server, from the agent's answers.

use std::time::Duration;

use crate::model::names::Epoch;
use crate::writer::messages::Stoppage;

/// What the server should do. The epoch is that of the decision in effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ServerOrder {
    /// Take writes, and prove it.
    Write(Epoch),
    /// Take none, and refuse promotions up to this epoch.
    Stop(Epoch),
    /// Change nothing.
    Look(Epoch),
}

/// The answer to an order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ServerAnswer {
    Committed,
    /// Another server of this region is the primary.
    Passive,
    /// Only a switch can make it writable.
    Replica,
    Primary,
    Failed(String),
    /// The order has failed, and nothing listens on the server's ports.
    Dead(String),
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Hash)]
enum Condition {
    /// Or it has never answered.
    #[default]
    Replica,
    MayWrite,
    Stopped,
    Unstopped,
}

#[derive(Debug, Default, Clone, Hash)]
pub(super) struct Server {
    condition: Condition,
    stoppage_ended: Option<Duration>,
}

impl Server {
    /// Before its first answer.
    pub fn new(may_write: bool) -> Self {
        Self {
            condition: if may_write {
                Condition::MayWrite
            } else {
                Condition::Replica
            },
            stoppage_ended: None,
        }
    }

    /// A stop outlasts a restart of the server, so a failure does not undo it.
    pub fn note(&mut self, ordered: Duration, order: ServerOrder, answer: &ServerAnswer) {
        use Condition::{MayWrite, Replica, Stopped, Unstopped};

        let was_kept = self.is_kept_from_writing();
        self.condition = match (order, answer, self.condition) {
            (_, ServerAnswer::Replica | ServerAnswer::Passive, _) => Replica,
            (ServerOrder::Stop(_), ServerAnswer::Primary, _) => Stopped,
            (ServerOrder::Stop(_), ServerAnswer::Failed(_), MayWrite) => Unstopped,
            (_, ServerAnswer::Committed, _)
            | (_, ServerAnswer::Primary, Replica)
            | (_, ServerAnswer::Dead(_), Unstopped)
            | (ServerOrder::Write(_), _, Stopped | Unstopped) => MayWrite,
            (.., unchanged) => unchanged,
        };
        if was_kept && !self.is_kept_from_writing() {
            self.stoppage_ended = Some(ordered);
        }
    }

    fn is_kept_from_writing(&self) -> bool {
        matches!(self.condition, Condition::Stopped | Condition::Unstopped)
    }

    pub fn stoppage(&self, now: Duration) -> Option<Stoppage> {
        match self.condition {
            Condition::Stopped => Some(Stoppage::InForce),
            Condition::Unstopped => Some(Stoppage::Failed),
            Condition::Replica | Condition::MayWrite => self
                .stoppage_ended
                .map(|at| Stoppage::Ended(now.saturating_sub(at))),
        }
    }
}
