//! Turns findings and switches into the beginnings of notices.

use crate::findings::topic::TopicMeaning;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_rules::Topic;

use crate::findings::finding::Finding;
use crate::findings::kinds::records::word_failed_call;
use crate::findings::kinds::switches::is_way_back;
use crate::state::ClusterState;

/// A new service has to be probed before it is protected.
const FIRST_PROTECTION: Duration = Duration::from_mins(2);

/// After a restore, the sites need this long to correct what the backup says.
const AFTER_RESTORE: Duration = Duration::from_secs(8);

/// An open alarm is sent again once another cause has lasted so long.
const NEW_CAUSE: Duration = Duration::from_secs(10);

impl ClusterState {
    /// Everything that people should know and that the log shows, each with its text.
    pub fn news(&self) -> BTreeMap<Topic, String> {
        self.news_with(vec![])
    }

    /// The same, with what the leader has found itself.
    pub fn news_with(&self, own: Vec<Finding>) -> BTreeMap<Topic, String> {
        let mut news = BTreeMap::new();
        let mut add = |topic: &Topic, is_planned, text: String| {
            let topics = self.topics_for(topic, is_planned);
            news.extend(topics.map(|topic| (topic, text.clone())));
        };

        for finding in self.cluster_findings().into_iter().chain(own) {
            if let Some(topic) = &finding.topic {
                add(
                    topic,
                    finding.is_planned,
                    finding.alert(finding.sentence(), &[]),
                );
            }
        }
        for (name, service) in self.services() {
            let findings = self.findings(service);
            for finding in &findings {
                if let Some(topic) = &finding.topic {
                    let text = self
                        .word_block(finding, &findings)
                        .or_else(|| word_failed_call(finding, service))
                        .unwrap_or_else(|| finding.sentence());
                    let text = finding.alert(text, &findings);
                    add(topic, finding.is_planned, format!("{name}: {text}"));
                }
            }
            for switch in self.switches_to_announce(name, service) {
                let topic = Topic::Switch {
                    service: name.clone(),
                    epoch: switch.epoch,
                };
                add(
                    &topic,
                    switch.cause.is_planned() || is_way_back(service, switch),
                    self.word_switch(service, switch),
                );
            }
        }
        news
    }

    /// An open notice keeps its topic. What was planned and is not any more needs a second one, which wakes people.
    fn topics_for(&self, topic: &Topic, is_planned: bool) -> impl Iterator<Item = Topic> + use<> {
        let has_new_topics = self.version().number.has_keyed_notices();
        let is_marked =
            is_planned && has_new_topics && !topic.is_planned() && !self.notices.is_open(topic);
        let can_be_logged = has_new_topics || !matches!(topic, Topic::Finding { .. });

        let plain = (can_be_logged && !is_marked).then(|| topic.clone());
        let marked = Some(Topic::Planned(Box::new(topic.clone())));
        plain
            .into_iter()
            .chain(marked.filter(|it| is_marked || self.notices.is_open(it)))
    }

    /// Whether people know all of a topic that is in the news.
    pub fn is_announced(&self, topic: &Topic) -> bool {
        let has_new_cause = |named: &str| {
            let prospect = topic.service().and_then(|name| self.prospect_of(name));
            prospect.is_some_and(|it| it.needs_person() && it.course.word() != named)
        };
        self.notices.is_open(topic)
            && !self.notices.is_inherited(topic)
            && !self.notices.cause_of(topic).is_some_and(has_new_cause)
    }

    /// Whether a finding has lasted long enough for a notice.
    pub fn is_notice_due(&self, topic: &Topic, lasted: Duration) -> bool {
        let is_update = self.notices.is_open(topic) && !self.notices.is_inherited(topic);
        if lasted < topic.kind().notice_delay()
            || lasted < NEW_CAUSE && is_update
            || lasted < AFTER_RESTORE && self.notices.is_inherited(topic)
        {
            return false;
        }
        let Topic::NotProtected(name) = topic.plain() else {
            return true;
        };
        lasted >= FIRST_PROTECTION
            || self.services().get(name).is_some_and(|service| {
                let defects = self.readiness(service).defects;
                defects
                    .iter()
                    .any(|defect| defect.is_hidden() && !defect.is_usual_at_first())
            })
    }

    /// Whether the delay of a topic goes on although it has left the news. A single probe can hide a block, while users still get
    /// something dead.
    pub fn keeps_notice_delay(&self, topic: &Topic) -> bool {
        matches!(topic, Topic::Blocked(_)) && !self.is_over(topic)
    }
}
