//! Notices: the alerts that the cluster sends to people.
//!
//! A notice has a beginning and an end, for example when a region goes down and when it is up again. The leader puts both into the
//! log before it sends them, and notes there what each channel has taken. So a leader that is lost in between loses nothing, and
//! repeats at most the message that it was just sending, with the same key.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::decision::switch::Stamp;
use crate::health::warning::WarningKind;
use crate::model::names::{Epoch, NodeId, RegionName, ServiceName};

/// How many notices are kept. A channel that fails for long misses the oldest.
const NOTICES_LIMIT: usize = 500;
/// How many channels can be remembered.
pub const CHANNELS_LIMIT: usize = 32;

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
}

impl Topic {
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
            Self::Node(_) => "node",
            Self::Certificate(_) => "certificate",
            Self::Channel(_) => "channel",
            Self::Degraded { .. } => "degraded",
            Self::Warning { .. } => "warning",
        }
    }

    /// The words of all topics.
    pub const WORDS: [&str; 14] = [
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
            | Self::Rollout(service) => Some(service),
            Self::Frozen(service) => service.as_ref(),
            Self::Node(_) | Self::Certificate(_) | Self::Channel(_) => None,
        }
    }
}

/// Something that began or ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The index of its entry.
    pub index: u64,
    pub topic: Topic,
    /// The index of the notice that it ends. `None`: this one is the beginning.
    pub ends: Option<u64>,
    pub text: String,
    /// Wall time in ms since 1970.
    pub wall: u64,
}

impl Notice {
    /// The same for the beginning and the end.
    pub fn subject(&self) -> u64 {
        self.ends.unwrap_or(self.index)
    }
}

/// The notices, and how far they were delivered to each channel.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notices {
    /// What has begun and not ended, by the index of its notice.
    open: BTreeMap<u64, Topic>,
    /// The last notices, the oldest first.
    recent: VecDeque<Notice>,
    /// The last switch of each service that has a notice.
    switches: BTreeMap<ServiceName, Epoch>,
    /// The last notice that each channel has taken.
    delivered: BTreeMap<String, u64>,
}

impl Notices {
    /// Whether there were none yet.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// What has begun and not ended.
    pub fn open(&self) -> impl Iterator<Item = &Topic> {
        self.open.values()
    }

    /// The last switch of a service that has a notice.
    pub fn last_switch(&self, service: &ServiceName) -> Epoch {
        self.switches.get(service).copied().unwrap_or_default()
    }

    /// A channel's undelivered notices, the oldest first. A new channel gets those that are still open.
    pub fn pending(&self, channel: &str) -> Vec<Notice> {
        let is_pending = |notice: &&Notice| match self.delivered.get(channel) {
            Some(last) => notice.index > *last,
            None => self.open.contains_key(&notice.index),
        };
        self.recent.iter().filter(is_pending).cloned().collect()
    }

    /// Something began. `false`: it had begun already.
    pub(crate) fn begin(&mut self, stamp: Stamp, topic: &Topic, text: &str) -> bool {
        if let Topic::Switch { service, epoch } = topic {
            if self.last_switch(service) >= *epoch {
                return false;
            }
            self.switches.insert(service.clone(), *epoch);
        }
        if self.open.values().any(|open| open == topic) {
            return false;
        }
        self.open.insert(stamp.index, topic.clone());
        self.push(stamp, topic, None, text);
        true
    }

    /// Something ended. `false`: it had not begun. An empty text ends it without a notice.
    pub(crate) fn end(&mut self, stamp: Stamp, topic: &Topic, text: &str) -> bool {
        let Some(began) = self
            .open
            .iter()
            .find(|(_, open)| *open == topic)
            .map(|(index, _)| *index)
        else {
            return false;
        };
        self.open.remove(&began);
        if !text.is_empty() {
            self.push(stamp, topic, Some(began), text);
        }
        true
    }

    fn push(&mut self, stamp: Stamp, topic: &Topic, ends: Option<u64>, text: &str) {
        if self.recent.len() == NOTICES_LIMIT {
            self.recent.pop_front();
        }
        let (index, topic, text) = (stamp.index, topic.clone(), text.to_owned());
        self.recent.push_back(Notice {
            index,
            topic,
            ends,
            text,
            wall: stamp.wall,
        });
    }

    /// Records that all notices up to this one were delivered to a channel.
    pub(crate) fn deliver(&mut self, channel: &str, up_to: u64) {
        let last = self.delivered.entry(channel.to_owned()).or_default();
        *last = up_to.max(*last);
        // Channels of an earlier configuration make room.
        while self.delivered.len() > CHANNELS_LIMIT {
            let oldest = self
                .delivered
                .iter()
                .min_by_key(|(_, last)| **last)
                .map(|(name, _)| name.clone());
            oldest.and_then(|name| self.delivered.remove(&name));
        }
    }
}
