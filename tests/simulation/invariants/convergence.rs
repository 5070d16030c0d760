//! Invariant 16: each record converges to the last decision while its own provider works, whatever other records and providers do.

use std::collections::BTreeMap;

use quorate::core::{Epoch, Record, RrSet, ServiceName, ServiceState, Verdict};
use quorate::raft::simulated::AppliedEntry;

use super::{CheckResult, Invariant, View, decided, was_reset_again};
use crate::simulation::clock::TICK;
use crate::simulation::world::StoredRecord;

/// How long a record may differ while a leader could write it, in ms: the longest pause after errors, and one reconciliation.
const LIMIT: u64 = 15_000 + 5_000;

struct Decision {
    epoch: Epoch,
    made_at: u64,
    /// What each record must hold, and for how long it has not, in ms.
    records: Vec<(Record, RrSet, u64)>,
}

#[derive(Default)]
pub struct Convergence(BTreeMap<ServiceName, Decision>);

impl Invariant for Convergence {
    fn number(&self) -> u8 {
        16
    }

    fn on_applied(&mut self, view: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        if let Some((service, switch)) = decided(view.state(), entry) {
            let records = service
                .wanted_answers()
                .into_iter()
                .map(|(record, rrset)| (record, rrset, 0));
            let decision = Decision {
                epoch: switch.epoch,
                made_at: view.now,
                records: records.collect(),
            };
            self.0.insert(service.config().name.clone(), decision);
        }
        Ok(())
    }

    fn on_tick(&mut self, view: &View<'_>) -> CheckResult {
        let world = view.world.lock();
        for (name, decision) in &mut self.0 {
            let service = &view.state().services()[name];
            for (record, rrset, differs_for) in &mut decision.records {
                let is_exempt = |stored| may_stay(view, service, record, stored, decision.made_at);
                if world.holds(record, rrset)
                    || world.provider_fault(record).is_some()
                    || world.record(record).is_some_and(is_exempt)
                {
                    *differs_for = 0;
                } else if view.can_log() && !view.has_refused_leader() {
                    *differs_for += TICK;
                }
                if *differs_for > LIMIT {
                    let held = world
                        .record(record)
                        .and_then(|stored| stored.content.as_ref());
                    let held = held.map_or("nothing".to_owned(), |held| held.rrset.to_string());
                    return Err(format!(
                        "{record} holds {held} for {differs_for} ms while its provider works, but epoch {} asks for {rrset}",
                        decision.epoch
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Whether somebody else changed the record in a way that Quorate must leave alone.
fn may_stay(
    view: &View<'_>,
    service: &ServiceState,
    record: &Record,
    stored: &StoredRecord,
    decided_at: u64,
) -> bool {
    let (Some(changed_at), Some(held)) = (stored.changed_outside, &stored.content) else {
        return false;
    };
    // A later decision replaces the values of a region.
    if changed_at < decided_at && service.answering_region(record, &held.rrset).is_some() {
        return false;
    }
    let is_target_up = service
        .target()
        .is_some_and(|target| service.verdict(target) == Verdict::Up);
    let must_be_left =
        |region| view.is_known_dead(service, region) && !was_reset_again(service, region);
    let must_be_corrected =
        is_target_up && !view.is_frozen(service) && held.traffic.regions().any(must_be_left);
    !must_be_corrected
}
