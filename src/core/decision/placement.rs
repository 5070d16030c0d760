//! Where a decision puts the traffic.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::names::RegionName;

/// The regions that get traffic. Their values are those of the present service file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The active region. It holds the lease for jobs, and gets all traffic that is not the share.
    pub primary: RegionName,
    /// What another region gets during a rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
}

/// The part of the traffic that a region gets beside the active one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub region: RegionName,
    /// From 1 to 99.
    pub percent: u8,
}

impl Placement {
    /// All traffic in one region.
    pub fn whole(region: &RegionName) -> Self {
        Self {
            primary: region.clone(),
            share: None,
        }
    }

    /// The regions that get traffic, the primary first.
    pub fn regions(&self) -> impl Iterator<Item = &RegionName> {
        let shared = self.share.iter().map(|share| &share.region);
        std::iter::once(&self.primary).chain(shared)
    }

    /// How much of the traffic a region gets.
    pub fn percent_of(&self, region: &RegionName) -> u8 {
        let shared = self.share.as_ref().map_or(0, |share| share.percent);
        if *region == self.primary {
            100 - shared
        } else if self.regions().any(|other| other == region) {
            shared
        } else {
            0
        }
    }
}

/// `us-east-1`, or `95% blue, 5% green`.
impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let primary = &self.primary;
        match &self.share {
            None => write!(f, "{primary}"),
            Some(Share { region, percent }) => {
                write!(f, "{}% {primary}, {percent}% {region}", 100 - percent)
            }
        }
    }
}
