//! A group: notices of several services that people get as a few summaries, and when the next summary is due.

use crate::findings::topic::TopicMeaning;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_rules::{
    Brief, GroupKind, LogTime, Occasion, Priority, ServiceName, Shared, Topic, Version, clip,
};
use serde::{Deserialize, Serialize};

/// How much of a notice a summary may quote, in characters.
const QUOTE_LIMIT: usize = 300;

/// With so many notices of one service, a group forgets those of its switches that have ended.
const MEMBERS_LIMIT: usize = 8;

/// Notices of one kind that begin less than this apart belong together.
pub(crate) const SAME_WAVE: Duration = Duration::from_secs(30);

/// A wave of notices has passed when none has come for this long.
const QUIET: Duration = Duration::from_secs(2);

/// The longest wait for a wave to pass.
const LONGEST_GATHERING: Duration = Duration::from_secs(10);

/// The pause before the first update. It triples with each one.
const FIRST_PAUSE: Duration = Duration::from_secs(10);

const LONGEST_PAUSE: Duration = Duration::from_mins(15);

/// A deploy that takes longer is announced before its end.
const SHORT_DEPLOY: Duration = Duration::from_mins(5);

/// A notice in a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    pub(crate) topic: Topic,
    pub(crate) text: String,
    pub(crate) is_over: bool,
    /// `is_over` at the last summary; `None` if none has had it.
    pub(crate) was_over: Option<bool>,
}

impl Member {
    pub(crate) fn is_news(&self) -> bool {
        self.was_over
            .is_none_or(|was_over| was_over && !self.is_over)
    }

    /// Its text. One that was cut ends after a whole word.
    pub(crate) fn quote(&self) -> String {
        let was_cut = self.text.chars().count() >= QUOTE_LIMIT;
        match self.text.rsplit_once(' ') {
            Some((whole_words, _)) if was_cut => format!("{whole_words} …"),
            _ => self.text.clone(),
        }
    }

    pub(crate) fn is_outage(&self) -> bool {
        matches!(self.topic, Topic::RegionDown { .. })
    }

    pub(crate) fn is_switch(&self) -> bool {
        matches!(self.topic.plain(), Topic::Switch { .. })
    }

    fn has_changed(&self) -> bool {
        self.was_over != Some(self.is_over)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) kind: GroupKind,
    pub(crate) services: BTreeMap<ServiceName, Shared<Vec<Member>>>,
    /// The words of the topics that its summaries have had.
    pub(crate) announced: BTreeSet<String>,
    last_joined: LogTime,
    last_changed: LogTime,
    /// The first change that no summary has had.
    waits_since: Option<LogTime>,
    last_summary: LogTime,
    summaries: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
    /// The only channel that gets its summaries. `None`: those that get all services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) channel: Option<String>,
    /// The priority and the cause of its last summary. From version 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_said: Option<(Priority, String)>,
    /// When it had its first summary. From version 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_said: Option<LogTime>,
}

/// How an outage is for the users of a group's services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// They get errors from its region.
    Harm,
    /// They get errors only for other reasons, or the region is just coming back.
    Unsettled,
    Served,
}

impl Group {
    pub(crate) fn new(
        kind: GroupKind,
        channel: Option<&str>,
        key: Option<String>,
        now: LogTime,
    ) -> Self {
        Self {
            kind,
            services: BTreeMap::new(),
            announced: BTreeSet::new(),
            last_joined: now,
            last_changed: now,
            waits_since: None,
            last_summary: now,
            summaries: 0,
            key,
            channel: channel.map(str::to_owned),
            last_said: None,
            first_said: None,
        }
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> + Clone {
        self.services.values().flat_map(|members| members.iter())
    }

    fn is_outage(&self) -> bool {
        matches!(self.kind, GroupKind::Outage { .. })
    }

    pub(crate) fn is_consequence(&self, member: &Member) -> bool {
        self.is_outage() && matches!(member.topic, Topic::NotProtected(_))
    }

    /// Whether a notice of this kind that begins now belongs here.
    pub(crate) fn takes(&self, kind: &GroupKind, channel: Option<&str>, now: LogTime) -> bool {
        let is_lasting = self.is_outage() || self.kind == GroupKind::Deploy;
        self.kind == *kind
            && self.channel.as_deref() == channel
            && (is_lasting || self.is_young(now))
    }

    pub(crate) fn join(
        &mut self,
        service: &ServiceName,
        topic: &Topic,
        text: &str,
        version: Version,
        now: LogTime,
    ) {
        let members = self.services.entry(service.clone()).or_default();
        // What ends and begins again between two summaries is no news, and must not make the group grow.
        let earlier = members.iter().find(|it| it.topic == *topic);
        let was_over = earlier.and_then(|it| it.was_over);
        // But each switch has moved traffic.
        let is_unsaid_switch = |member: &Member| member.is_switch() && member.was_over.is_none();
        let has_room = version.names_replaced_switches() && members.len() < MEMBERS_LIMIT;
        members.retain(|it| {
            !it.is_over || it.topic.word() != topic.word() || has_room && is_unsaid_switch(it)
        });
        members.reserve_exact(1);
        members.push(Member {
            topic: topic.clone(),
            text: clip(text, QUOTE_LIMIT),
            is_over: false,
            was_over,
        });
        self.last_joined = now;
        self.note_change(now);
    }

    fn open_member(&mut self, topic: &Topic) -> Option<&mut Member> {
        let members = self.services.get_mut(topic.service()?)?;
        members
            .iter_mut()
            .find(|it| it.topic == *topic && !it.is_over)
    }

    /// Its channel, if it has one and holds this open notice.
    pub(crate) fn channel_for(&self, topic: &Topic) -> Option<String> {
        let channel = self.channel.as_ref()?;
        let mut members = self.services.get(topic.service()?)?.iter();
        let is_held = members.any(|member| member.topic == *topic && !member.is_over);
        is_held.then(|| channel.clone())
    }

    /// Ends a notice, if it is one of this group.
    pub(crate) fn end(&mut self, topic: &Topic, now: LogTime) {
        if let Some(member) = self.open_member(topic) {
            member.is_over = true;
            self.note_change(now);
        }
    }

    /// Makes a notice news again, if it is one of this group. It may have a new text.
    pub(crate) fn repeat(&mut self, topic: &Topic, text: Option<&str>, now: LogTime) {
        if let Some(member) = self.open_member(topic) {
            if let Some(text) = text {
                member.text = clip(text, QUOTE_LIMIT);
            }
            member.was_over = None;
            self.summaries = 0;
            self.note_change(now);
        }
    }

    /// Whether a notice has joined it a moment ago.
    pub(crate) fn is_young(&self, now: LogTime) -> bool {
        now.since(self.last_joined) < SAME_WAVE
    }

    fn note_change(&mut self, now: LogTime) {
        // What was left over from an earlier wave must not cut the gathering of this one short.
        if now.since(self.last_changed) >= LONGEST_GATHERING {
            self.waits_since = None;
        }
        self.last_changed = now;
        self.waits_since.get_or_insert(now);
    }

    /// Notes a summary. Returns the words of the topics that it is about.
    pub(crate) fn summarise(
        &mut self,
        occasion: Occasion,
        brief: Option<&Brief>,
        now: LogTime,
    ) -> BTreeSet<String> {
        // That users are served again is news of the outage, although no notice has changed.
        let is_always_included = |member: &Member| brief.is_some() && member.is_outage();
        let is_included = |member: &&Member| match occasion {
            Occasion::News | Occasion::Progress => {
                member.has_changed() || is_always_included(member)
            }
            Occasion::Consequence => self.is_consequence(member),
            Occasion::End => true,
        };
        let included = self.members().filter(is_included);
        let words: BTreeSet<_> = included.map(|it| it.topic.word().to_owned()).collect();
        for member in self
            .services
            .values_mut()
            .flat_map(|members| members.iter_mut())
        {
            if words.contains(member.topic.word()) {
                member.was_over = Some(member.is_over);
            }
        }
        self.announced.extend(words.iter().cloned());
        self.waits_since = None;
        if occasion != Occasion::Consequence {
            self.last_said = brief.map(|brief| (brief.priority, brief.cause.clone()));
            self.first_said = self.first_said.or(brief.map(|_| now));
            self.last_summary = now;
            self.summaries = self.summaries.saturating_add(1);
        }
        words
    }

    /// The summary that is due. `expects_more`: further notices are about to begin. `may_end`: no relapse is to be feared.
    pub(crate) fn due(&self, now: LogTime, expects_more: bool, may_end: bool) -> Option<Occasion> {
        if self.kind == GroupKind::Deploy {
            return self.due_of_deploys(now);
        }
        let quiet = now.since(self.last_changed);
        let waited = now.since(self.waits_since.unwrap_or(self.last_changed));
        let is_moving = self.is_moving();

        // Services return as far apart as their probes are, and nobody waits for that message.
        let max_wait = if self.kind == GroupKind::WayBack {
            5
        } else {
            1
        };
        let has_settled = quiet >= QUIET * max_wait && !expects_more && !is_moving;
        if !has_settled && waited < LONGEST_GATHERING * max_wait {
            return None;
        }

        let mut open = self.members().filter(|it| !it.is_over);
        let goes_on = open.any(|it| !self.is_outage() || it.is_outage());
        if !goes_on && may_end {
            return Some(Occasion::End);
        }

        let mut changed = self
            .members()
            .filter(|it| it.has_changed() && !self.is_consequence(it));
        if now.since(self.last_summary) >= self.pause() {
            if changed.clone().any(Member::is_news) {
                return Some(Occasion::News);
            }
            // The others will most likely end too, and then one message says it all.
            if goes_on && changed.any(|it| quiet >= SAME_WAVE || it.is_switch() && !is_moving) {
                return Some(Occasion::Progress);
            }
        }
        self.due_consequence()
    }

    fn due_consequence(&self) -> Option<Occasion> {
        let mut members = self.members();
        let is_unsaid = members.any(|it| self.is_consequence(it) && it.is_news());
        is_unsaid.then_some(Occasion::Consequence)
    }

    /// Whether its last summary has said that users suffer, or that a person must act.
    pub(crate) fn was_urgent(&self) -> bool {
        let said = self.last_said.as_ref();
        said.is_some_and(|(priority, _)| priority.is_urgent())
    }

    /// Whether a wave of notices is still coming in.
    pub(crate) fn is_gathering(&self, now: LogTime, expects_more: bool) -> bool {
        let waited = now.since(self.waits_since.unwrap_or(self.last_changed));
        (now.since(self.last_changed) < QUIET || expects_more) && waited < LONGEST_GATHERING
    }

    /// An outage has a summary when it begins or spreads, when users are served, and when it is over.
    pub(crate) fn due_of_outage(
        &self,
        now: LogTime,
        stage: Stage,
        may_end: bool,
    ) -> Option<Occasion> {
        let mut down = self.members().filter(|it| it.is_outage() && !it.is_over);
        if down.clone().next().is_none() && stage != Stage::Harm && may_end {
            return Some(Occasion::End);
        }
        let has_spread = down.any(Member::is_news);
        if self.was_urgent() && stage == Stage::Served {
            return Some(if has_spread {
                Occasion::News
            } else {
                Occasion::Progress
            });
        }
        let is_news =
            self.summaries == 0 || has_spread || stage == Stage::Harm && !self.was_urgent();
        if is_news && now.since(self.last_summary) >= self.pause() {
            return Some(Occasion::News);
        }
        self.due_consequence()
    }

    /// Deploys are routine, so people get one message, when the last has ended.
    fn due_of_deploys(&self, now: LogTime) -> Option<Occasion> {
        if self.members().all(|member| member.is_over) {
            return (now.since(self.last_changed) >= QUIET).then_some(Occasion::End);
        }
        let is_long = now.since(self.last_summary) >= SHORT_DEPLOY;
        (is_long && self.members().any(Member::is_news)).then_some(Occasion::News)
    }

    /// Whether it is an outage whose next summary is about to come.
    pub(crate) fn is_changing_outage(&self, now: LogTime) -> bool {
        self.is_outage() && (now.since(self.last_changed) < QUIET || self.is_moving())
    }

    fn is_moving(&self) -> bool {
        self.members().any(|it| it.is_switch() && !it.is_over)
    }

    fn pause(&self) -> Duration {
        let Some(updates) = self.summaries.checked_sub(1) else {
            return Duration::ZERO;
        };
        let longest = if self.kind == GroupKind::Alarm {
            SAME_WAVE
        } else {
            LONGEST_PAUSE
        };
        FIRST_PAUSE
            .saturating_mul(3_u32.saturating_pow(updates))
            .min(longest)
    }
}

/// The key by which a pager knows a group. `number` tells apart those that are open together.
pub(crate) fn group_key(kind: &GroupKind, channel: Option<&str>, number: u32) -> String {
    let what = match kind {
        GroupKind::Outage { region, .. } => &format!("outage/{region}"),
        GroupKind::Alarm => "alarm",
        GroupKind::WayBack => "way-back",
        GroupKind::Topic(word) => word,
        GroupKind::Aftermath => "aftermath",
        GroupKind::Deploy => "deploy",
    };
    // Two channels may lead to one pager, and must not end each other's alerts.
    let owner = channel.map(|name| format!("/{name}")).unwrap_or_default();
    format!("summary/{what}/{number}{owner}")
}
