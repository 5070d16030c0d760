//! Which notices a channel gets, and as what message.

use super::{Channel, Message, Target, is_chosen};
use quorate_rules::{ClusterId, Occasion, Priority, Topic};
use quorate_telling::{Audience, ClusterState, Notice, NoticeTopic, Summary, TopicMeaning};

impl Channel {
    /// Whether it gets the notices of each service, and no summaries.
    pub fn is_for_programs(&self) -> bool {
        matches!(self.config().target, Target::Webhook { .. })
    }

    /// Whether it keeps an alert open until it gets its end.
    pub fn is_pager(&self) -> bool {
        matches!(self.config().target, Target::PagerDuty { .. })
    }

    fn is_plain_pager(&self) -> bool {
        self.is_pager() && self.config().topics.is_none()
    }

    /// The patterns of its key `services`.
    pub fn service_patterns(&self) -> Vec<String> {
        let config = self.config();
        config.services.iter().map(ToString::to_string).collect()
    }

    /// Whether it gets summaries of its own, because the common ones name other people's services.
    pub fn has_own_summaries(&self) -> bool {
        !self.config().services.is_empty() && !self.is_for_programs() && !self.is_heartbeat()
    }

    /// Whether the topic is about one of its services. Trouble of the cluster concerns every service.
    pub fn covers(&self, topic: &Topic) -> bool {
        let service = topic.service();
        service.is_none_or(|name| is_chosen(&self.config().services, name.as_str()))
    }

    /// Whether a notice is meant for a channel like this one, whatever its topic.
    fn is_audience_of(&self, notice: &Notice) -> bool {
        match &notice.audience {
            Audience::All => true,
            Audience::People(_) if self.is_for_programs() => false,
            Audience::People(summary) => match &summary.channel {
                Some(channel) => *channel == self.name,
                None => !self.has_own_summaries(),
            },
            // A leader that lacks this channel begins no summary for it.
            Audience::Programs if self.has_own_summaries() => {
                !notice.summarised_for.contains(&self.name)
            }
            Audience::Programs => self.is_for_programs(),
        }
    }

    /// Whether it wants notices about this.
    pub fn wants(&self, topic: &Topic) -> bool {
        match topic {
            _ if self.is_heartbeat() || self.sleeps_through(topic) || !self.covers(topic) => false,
            // The channel that fails may be the only one with all topics.
            Topic::Channel(failing) => *failing != self.name,
            _ => self.lists(topic.word()),
        }
    }

    /// A pager gets what people do only if it asks for that, and never what follows from their drains.
    fn sleeps_through(&self, topic: &Topic) -> bool {
        let is_deed = matches!(topic.word(), "switch" | "frozen" | "drain" | "version");
        topic.is_planned() && (self.is_plain_pager() || self.is_pager() && !is_deed)
    }

    fn lists(&self, word: &str) -> bool {
        let older = NoticeTopic::named(word).and_then(|topic| topic.implied_by);
        let is_implied = older.is_some_and(|older| self.lists(older));
        is_implied
            || self
                .config()
                .topics
                .as_ref()
                .is_none_or(|topics| topics.contains(word))
    }

    /// As [`message`](Self::message), with keys that a restore does not change.
    pub fn message_in(
        &self,
        cluster: &ClusterId,
        state: &ClusterState,
        notice: &Notice,
    ) -> Option<Message> {
        let origin = |index| format!("{cluster}-{}", state.origin_of(index));
        let message = self.message(&origin(notice.index), notice)?;
        let subject = match &notice.key {
            Some(key) if self.is_pager() => alert(cluster, key),
            _ => format!("{}-{}", origin(notice.subject()), notice.subject()),
        };
        Some(Message { subject, ..message })
    }

    /// The message for a notice, if the channel wants one. `origin` distinguishes its keys from those of other clusters.
    pub fn message(&self, origin: &str, notice: &Notice) -> Option<Message> {
        let about = match &notice.audience {
            _ if !self.is_audience_of(notice) => return None,
            Audience::People(_) if notice.key.is_some() && self.sleeps_through(&notice.topic) => {
                return None;
            }
            _ if self.has_heard(notice) => return None,
            Audience::People(summary) => Message {
                service: notice
                    .brief
                    .as_ref()
                    .and_then(|it| Some(it.service.as_ref()?.to_string())),
                ..self.about_summary(summary)?
            },
            Audience::All | Audience::Programs => self.about_notice(notice)?,
        };
        Some(Message {
            key: format!("{origin}-{}", notice.index),
            subject: format!("{origin}-{}", notice.subject()),
            is_over: notice.ends.is_some(),
            text: notice.text.clone(),
            at_ms: notice.wall,
            is_planned: notice.topic.is_planned(),
            brief: notice.brief.as_deref().cloned(),
            ..about
        })
    }

    /// Whether the alerts of an outage say all that this channel needs. A pager rings again for an alarm, but not for good news.
    fn has_heard(&self, notice: &Notice) -> bool {
        let Some(brief) = notice.brief.as_ref().filter(|_| self.lists("region-down")) else {
            return false;
        };
        if self.is_pager() {
            // Users may be served before the pager has heard that the outage has reached their service.
            let is_news =
                matches!(&notice.audience, Audience::People(it) if it.is_news_of_outage());
            brief.priority == Priority::Good && notice.ends.is_none() && !is_news
        } else {
            brief.is_repetition && !self.is_for_programs()
        }
    }

    fn about_notice(&self, notice: &Notice) -> Option<Message> {
        let route = notice.route.as_ref();
        // Quorate 0.2.0 sends freezes and drains to every pager, and what it has begun must end.
        let is_of_v0 = notice.key.is_none()
            && self.covers(&notice.topic)
            && self.is_plain_pager()
            && matches!(notice.topic, Topic::Frozen(_) | Topic::Drain(_));
        (is_of_v0 || self.wants(&notice.topic)).then(|| Message {
            finding: Some(notice.topic.key()),
            topic: notice.topic.word(),
            service: notice.topic.service().map(ToString::to_string),
            from: route
                .and_then(|it| it.from.as_ref())
                .map(ToString::to_string),
            to: route.map(|it| it.to.primary.to_string()),
            regions: route.map(|it| it.to.regions().map(ToString::to_string).collect()),
            epoch: match notice.topic.plain() {
                Topic::Switch { epoch, .. } => Some(epoch.0),
                _ => None,
            },
            ..Message::default()
        })
    }

    /// A channel gets a summary if it wants any of the notices that this stands for.
    fn about_summary(&self, summary: &Summary) -> Option<Message> {
        let wants = |word: &str| self.lists(word);
        let knows_group = summary.earlier_topics.iter().any(|word| wants(word));

        let is_known = summary.occasion == Occasion::Consequence && wants("region-down");
        // Good news wakes nobody who has not asked for its topic.
        if is_known
            || summary.is_routine && self.is_plain_pager()
            || !summary.topics.iter().any(|word| wants(word))
        {
            return None;
        }

        // The topic decides the severity, which an update must not lower. `switch` has the lowest.
        let had =
            |word: &str| summary.topics.contains(word) || summary.earlier_topics.contains(word);
        let topics = NoticeTopic::words()
            .into_iter()
            .filter(|word| had(word) && wants(word));
        Some(Message {
            topic: topics.min_by_key(|word| *word == "switch")?,
            is_unannounced: summary.occasion == Occasion::End && !knows_group,
            ..Message::default()
        })
    }
}

impl Message {
    /// Ends the alert with this key at a pager. The pager ignores that if it has none.
    pub fn end_of_alert(cluster: &ClusterId, key: &str) -> Self {
        Self {
            key: alert(cluster, key),
            subject: alert(cluster, key),
            is_over: true,
            topic: "node",
            text: "this ends what a lost node may have left open".to_owned(),
            ..Self::default()
        }
    }
}

fn alert(cluster: &ClusterId, key: &str) -> String {
    format!("{cluster}/{key}")
}
