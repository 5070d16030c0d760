//! Turns findings and switches into the beginnings of notices.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::switch::Switch;
use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::model::names::ServiceName;
use crate::model::version::Version;
use crate::state::{ServiceState, State};
use crate::status::topic::Topic;

/// A switch that was authorised longer ago than this gets no notice.
const STALE: Duration = Duration::from_mins(10);
/// A new service has to be probed before it is protected.
const FIRST_PROTECTION: Duration = Duration::from_mins(2);
/// After a restore, the sites need this long to correct what the backup says.
const AFTER_RESTORE: Duration = Duration::from_secs(8);

impl State {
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
                add(topic, finding.is_planned, finding.sentence());
            }
        }
        for (name, service) in &self.services {
            let findings = self.findings(service);
            for finding in &findings {
                if let Some(topic) = &finding.topic {
                    let text = self
                        .word_block(finding, &findings)
                        .unwrap_or_else(|| finding.sentence());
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
        let has_new_topics = self.version.number >= Version::V1;
        let is_marked =
            is_planned && has_new_topics && !topic.is_planned() && !self.notices.is_open(topic);
        let can_be_logged = has_new_topics || !matches!(topic, Topic::Finding { .. });

        let plain = (can_be_logged && !is_marked).then(|| topic.clone());
        let marked = Some(Topic::Planned(Box::new(topic.clone())));
        plain
            .into_iter()
            .chain(marked.filter(|it| is_marked || self.notices.is_open(it)))
    }

    /// A person who is woken has no other finding at hand, so this notice says all that `explain` does.
    fn word_block(&self, finding: &Finding, all: &[Finding]) -> Option<String> {
        if finding.kind != FindingKind::Blocked || finding.cause.is_some() {
            return None;
        }
        let dead_server = all
            .iter()
            .find(|it| it.kind == FindingKind::DeadServer && it.condition == finding.condition);
        let conclusion = self.explain(finding.service.as_ref()?, None)?.conclusion;
        Some(format!("{}. {conclusion}", dead_server.unwrap_or(finding)))
    }

    fn word_switch(&self, service: &ServiceState, switch: &Switch) -> String {
        let text = switch.describe(&service.config().name);
        match self.next_move(service).filter(|_| switch.is_pending()) {
            Some(next) => format!("{text}; traffic moves after its steps: {}", next.describe()),
            None => text,
        }
    }

    /// Whether a finding has lasted long enough for a notice.
    pub fn is_notice_due(&self, topic: &Topic, lasted: Duration) -> bool {
        if lasted < topic.kind().notice_delay()
            || lasted < AFTER_RESTORE && self.notices.is_inherited(topic)
        {
            return false;
        }
        let Topic::NotProtected(name) = topic.plain() else {
            return true;
        };
        lasted >= FIRST_PROTECTION
            || self.services.get(name).is_some_and(|service| {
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

    /// The switches that move traffic and are news: recent ones without a notice, and the last announced one while it is open.
    fn switches_to_announce<'s>(
        &'s self,
        name: &ServiceName,
        service: &'s ServiceState,
    ) -> impl Iterator<Item = &'s Switch> {
        let last = self.notices.last_switch(name);
        let is_new = move |switch: &&Switch| {
            switch.epoch > last && self.log_time.since(switch.authorised.at) < STALE
                || switch.epoch == last
                    && service
                        .open()
                        .into_iter()
                        .chain(service.pending())
                        .any(|it| it.epoch == last)
        };
        service
            .switches()
            .filter(is_new)
            .filter(|switch| switch.moves_traffic())
    }
}

/// Whether a switch only brings back what has recovered.
fn is_way_back(service: &ServiceState, switch: &Switch) -> bool {
    match &switch.cause {
        Cause::Failback | Cause::Join { .. } => true,
        Cause::Addresses { region } => {
            let before = service
                .switches()
                .find(|it| it.epoch < switch.epoch && it.took_effect().is_some());
            before.is_some_and(|before| {
                switch
                    .placement()
                    .dropped_in(region)
                    .is_subset(before.placement().dropped_in(region))
            })
        }
        _ => false,
    }
}
