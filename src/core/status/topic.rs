//! The topics of notices.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::findings::kind::FindingKind;
use crate::health::warning::WarningKind;
use crate::model::names::{Epoch, NodeId, RegionName, ServiceName};
use crate::model::text::join;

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

    pub fn kind(&self) -> FindingKind {
        match self {
            Self::RegionDown { .. } => FindingKind::RegionDown,
            Self::Switch { .. } => FindingKind::Switch,
            Self::Stuck(_) => FindingKind::Stuck,
            Self::Blocked(_) => FindingKind::Blocked,
            Self::Frozen(_) => FindingKind::Frozen,
            Self::Drift(_) => FindingKind::Drift,
            Self::NotProtected(_) => FindingKind::NotProtected,
            Self::AtRisk(_) => FindingKind::AtRisk,
            Self::Rollout(_) => FindingKind::RolloutWaits,
            &Self::VERSION => FindingKind::Version,
            Self::Node(_) => FindingKind::Node,
            Self::Certificate(_) => FindingKind::Certificate,
            Self::WatchdogCertificate(_) => FindingKind::WatchdogCertificate,
            Self::Overload(_) => FindingKind::Overload,
            Self::NoWrites(_) => FindingKind::NoWrites,
            Self::Watchdog(_) => FindingKind::Watchdog,
            Self::Channel(_) => FindingKind::Channel,
            Self::Degraded { .. } => FindingKind::Degraded,
            Self::Warning { .. } => FindingKind::ProbeWarning,
            Self::Drain(_) | Self::ServerDrain(_) => FindingKind::Drain,
            // During an upgrade, the leader may know more kinds.
            Self::Finding { kind, .. } => {
                FindingKind::named(kind).unwrap_or(FindingKind::ProbeWarning)
            }
            Self::Planned(topic) => topic.kind(),
        }
    }

    /// Its word in configurations and messages.
    pub fn word(&self) -> &'static str {
        self.kind().topic().unwrap_or("warning")
    }

    pub(crate) fn subject(&self) -> String {
        match self.plain() {
            &Self::VERSION => String::new(),
            Self::RegionDown { region, .. }
            | Self::Degraded { region, .. }
            | Self::Drain(region) => region.to_string(),
            Self::Warning { region, kind, .. } => format!("{region}/{}", kind.word()),
            Self::Node(id) | Self::Certificate(id) => id.to_string(),
            Self::ServerDrain(address) => address.to_string(),
            Self::Channel(subject) | Self::Finding { subject, .. } => subject.clone(),
            _ => String::new(),
        }
    }

    /// That of its finding.
    pub fn key(&self) -> String {
        let kind = match self.plain() {
            Self::Finding { kind, .. } => kind,
            other => other.kind().word(),
        };
        key(kind, self.service(), &self.subject())
    }

    /// The words of all topics.
    pub const WORDS: [&str; 20] = [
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
        "high-ttl",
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

/// The key of a finding, such as `region-down/shop/eu`.
pub(crate) fn key(kind: &str, service: Option<&ServiceName>, subject: &str) -> String {
    let parts = [kind, service.map_or("", ServiceName::as_str), subject];
    join(parts.into_iter().filter(|it| !it.is_empty()), "/")
}
