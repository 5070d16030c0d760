//! What the nameservers of a service are known to answer. A decision alone does not count: its provider may take minutes.

use std::collections::BTreeSet;

use quorate_rules::{
    Cause, NameserverLine, OutsideChange, Placement, Progress, Record, RecordDelivery, RecordValue,
    RegionName, ServiceState, TargetName,
};

use crate::incident::exposure::are_answers_known;
use crate::incident::late_nameservers::{answers, switches_since_publication};
use crate::state::ClusterState;

impl ClusterState {
    /// The regions that DNS sends users to, in the order of the file.
    pub fn answered_regions<'s>(&self, service: &'s ServiceState) -> Vec<&'s RegionName> {
        let regions = service.config().regions.iter().map(|region| &region.name);
        let is_answered = |region: &&RegionName| {
            are_answers_known(service)
                && self.is_answered(service, &TargetName::region(region))
                && !is_awaited(service, region)
                && !service.delivery().is_elsewhere()
        };
        regions.filter(is_answered).collect()
    }

    /// The values of the file that DNS answers. Somebody may have added others.
    pub fn answered_values(&self, service: &ServiceState) -> Vec<RecordValue> {
        let earlier = self.earlier_placement(service);
        let delivery = service.delivery();
        let mut values = vec![];
        for record in &service.config().records {
            let known = delivery.record(record);
            let change = known.map_or_else(|| delivery.changes().next(), RecordDelivery::change);
            if let Some(change) = change.filter(|it| it.is_foreign || it.has_all_targets()) {
                values.extend(found_values(service, record, change));
                continue;
            }
            let is_answered = known.is_none_or(|it| it.progress() == Progress::Answered);
            let earlier = earlier.as_ref().filter(|_| !is_answered);
            let present = service
                .placement()
                .filter(|_| earlier.is_none() || known.is_some_and(has_arrived));
            let answer = |placed: &Placement| placed.answer(service.config(), record);
            let answers = earlier.into_iter().chain(present).filter_map(answer);
            values.extend(answers.flat_map(|answer| answer.values));
        }
        values
    }
}

/// Whether the region is only in switches or edits that no nameserver was seen to follow. They may have been replaced since.
fn is_awaited(service: &ServiceState, region: &RegionName) -> bool {
    let delivery = service.delivery();
    if delivery
        .changes()
        .flat_map(published_targets)
        .any(|it| it.region == *region)
    {
        return false;
    }
    // The switches of a backup may never have been written. Only what the leader has read counts.
    if service.placement().is_none() {
        return true;
    }
    if service.open().is_none() {
        let is_found = delivery.found_targets().any(|it| it.region == *region);
        return is_found && !service.has_traffic(region);
    }
    let target = TargetName::region(region);
    let has_region = |line: &NameserverLine| answers(service, line, &target);
    let leads_there =
        |record: &RecordDelivery| has_arrived(record) || record.answers().iter().any(has_region);
    if service.has_traffic(region) && delivery.records().iter().any(leads_there) {
        return false;
    }
    let may_be_new = may_lack_records(service);
    !switches_since_publication(service).any(|switch| {
        let lines = &switch.evidence.get().answers;
        // A new service begins with what its records have long answered.
        let is_first =
            switch.cause == Cause::Adopt && service.switches().all(|it| it.epoch >= switch.epoch);
        // While Quorate only reads the records, it logs no answer of a nameserver.
        let was_asked = switch.written.is_some() && switch.answered().is_some();
        let is_published = was_asked || is_first && !may_be_new && lines.is_empty();
        lines.iter().any(has_region) || is_published && switch.placement().has(region)
    })
}

/// The targets of an edit also have what late nameservers answer. While those have another region, the new one may be at none.
fn published_targets(change: &OutsideChange) -> impl Iterator<Item = &TargetName> {
    let is_new = |target: &TargetName| change.region.as_ref() == Some(&target.region);
    let is_late = !change.targets.iter().all(is_new);
    change
        .targets
        .iter()
        .filter(move |target| !(is_late && is_new(target)))
        .filter(|target| !change.unpublished.contains(&target.region))
}

/// Whether a nameserver answers the decision in effect for this record.
fn has_arrived(record: &RecordDelivery) -> bool {
    record.progress() == Progress::Answered && !record.is_skipped()
        || record.answers().iter().any(|line| line.agrees)
}

/// Whether the first write, which may have to create the records, is still under way or has failed.
fn may_lack_records(service: &ServiceState) -> bool {
    // After a failed write, the leader logs the nameservers' answers only if they have values.
    let is_unseen =
        |record: &RecordDelivery| record.was_never_held() && record.answers().is_empty();
    let is_adopting = service.open().is_some_and(|it| it.cause == Cause::Adopt);
    !service.is_only_observed()
        && (is_adopting || service.delivery().records().iter().all(is_unseen))
}

fn found_values(
    service: &ServiceState,
    record: &Record,
    change: &OutsideChange,
) -> BTreeSet<RecordValue> {
    let mut found = BTreeSet::new();
    for region in &service.config().regions {
        let is_found = |value: &&RecordValue| {
            published_targets(change)
                .any(|it| it.region == region.name && it.server == value.address())
        };
        let values = region.values.get(&record.rtype).into_iter().flatten();
        found.extend(values.filter(is_found).cloned());
    }
    found
}
