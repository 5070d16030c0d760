//! Notices: the alerts that the cluster sends to people.
//!
//! A notice has a beginning and an end, for example when a region goes down and when it is up again. The leader puts both into the
//! log before it sends them, and notes there what each channel has taken. So a leader that is lost in between loses nothing, and
//! repeats at most the message that it was just sending, with the same key.
//!
//! Programs get every notice. Where several services have the same one, people get summaries of that group in its place.
//! A channel that gets only some services has groups of its own. So its summaries name no other service, and do not wait for one.

use crate::findings::topic::TopicMeaning;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quorate_rules::{
    Brief, Epoch, GroupKind, Incarnation, LogTime, NodeId, Occasion, Placement, RegionName,
    ServiceName, Shared, Stamp, State, Switch, Topic, Version,
};
use serde::{Deserialize, Serialize};

use crate::notices::group::{Group, group_key};
use crate::notices::open::OpenNotices;
use crate::notices::pager_keys::PagerKeys;

/// How many notices are kept whatever their age.
const ALWAYS_KEPT: usize = 500;

/// How many are kept at most. An outage and the way back are eight for each service.
const NOTICES_LIMIT: usize = 20_000;

/// For how long a further notice is kept, in ms: a new channel has no mark yet.
const KEPT_MS: u64 = 60_000;

/// The same while a channel has not taken it. That channel may be one of an earlier configuration.
const UNDELIVERED_KEPT_MS: u64 = 24 * 3_600_000;

/// How many channels can be remembered.
pub const CHANNELS_LIMIT: usize = 32;

/// Who gets a notice.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Audience {
    #[default]
    All,
    /// It is in a group.
    Programs,
    People(Box<Summary>),
}

impl Audience {
    fn is_all(&self) -> bool {
        *self == Self::All
    }
}

/// What a channel must know of a summary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub group: u64,
    pub occasion: Occasion,
    /// The words of the notices that it stands for.
    pub topics: BTreeSet<String>,
    /// Those of the group's earlier summaries.
    pub earlier_topics: BTreeSet<String>,
    /// It only says that things get better, and ends no alarm.
    pub is_routine: bool,
    /// The only channel that gets it. `None`: those that get all services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<String>,
}

impl Summary {
    /// Whether it is sent because an outage has begun, spread or got worse.
    pub fn is_news_of_outage(&self) -> bool {
        self.occasion == Occasion::News && self.topics.contains("region-down")
    }
}

/// The groups that a new notice joins: the common one of its kind, and that of each channel.
#[derive(Clone, Copy)]
pub(crate) struct Grouping<'g> {
    pub(crate) kind: &'g GroupKind,
    pub(crate) channels: &'g [String],
    pub(crate) version: Version,
}

/// What the leader has written for a notice.
#[derive(Clone, Copy)]
pub(crate) struct Words<'w> {
    text: &'w str,
    brief: Option<&'w Brief>,
}

impl<'w> Words<'w> {
    pub(crate) fn new(text: &'w str, brief: Option<&'w Brief>) -> Self {
        Self { text, brief }
    }
}

/// Where the switch of a notice leads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    pub from: Option<RegionName>,
    pub to: Placement,
}

impl Route {
    pub(crate) fn of(switch: &Switch) -> Self {
        Self {
            from: switch.from.clone(),
            to: switch.placement(),
        }
    }
}

/// Something that began or ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The index of its entry, or the next free number above it: an entry may have many.
    pub index: u64,
    /// A summary has that of one of its notices.
    pub topic: Topic,
    /// The index of the notice that it ends. `None`: this one is the beginning.
    pub ends: Option<u64>,
    pub text: String,
    /// Wall time in ms since 1970.
    pub wall: u64,
    #[serde(default, skip_serializing_if = "Audience::is_all")]
    pub audience: Audience,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<Box<Route>>,
    /// The key of its finding or group, by which a pager knows it. What began in version 0 has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The index of the beginning that it repeats, after a restore or with another cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeats: Option<u64>,
    /// The channels that get a summary of their own in its place.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub summarised_for: Vec<String>,
    /// What people get in place of the text. From version 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brief: Option<Box<Brief>>,
}

impl Notice {
    /// The same for the beginning and the end.
    pub fn subject(&self) -> u64 {
        match &self.audience {
            Audience::People(summary) => summary.group,
            Audience::All | Audience::Programs => self.ends.or(self.repeats).unwrap_or(self.index),
        }
    }
}

/// The notices, and how far they were delivered to each channel.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notices {
    open: OpenNotices,
    /// The last notices, the oldest first.
    recent: VecDeque<Shared<Notice>>,
    /// The last switch of each service that has a notice.
    switches: BTreeMap<ServiceName, Epoch>,
    /// The last notice that each channel has taken.
    delivered: BTreeMap<String, u64>,
    /// The groups that are not over, each by the index of the notice with which it began, or the next free number.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    groups: BTreeMap<u64, Group>,
    /// Those of `open` that began in a group.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    grouped: BTreeSet<u64>,
    /// The notices above this index have a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keyed_above: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored: Option<Restored>,
    #[serde(default, skip_serializing_if = "PagerKeys::is_unused")]
    pager_keys: PagerKeys,
    /// The cause that each open alarm has named last, by the index of its beginning.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    causes: BTreeMap<u64, String>,
}

/// What the last restore has left to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Restored {
    pub(crate) at: LogTime,
    /// The voters before it.
    pub(crate) nodes: Vec<NodeId>,
    /// Open notices whose end the lost cluster may have sent.
    inherited: BTreeSet<Topic>,
    /// The pagers that have no alert of the lost cluster any more.
    pub(crate) swept: BTreeSet<String>,
    /// The keys that the lost cluster had for its alerts in cluster version 3.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lost_keys: Vec<String>,
    /// The backup had that version, so the lost cluster had no other keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_all_keys: bool,
}

impl Notices {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// What has begun and not ended.
    pub fn open(&self) -> impl Iterator<Item = &Topic> {
        self.open.by_index().values()
    }

    pub fn is_open(&self, topic: &Topic) -> bool {
        self.open.beginning_of(topic).is_some()
    }

    /// Whether an open notice must begin once more if its condition holds.
    pub fn is_inherited(&self, topic: &Topic) -> bool {
        self.restored
            .as_ref()
            .is_some_and(|it| it.inherited.contains(topic))
    }

    /// Whether a pager may have an alert with this key that is not over.
    pub fn is_key_open(&self, key: &str) -> bool {
        if self.pager_keys.is_lost(key) {
            return false;
        }
        let mut alone = self
            .open
            .by_index()
            .iter()
            .filter(|(index, topic)| !self.grouped.contains(index) && topic.plain() == *topic);
        alone.any(|(_, topic)| topic.key() == key)
            || self
                .groups
                .values()
                .any(|it| it.key.as_deref() == Some(key))
    }

    /// Whether people get an open notice itself, and no summaries.
    pub(crate) fn is_open_alone(&self, topic: &Topic) -> bool {
        let began = self.open.beginning_of(topic);
        began.is_some_and(|began| !self.grouped.contains(&began))
    }

    /// That with which an open notice has begun.
    pub(crate) fn first_brief(&self, topic: &Topic) -> Option<&Brief> {
        self.get(self.open.beginning_of(topic)?)?.brief.as_deref()
    }

    /// The cause that an open alarm has named last.
    pub(crate) fn cause_of(&self, topic: &Topic) -> Option<&str> {
        let cause = self.causes.get(&self.open.beginning_of(topic)?);
        cause.map(String::as_str)
    }

    /// Whether a channel has taken nothing yet.
    pub fn is_new_channel(&self, channel: &str) -> bool {
        !self.delivered.contains_key(channel)
    }

    pub(crate) fn channels(&self) -> impl Iterator<Item = &String> {
        self.delivered.keys()
    }

    pub(crate) fn get(&self, index: u64) -> Option<&Notice> {
        let place = self
            .recent
            .binary_search_by_key(&index, |notice| notice.index)
            .ok()?;
        Some(&self.recent[place])
    }

    pub(crate) fn restored(&self) -> Option<&Restored> {
        self.restored.as_ref()
    }

    /// `lost` is the state of the backup.
    pub(crate) fn restore(&mut self, at: LogTime, lost: &State) {
        let version = lost.version().number;
        let lost_keys = if version.hashes_telling() {
            vec![]
        } else {
            self.pager_keys.abandon(lost.incarnation())
        };
        self.restored = Some(Restored {
            at,
            nodes: lost.voters().keys().copied().collect(),
            inherited: self.open().cloned().collect(),
            swept: BTreeSet::new(),
            lost_keys,
            has_all_keys: version.shares_pager_keys(),
        });
    }

    pub(crate) fn share_pager_keys(&mut self, incarnation: Incarnation) {
        self.pager_keys.incarnation = Some(incarnation);
    }

    /// `false`: that was known.
    pub(crate) fn note_swept(&mut self, channel: &str) -> bool {
        self.restored
            .as_mut()
            .is_some_and(|it| it.swept.insert(channel.to_owned()))
    }

    /// Gives a key to all that begins from now on.
    pub(crate) fn use_keys(&mut self) {
        self.keyed_above = self.keyed_above.or(Some(self.last_index()));
    }

    fn key_of(&self, topic: &Topic, began: u64) -> Option<String> {
        (began > self.keyed_above?).then(|| topic.key())
    }

    fn take_inherited(&mut self, topic: &Topic) -> bool {
        self.restored
            .as_mut()
            .is_some_and(|it| it.inherited.remove(topic))
    }

    /// The last switch of a service that has a notice.
    pub fn last_switch(&self, service: &ServiceName) -> Epoch {
        self.switches.get(service).copied().unwrap_or_default()
    }

    /// The index of the newest notice.
    pub fn last_index(&self) -> u64 {
        self.recent.back().map_or(0, |notice| notice.index)
    }

    /// A channel's undelivered notices, the oldest first. A new channel gets those that are still open.
    pub fn pending(&self, channel: &str) -> impl Iterator<Item = &Notice> {
        let mark = self.delivered.get(channel).copied();
        let first = self.recent.partition_point(|it| Some(it.index) <= mark);
        self.recent
            .range(first..)
            .map(|notice| &**notice)
            .filter(move |notice| match &notice.audience {
                _ if mark.is_some() => true,
                Audience::People(summary) => self.groups.contains_key(&summary.group),
                Audience::All | Audience::Programs => {
                    self.open.by_index().contains_key(&notice.index)
                }
            })
    }

    pub(crate) fn groups(&self) -> &BTreeMap<u64, Group> {
        &self.groups
    }

    /// The common group that a notice of this kind would join now.
    pub(crate) fn group(&self, kind: &GroupKind, now: LogTime) -> Option<&Group> {
        self.groups
            .values()
            .find(|group| group.takes(kind, None, now))
    }

    /// What has begun outside of any group after this wall time.
    pub(crate) fn begun_alone_since(&self, wall: u64) -> impl Iterator<Item = &Topic> {
        let recent = self
            .recent
            .iter()
            .rev()
            .take_while(move |it| it.wall > wall);
        recent
            .filter(|it| it.ends.is_none() && it.audience.is_all())
            .map(|it| &it.topic)
    }

    /// Something began. `false`: it had begun already.
    pub(crate) fn begin(
        &mut self,
        stamp: Stamp,
        topic: &Topic,
        words: Words<'_>,
        grouping: Option<Grouping<'_>>,
        route: Option<Route>,
    ) -> bool {
        let cause = words.brief.map(|brief| &brief.cause);
        let cause = cause.filter(|cause| !cause.is_empty());
        let has_new_cause = cause
            .zip(self.cause_of(topic))
            .is_some_and(|(new, old)| new != old);
        if (self.take_inherited(topic) || has_new_cause)
            && let Some(began) = self.open.beginning_of(topic)
        {
            self.causes.extend(cause.map(|it| (began, it.clone())));
            self.repeat(began, self.draft(stamp, topic, words, route), stamp.at);
            return true;
        }
        if let Topic::Switch { service, epoch } = topic.plain() {
            if self.last_switch(service) >= *epoch {
                return false;
            }
            self.switches.insert(service.clone(), *epoch);
        }
        if self.is_open(topic) {
            return false;
        }

        let mut notice = self.draft(stamp, topic, words, route);
        notice.key = self.key_of(topic, notice.index);
        self.open.insert(notice.index, topic);
        self.causes
            .extend(cause.map(|it| (notice.index, it.clone())));
        if let (
            Some(Grouping {
                kind,
                channels,
                version,
            }),
            Some(service),
        ) = (grouping, topic.service())
        {
            notice.audience = Audience::Programs;
            self.grouped.insert(notice.index);
            notice.summarised_for = channels.to_vec();
            let owners = channels.iter().map(|name| Some(name.as_str()));
            for channel in std::iter::once(None).chain(owners) {
                self.group_or_new(kind, channel, notice.index, stamp.at)
                    .join(service, topic, words.text, version, stamp.at);
            }
        } else if let Some(key) = self.pager_keys.assign(notice.index) {
            notice.key = Some(key);
        }
        self.push(notice);
        true
    }

    fn repeat(&mut self, began: u64, mut notice: Notice, now: LogTime) {
        notice.repeats = Some(began);
        let shared = self.pager_keys.renew(began);
        notice.key = shared.or_else(|| self.key_of(&notice.topic, began));
        if self.grouped.contains(&began) {
            notice.audience = Audience::Programs;
            for group in self.groups.values_mut() {
                notice
                    .summarised_for
                    .extend(group.channel_for(&notice.topic));
                group.repeat(
                    &notice.topic,
                    notice.brief.is_some().then_some(&notice.text),
                    now,
                );
            }
        }
        self.push(notice);
    }

    fn group_or_new(
        &mut self,
        kind: &GroupKind,
        channel: Option<&str>,
        notice: u64,
        now: LogTime,
    ) -> &mut Group {
        let known = self
            .groups
            .iter()
            .find(|(_, group)| group.takes(kind, channel, now));
        let mut id = known.map_or(notice, |(id, _)| *id);
        // One notice can begin several groups.
        while known.is_none() && self.groups.contains_key(&id) {
            id = id.wrapping_add(1);
        }
        let is_free = |key: &String| self.groups.values().all(|it| it.key.as_ref() != Some(key));
        let mut own_keys = (0..u32::MAX).map(|number| group_key(kind, channel, number));
        let key = self.keyed_above.filter(|_| known.is_none()).and_then(|_| {
            let shared = self.pager_keys.take();
            shared.or_else(|| own_keys.find(is_free))
        });
        self.groups
            .entry(id)
            .or_insert_with(|| Group::new(kind.clone(), channel, key, now))
    }

    /// Something ended. `false`: it had not begun. An empty text ends it without a notice.
    pub(crate) fn end(
        &mut self,
        stamp: Stamp,
        topic: &Topic,
        words: Words<'_>,
        route: Option<Route>,
    ) -> bool {
        let Some(began) = self.open.remove(topic) else {
            return false;
        };
        self.take_inherited(topic);
        self.causes.remove(&began);

        let mut notice = self.draft(stamp, topic, words, route);
        notice.ends = Some(began);
        let shared = self.pager_keys.release(began);
        notice.key = shared.or_else(|| self.key_of(topic, began));
        if self.grouped.remove(&began) {
            notice.audience = Audience::Programs;
            for group in self.groups.values_mut() {
                notice.summarised_for.extend(group.channel_for(topic));
                group.end(topic, stamp.at);
            }
        }
        if !words.text.is_empty() {
            self.push(notice);
        }
        true
    }

    /// Adds a summary. `false`: the group is over.
    pub(crate) fn summarise(
        &mut self,
        stamp: Stamp,
        id: u64,
        occasion: Occasion,
        words: Words<'_>,
        version: Version,
    ) -> bool {
        let Some(group) = self.groups.get_mut(&id) else {
            return false;
        };
        let Some(topic) = group.members().next().map(|it| it.topic.clone()) else {
            return false;
        };
        let is_lost = |key: &str| self.pager_keys.is_lost(key);
        if occasion == Occasion::News && group.key.as_deref().is_some_and(is_lost) {
            group.key = self.pager_keys.take();
        }
        let key = group.key.clone();
        let earlier_topics = group.announced.clone();
        let summary = Summary {
            group: id,
            occasion,
            topics: group.summarise(occasion, words.brief, stamp.at),
            earlier_topics,
            is_routine: occasion == Occasion::Progress || group.kind == GroupKind::WayBack,
            channel: group.channel.clone(),
        };
        let mut notice = self.draft(stamp, &topic, words, None);
        notice.audience = Audience::People(Box::new(summary));
        notice.key = key;

        if occasion == Occasion::End
            && let Some(group) = self.groups.remove(&id)
        {
            notice.ends = Some(id);
            self.pager_keys
                .free(group.key.as_deref().unwrap_or_default());
            // A service that stays unprotected after the outage may have another defect, of which people know nothing.
            for member in group
                .members()
                .filter(|it| !it.is_over && group.is_consequence(it))
            {
                if let Some(service) = member.topic.service() {
                    self.group_or_new(
                        &GroupKind::Aftermath,
                        group.channel.as_deref(),
                        notice.index,
                        stamp.at,
                    )
                    .join(service, &member.topic, "", version, stamp.at);
                }
            }
        }
        if !words.text.is_empty() {
            self.push(notice);
        }
        true
    }

    fn draft(&self, stamp: Stamp, topic: &Topic, words: Words<'_>, route: Option<Route>) -> Notice {
        Notice {
            index: stamp.index.max(self.last_index().saturating_add(1)),
            topic: topic.clone(),
            ends: None,
            text: words.text.to_owned(),
            wall: stamp.wall,
            audience: Audience::All,
            route: route.map(Box::new),
            key: None,
            repeats: None,
            summarised_for: vec![],
            brief: words.brief.cloned().map(Box::new),
        }
    }

    fn push(&mut self, mut notice: Notice) {
        notice
            .brief
            .take_if(|_| notice.audience == Audience::Programs);
        let slowest = self.delivered.values().min().copied().unwrap_or(u64::MAX);
        let has_expired = |old: &Shared<Notice>| {
            let kept = if old.index > slowest {
                UNDELIVERED_KEPT_MS
            } else {
                KEPT_MS
            };
            notice.wall.saturating_sub(old.wall) > kept
        };
        while self.recent.len() >= ALWAYS_KEPT && self.recent.front().is_some_and(has_expired) {
            self.recent.pop_front();
        }
        // The many notices for programs must not push out the few for people.
        if self.recent.len() >= NOTICES_LIMIT {
            let mut oldest = self.recent.iter().take(ALWAYS_KEPT);
            let place = oldest.position(|it| it.audience == Audience::Programs);
            self.recent.remove(place.unwrap_or_default());
        }
        self.recent.push_back(notice.into());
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
