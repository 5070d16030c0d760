//! Invariant 17: while a nameserver answers a dead region for longer than the policy allows, an alarm is on.

use std::collections::BTreeMap;

use quorate::core::{Epoch, Record, ServiceName, ServiceState, Topic, Verdict, millis};

use super::notices::DELAY;
use super::{CheckResult, Invariant, View};
use crate::simulation::clock::TICK;
use crate::simulation::services::{MAX_PUBLICATION, RECONCILE, REGIONS, region_name};
use crate::simulation::world::Inner;

/// A time without an alarm. A new decision has the policy's time again, and a new leader the delay of a notice.
struct Silence {
    epoch: Epoch,
    term: u64,
    /// In ms.
    lasts: u64,
}

#[derive(Default)]
pub struct Alarms(BTreeMap<ServiceName, Silence>);

impl Invariant for Alarms {
    fn number(&self) -> u8 {
        17
    }

    fn on_tick(&mut self, view: &View<'_>) -> CheckResult {
        let world = view.world.lock();
        let term = view.state().position().term;
        for (name, service) in view.state().services() {
            let is_alarm = |topic: &Topic| matches!(topic, Topic::Stuck(about) | Topic::Blocked(about) | Topic::Drift(about) if about == name);
            let Some((record, dead)) = dead_answer(view, &world, service) else {
                self.0.remove(name);
                continue;
            };
            if view.state().notices().open().any(is_alarm) {
                self.0.remove(name);
                continue;
            }
            let new = || Silence {
                epoch: service.epoch(),
                term,
                lasts: 0,
            };
            let silence = self.0.entry(name.clone()).or_insert_with(new);
            if silence.epoch != service.epoch() || silence.term != term {
                *silence = new();
            }
            if view.can_log() {
                silence.lasts += TICK;
            }
            if silence.lasts > millis(MAX_PUBLICATION + RECONCILE) + DELAY {
                return Err(format!(
                    "a nameserver of {record} answers {}, which is down, and no alarm is on for {} ms",
                    REGIONS[dead], silence.lasts
                ));
            }
        }
        Ok(())
    }
}

/// A record for which some nameserver answers a region that is dead and reported down, and that region.
fn dead_answer<'a>(
    view: &View<'_>,
    world: &Inner,
    service: &'a ServiceState,
) -> Option<(&'a Record, usize)> {
    service.config().records.iter().find_map(|record| {
        let answers = world.record(record)?.publication.answers();
        let mut regions = answers.flat_map(|answer| answer.traffic.regions());
        let dead = regions.find(|region| {
            view.is_dead(service, *region)
                && service.verdict(&region_name(*region)) == Verdict::Down
        })?;
        Some((record, dead))
    })
}
