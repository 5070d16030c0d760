//! What users get from nameservers that do not answer the decision in effect.

use std::mem::replace;

use quorate_rules::{NameserverLine, Placement, RecordDelivery, ServiceState, Switch, TargetName};

use crate::incident::caches::Caches;

/// Whether a nameserver answers the target in place of the decision. One can fall back to any earlier zone.
pub(super) fn is_contradicted_with(service: &ServiceState, target: &TargetName) -> bool {
    lines(service).any(|line| line.contradicts() && answers(service, line, target))
}

impl Caches {
    /// Whether users no longer get a target of an earlier decision, although the last one is not published.
    pub(crate) fn has_left(&self, service: &ServiceState, target: &TargetName) -> bool {
        let (delivery, region) = (service.delivery(), &target.region);
        if service.serves(target) || delivery.found_targets().any(|found| found == target) {
            return false;
        }
        // A new decision forgets what the nameservers have answered. That brings back nothing that had left.
        let may_hold = |record: &RecordDelivery| {
            record.is_set_to(region) || record.regions_at_provider().any(|held| held == region)
        };
        let had_left = !self.is_answered(target) && !delivery.records().iter().any(may_hold);
        had_left || are_all_past(service, target)
    }
}

/// Whether every nameserver answers a later decision than the last one with this target.
///
/// Traffic went from eu to us and then to ap. A nameserver that answers us is past eu. One that answers eu is not past us: it may
/// still publish that.
fn are_all_past(service: &ServiceState, target: &TargetName) -> bool {
    let records = service.delivery().records();
    if !lines(service).any(NameserverLine::contradicts)
        || records.iter().any(|record| record.answers().is_empty())
    {
        return false;
    }
    let placements: Vec<_> = switches_since_publication(service)
        .map(Switch::placement)
        .collect();
    let Some(last) = placements.iter().position(|placed| target.is_in(placed)) else {
        return false;
    };
    records.iter().all(|record| {
        let mut late = record.answers().iter().filter(|line| !line.agrees);
        late.all(|line| {
            let is_answered = |placed| has_placement(service, record, line, placed);
            let oldest = placements.iter().rposition(is_answered);
            oldest.is_some_and(|oldest| oldest < last)
        })
    })
}

/// Whether the line has all values that the placement gives this record.
fn has_placement(
    service: &ServiceState,
    record: &RecordDelivery,
    line: &NameserverLine,
    placed: &Placement,
) -> bool {
    let wanted = placed.answer(service.config(), record.record());
    wanted.is_some_and(|wanted| wanted.values.iter().all(|value| line.has(value)))
}

/// The newest first, back to the last one that all nameservers have answered.
pub(crate) fn switches_since_publication(service: &ServiceState) -> impl Iterator<Item = &Switch> {
    let mut is_published = false;
    let switches = service.switches();
    switches
        .filter(|switch| switch.took_effect().is_some())
        .take_while(move |switch| !replace(&mut is_published, switch.answered().is_some()))
}

fn lines(service: &ServiceState) -> impl Iterator<Item = &NameserverLine> {
    let records = service.delivery().records().iter();
    records.flat_map(RecordDelivery::answers)
}

/// Whether the line has a value of the target.
pub(crate) fn answers(service: &ServiceState, line: &NameserverLine, target: &TargetName) -> bool {
    let region = service.config().region(&target.region).into_iter();
    let mut values = region.flat_map(|region| region.values.values().flatten());
    values.any(|value| {
        (target.server.is_none() || value.address() == target.server) && line.has(value)
    })
}
