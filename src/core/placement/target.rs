//! A target: a region, or one of its servers.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::decision::placement::Placement;
use crate::model::names::RegionName;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct TargetName {
    pub region: RegionName,
    /// `None` for the whole region.
    pub server: Option<IpAddr>,
}

impl TargetName {
    pub fn region(region: &RegionName) -> Self {
        Self {
            region: region.clone(),
            server: None,
        }
    }

    pub fn server(region: &RegionName, address: IpAddr) -> Self {
        Self {
            region: region.clone(),
            server: Some(address),
        }
    }

    /// Whether they have no server in common.
    pub fn is_apart_from(&self, other: &Self) -> bool {
        self.region != other.region
            || self
                .server
                .zip(other.server)
                .is_some_and(|(own, other)| own != other)
    }

    pub fn is_in(&self, placement: &Placement) -> bool {
        let is_left_out = |address| placement.dropped_in(&self.region).contains(&address);
        placement.has(&self.region) && !self.server.is_some_and(is_left_out)
    }
}

impl fmt::Display for TargetName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.server {
            Some(address) => address.fmt(f),
            None => self.region.fmt(f),
        }
    }
}

/// What a quorum of sites reports of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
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
    pub health: Health,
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
            && (self.health == Health::Up || self.health == Health::Undecided && self.is_serving)
    }
}

/// A server, with the answers that the rules `steady` and `candidate-clean` give for a region.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub target: Target,
    pub is_steady: bool,
    pub is_clean: bool,
}
