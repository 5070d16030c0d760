//! What is known of a target.

use crate::decision::target::TargetName;

/// What a quorum of sites reports of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TargetHealth {
    Up,
    /// A region with live servers, but fewer than its file asks for.
    Short,
    /// It exceeds a `fall` such as "5 of 20".
    Degraded,
    Down,
    Undecided,
}

/// All that decides whether a target gets traffic.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub name: TargetName,
    pub health: TargetHealth,
    pub is_serving: bool,
    /// The index of the entry that drained it.
    pub drained_at: Option<u64>,
}

impl Target {
    pub fn is_drained(&self) -> bool {
        self.drained_at.is_some()
    }

    /// Whether nothing speaks against it. One that is undecided stays as it is.
    pub fn is_fit(&self) -> bool {
        !self.is_drained()
            && (self.health == TargetHealth::Up
                || self.health == TargetHealth::Undecided && self.is_serving)
    }
}

/// A server, with the answers that the rules `steady` and `candidate-clean` give for a region.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub target: Target,
    pub is_steady: bool,
    pub is_clean: bool,
}
