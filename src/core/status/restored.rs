//! Notices across a restore. A backup lacks what began or ended after it, but the channels have had that.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::health::warning::WarningKind;
use crate::model::names::{Epoch, Incarnation};
use crate::state::audit::{AuditAction, AuditEntry};
use crate::state::{ServiceState, State};
use crate::status::group::GroupKind;
use crate::status::topic::Topic;

/// By then, a restored cluster has begun the alarms that still hold.
const SETTLED: Duration = Duration::from_secs(45);
/// A pager that is added later than this has no alert of the lost cluster.
const FORGOTTEN: Duration = Duration::from_hours(24);
/// So many groups of one kind are seldom open together.
const GROUPS_OF_A_KIND: u32 = 3;

impl State {
    /// The incarnation that logged a notice.
    pub fn origin_of(&self, notice: u64) -> Incarnation {
        // The index of a notice that directly follows another can be ahead of the log.
        let wall = self.notices.get(notice).map(|it| it.wall);
        let is_crowded = self.notices.get(notice.saturating_sub(1)).is_some();
        let is_later_restore = |entry: &AuditEntry| {
            matches!(entry.action, AuditAction::RestoreCluster { .. })
                && (notice < entry.at.index || is_crowded && wall < Some(entry.at.wall))
        };
        if self.incarnation == Incarnation::default() {
            return self.incarnation;
        }
        let entries = &self.audit.entries;
        match entries.iter().position(is_later_restore) {
            Some(0) => Incarnation::default(),
            Some(place) => Incarnation::of_term(entries[place - 1].at.term),
            None => self.incarnation,
        }
    }

    /// The keys of all alerts that the lost cluster may have left at a pager, the likeliest first. `None` unless it is time to end them.
    pub fn leftover_keys(&self, channel: &str) -> Option<Vec<String>> {
        let restored = self.notices.restored()?;
        if restored.swept.contains(channel)
            || !(SETTLED..FORGOTTEN).contains(&self.log_time.since(restored.at))
        {
            return None;
        }

        let regions: BTreeSet<_> = self
            .services
            .values()
            .flat_map(|it| &it.config().regions)
            .map(|it| &it.name)
            .collect();
        let of_nodes = restored
            .nodes
            .iter()
            .flat_map(|id| [Topic::Node(*id), Topic::Certificate(*id)]);
        let mut topics: Vec<_> = self
            .services
            .values()
            .flat_map(possible_topics)
            .chain(of_nodes)
            .collect();
        topics.extend(regions.iter().map(|it| Topic::Drain((*it).clone())));
        topics.extend(self.notices.channels().map(|it| Topic::Channel(it.clone())));
        topics.push(Topic::Frozen(None));
        topics.sort_by_key(Topic::kind);

        let outages = regions.iter().map(|&region| GroupKind::Outage {
            incident: 0,
            region: region.clone(),
        });
        let waves = Topic::WORDS.map(|word| GroupKind::Topic(word.to_owned()));
        let groups = outages
            .chain([GroupKind::Alarm, GroupKind::Aftermath, GroupKind::WayBack])
            .chain(waves);
        let groups = groups.filter(|_| self.services.len() > 1);
        let of_groups = |number| groups.clone().map(move |kind| kind.key(number));
        let likely = of_groups(0).chain(topics.iter().map(Topic::key));
        Some(
            likely
                .chain((1..GROUPS_OF_A_KIND).flat_map(of_groups))
                .collect(),
        )
    }
}

fn possible_topics(service: &ServiceState) -> Vec<Topic> {
    let name = || service.config().name.clone();
    let of_service = [
        Topic::Blocked,
        Topic::Stuck,
        Topic::Drift,
        Topic::Overload,
        Topic::NoWrites,
        Topic::NotProtected,
        Topic::AtRisk,
        Topic::Rollout,
        Topic::Watchdog,
        Topic::WatchdogCertificate,
    ];
    let mut topics = Vec::from(of_service.map(|topic| topic(name())));
    topics.push(Topic::Frozen(Some(name())));
    topics.push(Topic::Switch {
        service: name(),
        epoch: Epoch::default(),
    });
    for region in &service.config().regions {
        let region = || region.name.clone();
        topics.push(Topic::RegionDown {
            service: name(),
            region: region(),
        });
        topics.push(Topic::Degraded {
            service: name(),
            region: region(),
        });
        topics.extend(WarningKind::ALL.map(|kind| Topic::Warning {
            service: name(),
            region: region(),
            kind,
        }));
    }
    topics
}
