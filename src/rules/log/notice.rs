//! What the log says about notices. No rule reads it: the telling gives it its meaning.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::log::brief::Brief;
use crate::model::names::{Epoch, NodeId, RegionName, ServiceName};
use crate::reports::warning::WarningKind;

/// What the notices of a group have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum GroupKind {
    /// A region is down, traffic leaves it, and it is missing as a standby.
    Outage { incident: u64, region: RegionName },
    /// `blocked` and `stuck`. They are no update of the outage, because a pager does not ring again for an update.
    Alarm,
    /// Traffic returns by itself.
    WayBack,
    /// Any other notices with this word.
    Topic(String),
    /// `not-protected` after an outage. It mostly ends unmentioned, once the region has been up for `steady`.
    Aftermath,
    /// Deploys that overlap or follow each other. From version 3 on.
    Deploy,
}

/// Why a summary is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Occasion {
    /// Notices have begun.
    News,
    /// Some have ended.
    Progress,
    /// Services are not protected, as the summary of their outage has said. Only channels without `region-down` need this.
    Consequence,
    /// It is over.
    End,
}

/// What the leader logs about a notice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoticeChange {
    Begins {
        topic: Topic,
        text: String,
        /// `None`: people get the notice itself.
        group: Option<GroupKind>,
        /// The channels that get only some services, and this one among them. Each has a group of its own. From version 3 on.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        channels: Vec<String>,
        /// From version 3 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        brief: Option<Box<Brief>>,
    },
    /// With an empty text, no message is sent.
    Ends {
        topic: Topic,
        text: String,
        /// From version 3 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        brief: Option<Box<Brief>>,
    },
    /// People get a summary of the group with this number, unless the text is empty.
    Summary {
        group: u64,
        occasion: Occasion,
        text: String,
        /// From version 3 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        brief: Option<Box<Brief>>,
    },
    /// The pager of this name has no alert of the lost cluster any more. From version 1 on.
    Swept { channel: String },
}

impl NoticeChange {
    /// The length of its words, in bytes.
    pub fn length(&self) -> usize {
        match self {
            Self::Begins { text, brief, .. }
            | Self::Ends { text, brief, .. }
            | Self::Summary { text, brief, .. } => {
                text.len() + brief.as_deref().map_or(0, Brief::length)
            }
            Self::Swept { .. } => 0,
        }
    }
}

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
    /// Any other kind of finding. It is a text, so that a new kind needs no new version.
    Finding {
        kind: String,
        service: Option<ServiceName>,
        subject: String,
    },
    /// The same topic while no user suffers, and a person has caused it. It wakes nobody.
    Planned(Box<Self>),
}

impl Topic {
    /// The cluster will take a newer version. The earlier release must still read this topic, so it is that of an id that no node has.
    pub const VERSION: Self = Self::Node(0);

    /// Without the mark that it is planned.
    pub fn plain(&self) -> &Self {
        match self {
            Self::Planned(topic) => topic,
            topic => topic,
        }
    }

    pub fn is_planned(&self) -> bool {
        // Version 0 has no mark, and these need none.
        matches!(
            self,
            Self::Planned(_)
                | Self::Frozen(_)
                | Self::Drain(_)
                | Self::ServerDrain(_)
                | &Self::VERSION
        )
    }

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
            Self::Frozen(service) | Self::Finding { service, .. } => service.as_ref(),
            Self::Planned(topic) => topic.service(),
            Self::Node(_)
            | Self::Certificate(_)
            | Self::Channel(_)
            | Self::Drain(_)
            | Self::ServerDrain(_) => None,
        }
    }
}
