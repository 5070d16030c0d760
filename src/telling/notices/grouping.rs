//! Which notices people get together. What concerns one service alone joins no group, unless it is an outage.

use crate::findings::topic::TopicMeaning;
use std::collections::{BTreeMap, BTreeSet};

use quorate_rules::{
    Cause, Departure, GroupKind, NoticeChange, RegionName, ServiceName, ServiceState, Topic,
};

use crate::findings::kind::FindingKind;
use crate::notices::apply::switch_of;
use crate::notices::group::SAME_WAVE;
use crate::state::ClusterState;
use crate::status::readiness::{Defect, Hindrance};

/// Of services that come one after the other, as in a shell loop, so many are reported alone.
const REPORTED_ALONE: usize = 2;

impl ClusterState {
    /// The beginnings of the notices that are `due`, each with its group. `waiting` are those whose delay has not passed yet.
    pub fn begin_notices(
        &self,
        due: BTreeMap<Topic, String>,
        waiting: &[Topic],
    ) -> Vec<NoticeChange> {
        if due.is_empty() {
            return vec![];
        }
        let mut kinds = BTreeMap::new();
        let mut waves: BTreeMap<GroupKind, BTreeSet<&ServiceName>> = BTreeMap::new();
        for topic in due.keys().chain(waiting) {
            if let Some(kind) = self.kind_of(topic, &due) {
                waves
                    .entry(kind.clone())
                    .or_default()
                    .extend(topic.service());
                kinds.insert(topic.clone(), kind);
            }
        }
        waves.retain(|kind, services| services.len() > 1 || self.has_company(kind, services));
        kinds.retain(|_, kind| waves.contains_key(kind));

        let begin = |(topic, text)| NoticeChange::Begins {
            group: kinds.remove(&topic),
            channels: vec![],
            brief: None,
            topic,
            text,
        };
        let mut due = Vec::from_iter(due);
        due.sort_by(|(one, _), (other, _)| place_of(one).cmp(place_of(other)));
        due.into_iter().map(begin).collect()
    }

    fn kind_of(&self, topic: &Topic, due: &BTreeMap<Topic, String>) -> Option<GroupKind> {
        let name = topic.service()?;
        for region in self.regions_behind(self.services().get(name)?, topic) {
            let Some((incident, _)) = self.incidents.current(name, &region) else {
                continue;
            };
            let down = Topic::RegionDown {
                service: name.clone(),
                region: region.clone(),
            };
            let kind = GroupKind::Outage { incident, region };
            // A service whose outage was reported alone stays alone.
            let group = self.notices.group(&kind, self.log_time());
            if due.contains_key(&down) || group.is_some_and(|it| it.services.contains_key(name)) {
                return Some(kind);
            }
        }
        Some(self.plain_kind_of(topic))
    }

    /// The kind of a notice that is no part of an outage.
    fn plain_kind_of(&self, topic: &Topic) -> GroupKind {
        let cause = switch_of(self, topic).map(|switch| &switch.cause);
        if matches!(cause, Some(Cause::Failback | Cause::Join { .. })) {
            GroupKind::WayBack
        } else if topic.kind() == FindingKind::DEPLOY {
            GroupKind::Deploy
        } else if let Topic::Planned(_) = topic {
            GroupKind::Topic(format!("planned/{}", topic.word()))
        } else if topic.kind().notice().is_some_and(|notice| notice.is_alarm) {
            GroupKind::Alarm
        } else {
            GroupKind::Topic(topic.word().to_owned())
        }
    }

    /// The regions whose outage explains all of a notice.
    fn regions_behind(&self, service: &ServiceState, topic: &Topic) -> Vec<RegionName> {
        match topic {
            Topic::RegionDown { region, .. } => vec![region.clone()],
            Topic::Switch { .. } => {
                let failover = switch_of(self, topic)
                    .filter(|it| it.cause.departure() == Some(Departure::Down));
                failover
                    .and_then(|it| it.left_region().cloned())
                    .into_iter()
                    .collect()
            }
            Topic::NotProtected(_) => {
                let is_explained = |defect: &Defect| {
                    !defect.is_hidden()
                        || matches!(
                            defect,
                            Defect::MinActive(_)
                                | Defect::Standby {
                                    why: Hindrance::Down | Hindrance::PartlyUp,
                                    ..
                                }
                        )
                };
                if !self.readiness(service).defects.iter().all(is_explained) {
                    return vec![];
                }
                service
                    .others()
                    .filter(|it| !service.is_live(it))
                    .cloned()
                    .collect()
            }
            _ => vec![],
        }
    }

    /// Whether other services than these have had a notice of this kind just now, or will have one soon.
    fn has_company(&self, kind: &GroupKind, services: &BTreeSet<&ServiceName>) -> bool {
        let is_expected = match kind {
            GroupKind::Outage { incident, region } => {
                let incident = self.incidents().get(incident);
                self.version().number.has_briefs()
                    || incident.is_some_and(|it| it.services.len() > REPORTED_ALONE)
                    || self.begins_to_fail(region)
            }
            GroupKind::WayBack => services.iter().any(|name| self.returns_with_others(name)),
            // A pipeline may deploy its services in commands of their own.
            GroupKind::Deploy => true,
            GroupKind::Alarm | GroupKind::Topic(_) | GroupKind::Aftermath => false,
        };
        if is_expected || self.notices.group(kind, self.log_time()).is_some() {
            return true;
        }

        let recent = self
            .notices
            .begun_alone_since(self.moment().before(SAME_WAVE).wall);
        let same = recent.filter(|topic| self.plain_kind_of(topic) == *kind);
        let earlier: BTreeSet<_> = same.filter_map(Topic::service).collect();
        earlier.difference(services).count() >= REPORTED_ALONE
    }

    /// Whether a region has just begun to fail at most nodes, for a service that has no verdict "down" yet.
    pub(super) fn begins_to_fail(&self, region: &RegionName) -> bool {
        let now = self.moment();
        self.incidents.failing.iter().any(|(id, runs)| {
            let endpoint = self.endpoints().get(id).filter(|it| it.region == *region);
            let service = endpoint.and_then(|it| self.services().get(&it.service));
            service.is_some_and(|service| {
                let detection = service.detection_time(region);
                let young = runs.iter().filter(|run| now.since(run.began) < detection);
                service.is_live(region) && young.count() * 2 > self.voters().len()
            })
        })
    }

    /// Whether the service was in an incident whose other services still have their way back before them.
    fn returns_with_others(&self, name: &ServiceName) -> bool {
        let mut incidents = self.incidents().values();
        let last = incidents.rfind(|it| it.services.contains_key(name));
        last.is_some_and(|incident| {
            let mut others = incident.services.iter().filter(|(other, _)| *other != name);
            others.any(|(_, it)| it.ended.is_some() && it.awaits_way_back(&incident.region))
        })
    }
}

/// A switch gets no notice after a later one. So it keeps its place among the switches, also if it is planned.
fn place_of(topic: &Topic) -> &Topic {
    match topic.plain() {
        switch @ Topic::Switch { .. } => switch,
        _ => topic,
    }
}
