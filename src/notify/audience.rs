//! Which notices a channel gets, and as what message.

use super::{Channel, Message, Target};
use quorate_core::{Audience, Notice, Occasion, Summary, Topic};

impl Channel {
    /// Whether it gets the notices of each service, and no summaries.
    pub fn is_for_programs(&self) -> bool {
        matches!(self.config().target, Target::Webhook { .. })
    }

    /// The message for a notice, if the channel wants one. `origin` distinguishes its keys from those of other clusters.
    pub fn message(&self, origin: &str, notice: &Notice) -> Option<Message> {
        let about = match &notice.audience {
            Audience::People(_) if self.is_for_programs() => return None,
            Audience::Programs if !self.is_for_programs() => return None,
            Audience::People(summary) => self.about_summary(summary)?,
            Audience::All | Audience::Programs => self.about_notice(notice)?,
        };
        Some(Message {
            key: format!("{origin}-{}", notice.index),
            subject: format!("{origin}-{}", notice.subject()),
            is_over: notice.ends.is_some(),
            text: notice.text.clone(),
            at_ms: notice.wall,
            ..about
        })
    }

    fn about_notice(&self, notice: &Notice) -> Option<Message> {
        let route = notice.route.as_ref();
        self.wants(&notice.topic).then(|| Message {
            topic: notice.topic.word(),
            service: notice.topic.service().map(ToString::to_string),
            from: route
                .and_then(|it| it.from.as_ref())
                .map(ToString::to_string),
            to: route.map(|it| it.to.primary.to_string()),
            regions: route.map(|it| it.to.regions().map(ToString::to_string).collect()),
            epoch: match notice.topic {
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
        let topics = Topic::WORDS
            .into_iter()
            .filter(|word| had(word) && wants(word));
        Some(Message {
            topic: topics.min_by_key(|word| *word == "switch")?,
            is_unannounced: summary.occasion == Occasion::End && !knows_group,
            ..Message::default()
        })
    }
}
