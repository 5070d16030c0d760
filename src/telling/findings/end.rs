//! Ends a notice by the rules of its kind.

use quorate_rules::{RegionName, Sabotage, Topic};

use crate::findings::finding::Finding;
use crate::findings::kind::{End, FindingKind, OpenNotice};
use crate::findings::topic::TopicMeaning;
use crate::state::ClusterState;
/// The end of a notice that observe mode has made pointless.
pub(super) const ONLY_OBSERVED: &str = "Quorate only observes the service now";

impl ClusterState {
    /// Whether the condition of a topic that is not in the [news](Self::news) is known to be over.
    pub fn is_over(&self, topic: &Topic) -> bool {
        if Sabotage::EndlessNotices.active() {
            return false;
        }
        if Sabotage::ElectionsResolve.active() {
            return true;
        }
        let topic = topic.plain();
        match (end_of(topic), self.open_notice(topic)) {
            (End::OfCluster { is_over, .. }, _) => is_over(self, topic),
            (End::OfService { is_over, .. }, Some(notice)) => is_over(&notice),
            (End::OfRegion { is_over, .. }, Some(notice)) => notice
                .region()
                .is_none_or(|region| is_over(&notice, region)),
            // The log has shown its end, or its service was removed.
            _ => true,
        }
    }

    /// The message for the end of a topic.
    pub fn resolved_text(&self, topic: &Topic) -> String {
        let topic = topic.plain();
        let notice = self.open_notice(topic);
        let text = match (end_of(topic), notice) {
            (_, None) if topic.service().is_some() => "the service was removed".to_owned(),
            (End::AtOnce(text), _) => (*text).to_owned(),
            (End::OfCluster { words, .. }, _) => words(self, topic),
            (End::OfService { words, .. }, Some(notice)) => words(&notice),
            (End::OfRegion { words, .. }, Some(notice)) => match notice.region() {
                Some(region) => words(&notice, region),
                None => format!("region {} was removed from the service", region_of(topic)),
            },
            _ => has_ended(topic),
        };
        // The end of one problem is no all-clear.
        let findings = notice.map(|it| self.findings(it.service));
        match (
            topic.service(),
            findings.iter().flatten().find_map(Finding::harm),
        ) {
            (Some(name), Some(harm)) => format!("{name}: {text}; but {harm}"),
            (Some(name), None) => format!("{name}: {text}"),
            (None, _) => text,
        }
    }

    fn open_notice<'a>(&'a self, topic: &'a Topic) -> Option<OpenNotice<'a>> {
        let service = self.services().get(topic.service()?)?;
        Some(OpenNotice {
            state: self,
            service,
            topic,
        })
    }
}

impl OpenNotice<'_> {
    /// `None` if the service no longer has it.
    fn region(&self) -> Option<&RegionName> {
        let mut names = self
            .service
            .config()
            .regions
            .iter()
            .map(|region| &region.name);
        names.find(|name| name.as_str() == region_of(self.topic))
    }

    pub(super) fn awaits_confirmation(&self) -> String {
        format!(
            "the cluster was restored, so `{}` is judged again once a person confirms that",
            self.topic.word()
        )
    }
}

/// A later release may have begun a notice of a kind that this one does not know.
fn end_of(topic: &Topic) -> &'static End {
    let notice = topic.known_kind().and_then(FindingKind::notice);
    notice.map_or(&End::Plain, |notice| &notice.end)
}

fn region_of(topic: &Topic) -> &str {
    match topic {
        Topic::RegionDown { region, .. }
        | Topic::Degraded { region, .. }
        | Topic::Warning { region, .. } => region.as_str(),
        Topic::Finding { subject, .. } => subject,
        _ => "",
    }
}

pub(super) fn has_ended(topic: &Topic) -> String {
    format!("`{}` has ended", topic.key())
}
