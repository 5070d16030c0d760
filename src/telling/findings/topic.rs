//! Which finding a topic of the log stands for. Only kinds of Quorate 0.3.0 and earlier have a variant of their own.

use quorate_rules::{RegionName, ServiceName, Topic, WarningKind, join};

use crate::findings::kind::FindingKind;

/// What the telling reads in a [`Topic`].
pub trait TopicMeaning {
    /// `None` if only a later release knows it, as the leader may during an upgrade.
    fn known_kind(&self) -> Option<FindingKind>;

    /// The region, server, node or channel.
    fn subject(&self) -> String;

    /// That of its finding.
    fn key(&self) -> String;

    /// An unknown one counts as a warning.
    fn kind(&self) -> FindingKind {
        self.known_kind().unwrap_or(FindingKind::PROBE_WARNING)
    }

    /// Its word in configurations and messages.
    fn word(&self) -> &'static str {
        self.kind().topic().map_or("warning", |topic| topic.word)
    }
}

impl TopicMeaning for Topic {
    fn known_kind(&self) -> Option<FindingKind> {
        Some(match self {
            Self::RegionDown { .. } => FindingKind::REGION_DOWN,
            Self::Switch { .. } => FindingKind::SWITCH,
            Self::Stuck(_) => FindingKind::STUCK,
            Self::Blocked(_) => FindingKind::BLOCKED,
            Self::Frozen(_) => FindingKind::FROZEN,
            Self::Drift(_) => FindingKind::DRIFT,
            Self::NotProtected(_) => FindingKind::NOT_PROTECTED,
            Self::AtRisk(_) => FindingKind::AT_RISK,
            Self::Rollout(_) => FindingKind::ROLLOUT_WAITS,
            &Self::VERSION => FindingKind::VERSION,
            Self::Node(_) => FindingKind::NODE,
            Self::Certificate(_) => FindingKind::CERTIFICATE,
            Self::WatchdogCertificate(_) => FindingKind::WATCHDOG_CERTIFICATE,
            Self::Overload(_) => FindingKind::OVERLOAD,
            Self::NoWrites(_) => FindingKind::NO_WRITES,
            Self::Watchdog(_) => FindingKind::WATCHDOG,
            Self::Channel(_) => FindingKind::CHANNEL,
            Self::Degraded { .. } => FindingKind::DEGRADED,
            Self::Warning { .. } => FindingKind::PROBE_WARNING,
            Self::Drain(_) | Self::ServerDrain(_) => FindingKind::DRAIN,
            Self::Finding { kind, .. } => FindingKind::named(kind)?,
            Self::Planned(topic) => topic.known_kind()?,
        })
    }

    fn subject(&self) -> String {
        match self.plain() {
            &Self::VERSION => String::new(),
            Self::RegionDown { region, .. }
            | Self::Degraded { region, .. }
            | Self::Drain(region) => region.to_string(),
            Self::Warning { region, kind, .. } => warning_subject(region, *kind),
            Self::Node(id) | Self::Certificate(id) => id.to_string(),
            Self::ServerDrain(address) => address.to_string(),
            Self::Channel(subject) | Self::Finding { subject, .. } => subject.clone(),
            _ => String::new(),
        }
    }

    fn key(&self) -> String {
        let kind = match self.plain() {
            Self::Finding { kind, .. } => kind,
            other => other.kind().word(),
        };
        key_of_finding(kind, self.service(), &self.subject())
    }
}

pub(super) fn warning_subject(region: &RegionName, kind: WarningKind) -> String {
    format!("{region}/{}", kind.word())
}

/// Such as `region-down/shop/eu`.
pub(crate) fn key_of_finding(kind: &str, service: Option<&ServiceName>, subject: &str) -> String {
    let parts = [kind, service.map_or("", ServiceName::as_str), subject];
    join(parts.into_iter().filter(|part| !part.is_empty()), "/")
}
