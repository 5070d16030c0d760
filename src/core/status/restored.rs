//! Notices across a restore. A backup lacks what began or ended after it, but the channels have had that.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use crate::findings::kind::FindingKind;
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
        topics.sort_by_key(|it| (it.service().is_some(), it.kind()));

        let outages = regions.iter().map(|&region| GroupKind::Outage {
            incident: 0,
            region: region.clone(),
        });
        let waves = Topic::WORDS.map(|word| GroupKind::Topic(word.to_owned()));
        let alarms: Vec<_> = outages.chain([GroupKind::Alarm]).collect();
        let others: Vec<_> = waves
            .into_iter()
            .chain([GroupKind::Aftermath, GroupKind::WayBack])
            .collect();
        let keys = |kinds: &[GroupKind], numbers: Range<u32>| -> Vec<String> {
            let numbers = numbers.filter(|_| self.services.len() > 1);
            numbers
                .flat_map(|number| kinds.iter().map(move |kind| kind.key(number)))
                .collect()
        };
        Some(
            [
                keys(&alarms, 0..GROUPS_OF_A_KIND),
                keys(&others, 0..1),
                topics.iter().map(Topic::key).collect(),
                keys(&others, 1..GROUPS_OF_A_KIND),
            ]
            .concat(),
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
    if !service.config().has_records() {
        topics.extend(FindingKind::OF_WATCHED_DNS.map(|kind| Topic::Finding {
            kind: kind.word().to_owned(),
            service: Some(name()),
            subject: String::new(),
        }));
    }
    topics.push(Topic::Finding {
        kind: FindingKind::HighTtl.word().to_owned(),
        service: Some(name()),
        subject: String::new(),
    });
    // A kind that borrows the topic of another is about a region.
    let is_guest = |kind: &&FindingKind| {
        kind.topic().is_some_and(|topic| topic != kind.word())
            && !FindingKind::OF_WATCHED_DNS.contains(kind)
            && topics.iter().all(|it| it.kind() != **kind)
    };
    let guests: Vec<_> = FindingKind::ALL.iter().filter(is_guest).collect();
    for region in &service.config().regions {
        topics.extend(guests.iter().map(|kind| Topic::Finding {
            kind: kind.word().to_owned(),
            service: Some(name()),
            subject: region.name.to_string(),
        }));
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
