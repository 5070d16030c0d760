//! Notices across a restore. A backup lacks what began or ended after it, but the channels have had that.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_rules::{AuditAction, AuditEntry, GroupKind, Incarnation, NodeId, Topic};

use crate::findings::kind::{FindingKind, NoticeTopic};
use crate::findings::topic::{TopicMeaning, key_of_finding};
use crate::notices::group::group_key;
use crate::state::ClusterState;

/// By then, a restored cluster has begun the alarms that still hold.
const SETTLED: Duration = Duration::from_secs(45);

/// A pager that is added later than this has no alert of the lost cluster.
const FORGOTTEN: Duration = Duration::from_hours(24);

/// So many groups of one kind are seldom open together.
const GROUPS_OF_A_KIND: u32 = 3;

impl ClusterState {
    /// The incarnation that logged a notice.
    pub fn origin_of(&self, notice: u64) -> Incarnation {
        // The index of a notice that directly follows another can be ahead of the log.
        let wall = self.notices.get(notice).map(|it| it.wall);
        let is_crowded = self.notices.get(notice.saturating_sub(1)).is_some();
        let is_later_restore = |entry: &AuditEntry| {
            matches!(entry.action, AuditAction::RestoreCluster { .. })
                && (notice < entry.at.index || is_crowded && wall < Some(entry.at.wall))
        };
        if self.incarnation() == Incarnation::default() {
            return self.incarnation();
        }
        let entries = &self.audit().entries;
        match entries.iter().position(is_later_restore) {
            Some(0) => Incarnation::default(),
            Some(place) => Incarnation::of_term(entries[place - 1].at.term),
            None => self.incarnation(),
        }
    }

    /// The keys of all alerts that the lost cluster may have left at a pager. `None` unless it is time to end them.
    pub fn leftover_keys(&self, channel: &str, has_own_summaries: bool) -> Option<Vec<String>> {
        let restored = self.notices.restored()?;
        if restored.swept.contains(channel)
            || !(SETTLED..FORGOTTEN).contains(&self.log_time().since(restored.at))
        {
            return None;
        }

        let mut keys = restored.lost_keys.clone();
        if !restored.has_all_keys {
            keys.extend(self.keys_of_last_release(&restored.nodes, channel, has_own_summaries));
        }
        Some(keys)
    }

    /// Cluster version 2 has a key for each finding that is possible.
    fn keys_of_last_release(
        &self,
        nodes: &[NodeId],
        channel: &str,
        has_own_summaries: bool,
    ) -> Vec<String> {
        let regions: BTreeSet<_> = self
            .services()
            .values()
            .flat_map(|it| &it.config().regions)
            .map(|it| &it.name)
            .collect();
        let of_nodes = nodes
            .iter()
            .flat_map(|id| [Topic::Node(*id), Topic::Certificate(*id)]);
        let mut topics: Vec<_> = of_nodes.collect();
        topics.extend(regions.iter().map(|it| Topic::Drain((*it).clone())));
        topics.extend(self.notices.channels().map(|it| Topic::Channel(it.clone())));
        topics.push(Topic::Frozen(None));
        topics.sort_by_key(TopicMeaning::kind);

        let outages = regions.iter().map(|&region| GroupKind::Outage {
            incident: 0,
            region: region.clone(),
        });
        let waves = NoticeTopic::words()
            .into_iter()
            .map(|word| GroupKind::Topic(word.to_owned()));
        let alarms: Vec<_> = outages.chain([GroupKind::Alarm]).collect();
        let others: Vec<_> = waves
            .chain([GroupKind::Aftermath, GroupKind::WayBack])
            .collect();
        let owner = has_own_summaries.then_some(channel);
        let keys = |kinds: &[GroupKind], numbers: Range<u32>| -> Vec<String> {
            let numbers = numbers.filter(|_| self.services().len() > 1);
            numbers
                .flat_map(|number| kinds.iter().map(move |kind| group_key(kind, owner, number)))
                .collect()
        };
        [
            keys(&alarms, 0..GROUPS_OF_A_KIND),
            keys(&others, 0..1),
            topics.iter().map(Topic::key).collect(),
            self.possible_keys_of_services(),
            keys(&others, 1..GROUPS_OF_A_KIND),
        ]
        .concat()
    }

    /// An outage is the likeliest, and then the worst.
    fn possible_keys_of_services(&self) -> Vec<String> {
        let mut kinds: Vec<_> = FindingKind::all().collect();
        kinds.sort_by_key(|kind| (*kind != FindingKind::REGION_DOWN, kind.condition()));
        let mut keys = vec![];
        for kind in kinds {
            for (name, service) in self.services() {
                let subjects = kind.possible_subjects(service).into_iter();
                keys.extend(
                    subjects.map(|subject| key_of_finding(kind.word(), Some(name), &subject)),
                );
            }
        }
        keys
    }
}
