//! A kind of finding: how it is found, what it weighs, and how its notice begins and ends.

use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::survey::Survey;
use crate::state::ClusterState;
use std::cmp::Ordering;
use std::fmt;
use std::time::Duration;

use quorate_rules::{Region, RegionName, ServiceState, Topic};

use super::kinds;

/// Of two findings with one condition, the earlier kind in [`Self::all`] comes first.
#[derive(Clone, Copy)]
pub struct FindingKind(pub(crate) &'static Kind);

pub(crate) struct Kind {
    /// Its word in JSON, metrics and keys.
    pub word: &'static str,
    /// That gives its severity. A finding has another one if its users are better or worse off than usual.
    pub condition: Condition,
    /// For the manual.
    pub meaning: &'static str,
    /// What it means for users while they suffer no harm. Its alert begins with that.
    pub stake: Option<&'static str>,
    pub in_service: Option<fn(&Survey<'_>) -> Option<Finding>>,
    pub in_region: Option<fn(&Survey<'_>, &Region) -> Vec<Finding>>,
    pub in_cluster: Option<fn(&ClusterState) -> Vec<Finding>>,
    pub notice: Option<NoticeRules>,
}

impl Kind {
    /// One that has no notice, and that the log does not show.
    pub const fn new(word: &'static str, condition: Condition, meaning: &'static str) -> Self {
        Self {
            word,
            condition,
            meaning,
            stake: None,
            in_service: None,
            in_region: None,
            in_cluster: None,
            notice: None,
        }
    }
}

pub(crate) struct NoticeRules {
    pub topic: NoticeTopic,
    /// How long the finding must last first. Many problems end by themselves.
    pub delay: Duration,
    pub end: End,
    /// Whether it joins the other alarms in a summary, and not only its own kind.
    pub is_alarm: bool,
    /// The subjects that it can have in a service, unless those are simply the service or its regions.
    pub subjects: Option<fn(&ServiceState) -> Vec<String>>,
}

impl NoticeRules {
    pub const fn new(topic: NoticeTopic, delay_seconds: u64, end: End) -> Self {
        Self {
            topic,
            delay: Duration::from_secs(delay_seconds),
            end,
            is_alarm: false,
            subjects: None,
        }
    }

    pub const fn alarm(self) -> Self {
        Self {
            is_alarm: true,
            ..self
        }
    }
}

/// How a notice ends once its finding is gone.
///
/// An election makes verdicts and reports unknown, and that must end no notice (invariant 17). So `is_over` asks for proof.
pub(crate) enum End {
    /// The log alone shows the finding, so its absence is proof. With the message.
    AtOnce(&'static str),
    /// The same, and the message only names the finding.
    Plain,
    OfService {
        is_over: fn(&OpenNotice<'_>) -> bool,
        words: fn(&OpenNotice<'_>) -> String,
    },
    /// These are asked only while the service has the region.
    OfRegion {
        is_over: fn(&OpenNotice<'_>, &RegionName) -> bool,
        words: fn(&OpenNotice<'_>, &RegionName) -> String,
    },
    OfCluster {
        is_over: fn(&ClusterState, &Topic) -> bool,
        words: fn(&ClusterState, &Topic) -> String,
    },
}

/// A notice about a service that still exists.
#[derive(Clone, Copy)]
pub(crate) struct OpenNotice<'a> {
    pub state: &'a ClusterState,
    pub service: &'a ServiceState,
    pub topic: &'a Topic,
}

/// What a channel names in `topics`. Several kinds may share one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoticeTopic {
    pub word: &'static str,
    pub urgency: Urgency,
    /// An older topic that includes it, so that a pager which was set up for an earlier release does not miss it.
    pub implied_by: Option<&'static str>,
}

/// How loud a notice is at a pager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    Critical,
    Error,
    Warning,
}

impl NoticeTopic {
    pub(crate) const fn new(word: &'static str, urgency: Urgency) -> Self {
        Self {
            word,
            urgency,
            implied_by: None,
        }
    }

    pub(crate) const fn implied_by(self, older: Self) -> Self {
        Self {
            implied_by: Some(older.word),
            ..self
        }
    }

    pub fn named(word: &str) -> Option<Self> {
        FindingKind::all()
            .filter_map(FindingKind::topic)
            .find(|topic| topic.word == word)
    }

    /// The words of all topics. A summary takes the first that it has.
    pub fn words() -> Vec<&'static str> {
        let mut words = vec![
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
        for topic in FindingKind::all().filter_map(FindingKind::topic) {
            if !words.contains(&topic.word) {
                words.push(topic.word);
            }
        }
        words
    }
}

impl FindingKind {
    pub fn all() -> impl Iterator<Item = Self> {
        kinds::BY_SUBJECT.iter().copied().flatten().copied()
    }

    pub fn named(word: &str) -> Option<Self> {
        Self::all().find(|kind| kind.word() == word)
    }

    /// Its word in JSON, metrics and keys.
    pub fn word(self) -> &'static str {
        self.0.word
    }

    pub fn meaning(self) -> &'static str {
        self.0.meaning
    }

    pub fn condition(self) -> Condition {
        self.0.condition
    }

    pub(crate) fn notice(self) -> Option<&'static NoticeRules> {
        self.0.notice.as_ref()
    }

    pub fn topic(self) -> Option<NoticeTopic> {
        Some(self.notice()?.topic)
    }

    pub fn notice_delay(self) -> Duration {
        self.notice().map_or(Duration::ZERO, |notice| notice.delay)
    }

    /// The subjects of all notices that it can have in a service.
    pub(crate) fn possible_subjects(self, service: &ServiceState) -> Vec<String> {
        let Some(notice) = self.notice() else {
            return vec![];
        };
        if let Some(subjects) = notice.subjects {
            return subjects(service);
        }
        let of_service = self.0.in_service.map(|_| String::new());
        let regions = service
            .config()
            .regions
            .iter()
            .filter(|_| self.0.in_region.is_some());
        of_service
            .into_iter()
            .chain(regions.map(|region| region.name.to_string()))
            .collect()
    }
}

impl PartialEq for FindingKind {
    fn eq(&self, other: &Self) -> bool {
        self.word() == other.word()
    }
}

impl Eq for FindingKind {}

impl Ord for FindingKind {
    fn cmp(&self, other: &Self) -> Ordering {
        let place = |kind: &Self| Self::all().position(|known| known == *kind);
        place(self).cmp(&place(other))
    }
}

impl PartialOrd for FindingKind {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for FindingKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}
