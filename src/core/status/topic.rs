//! The topics of notices.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::health::warning::WarningKind;
use crate::model::names::{Epoch, NodeId, RegionName, ServiceName};

/// What a notice is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Topic {
    /// A region is down.
    RegionDown {
        service: ServiceName,
        region: RegionName,
    },
    /// Traffic moves.
    Switch { service: ServiceName, epoch: Epoch },
    /// A record cannot be written or read.
    Stuck(ServiceName),
    /// The active region is down, and a rule blocks the failover.
    Blocked(ServiceName),
    /// Automatic switches of a service, or of all, are stopped.
    Frozen(Option<ServiceName>),
    /// A record was changed outside Quorate.
    Drift(ServiceName),
    /// Traffic would not move if the active region died now.
    NotProtected(ServiceName),
    /// It would not if a certain node died with the region.
    AtRisk(ServiceName),
    /// A rollout waits for longer than a step takes.
    Rollout(ServiceName),
    /// A node is refused, silent or behind, or cannot write.
    Node(NodeId),
    /// A node's certificate expires soon.
    Certificate(NodeId),
    /// No node can send to the channel of this name.
    Channel(String),
    /// A region answers, but often fails or is slow.
    Degraded {
        service: ServiceName,
        region: RegionName,
    },
    /// A region's probes pass with a warning.
    Warning {
        service: ServiceName,
        region: RegionName,
        kind: WarningKind,
    },
    /// An operator wants no traffic in this region.
    Drain(RegionName),
    /// No test commit of the database arrives. This and the following exist from version 1 on.
    NoWrites(ServiceName),
    /// A watchdog is silent, has a fault, or would get no promises.
    Watchdog(ServiceName),
    /// A watchdog's certificate expires soon.
    WatchdogCertificate(ServiceName),
    /// An operator wants no traffic on this server.
    ServerDrain(IpAddr),
    /// Regions or servers die in turn as they get traffic.
    Overload(ServiceName),
}

impl Topic {
    /// The cluster will take a newer version. The earlier release must still read this topic, so it is that of an id that no node has.
    pub const VERSION: Self = Self::Node(0);

    /// Its word in configurations and messages.
    pub fn word(&self) -> &'static str {
        match self {
            Self::RegionDown { .. } => "region-down",
            Self::Switch { .. } => "switch",
            Self::Stuck(_) => "stuck",
            Self::Blocked(_) => "blocked",
            Self::Frozen(_) => "frozen",
            Self::Drift(_) => "drift",
            Self::NotProtected(_) => "not-protected",
            Self::AtRisk(_) => "at-risk",
            Self::Rollout(_) => "rollout",
            &Self::VERSION => "version",
            Self::Node(_) => "node",
            Self::Certificate(_) | Self::WatchdogCertificate(_) => "certificate",
            Self::Overload(_) => "overload",
            Self::NoWrites(_) => "no-writes",
            Self::Watchdog(_) => "watchdog",
            Self::Channel(_) => "channel",
            Self::Degraded { .. } => "degraded",
            Self::Warning { .. } => "warning",
            Self::Drain(_) | Self::ServerDrain(_) => "drain",
        }
    }

    /// The words of all topics.
    pub const WORDS: [&str; 19] = [
        "region-down",
        "switch",
        "stuck",
        "blocked",
        "frozen",
        "drift",
        "not-protected",
        "at-risk",
        "rollout",
        "node",
        "certificate",
        "channel",
        "degraded",
        "warning",
        "drain",
        "version",
        "no-writes",
        "watchdog",
        "overload",
    ];

    /// The service that it is about.
    pub fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::RegionDown { service, .. }
            | Self::Switch { service, .. }
            | Self::Degraded { service, .. }
            | Self::Warning { service, .. } => Some(service),
            Self::Stuck(service)
            | Self::Blocked(service)
            | Self::Drift(service)
            | Self::NotProtected(service)
            | Self::AtRisk(service)
            | Self::NoWrites(service)
            | Self::Overload(service)
            | Self::Watchdog(service)
            | Self::WatchdogCertificate(service)
            | Self::Rollout(service) => Some(service),
            Self::Frozen(service) => service.as_ref(),
            Self::Node(_)
            | Self::Certificate(_)
            | Self::Channel(_)
            | Self::Drain(_)
            | Self::ServerDrain(_) => None,
        }
    }
}
