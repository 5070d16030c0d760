//! A target: a region, or one of its servers.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::decision::placement::Placement;
use crate::model::names::RegionName;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TargetName {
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

/// What is drained: the regions of one name, or one address, in all services.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DrainTarget {
    Region(RegionName),
    Server(IpAddr),
}

impl fmt::Display for DrainTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Region(name) => name.fmt(f),
            Self::Server(address) => address.fmt(f),
        }
    }
}
