//! Invariant 15: no decision moves traffic from a live region to one that is down or absent from the file, unless a person named
//! that region and overrode the rule.
//!
//! Where traffic is, is what the providers really hold. The decision before says nothing about that.

use quorate::core::{Cause, Rule};
use quorate::raft::simulated::AppliedEntry;

use super::{CheckResult, Invariant, View, decided};
use crate::simulation::services::{REGIONS, region_name};
use crate::simulation::traffic::Traffic;

pub struct LiveDestination;

impl Invariant for LiveDestination {
    fn number(&self) -> u8 {
        15
    }

    fn on_applied(&mut self, view: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        let Some((service, switch)) = decided(view.state(), entry) else {
            return Ok(());
        };
        let name = &service.config().name;
        let decision = format!("{name}: epoch {} ({})", switch.epoch, switch.cause.word());
        let traffic = Traffic::decided(switch);
        if let Some(absent) = traffic
            .regions()
            .find(|region| service.config().region(&region_name(*region)).is_none())
        {
            return Err(format!(
                "{decision} sends traffic to {}, which the file does not have",
                REGIONS[absent]
            ));
        }

        let is_overridden = matches!(&switch.cause, Cause::Manual { overrides, .. } if overrides.contains(&Rule::CandidateUp));
        // A new TTL repeats the decision before it, which was judged when it was made.
        let is_repetition = matches!(switch.cause, Cause::Revise { .. })
            && service.switches().nth(1).map(Traffic::decided) == Some(traffic);
        if is_overridden || is_repetition {
            return Ok(());
        }

        let world = view.world.lock();
        for record in &service.config().records {
            // Quorate learns of a change by somebody else only at its next reading.
            let stored = world
                .record(record)
                .filter(|stored| stored.changed_outside.is_none());
            let Some(held) = stored
                .and_then(|stored| stored.content.as_ref())
                .filter(|held| !held.is_mistyped)
            else {
                continue;
            };
            let gains = |region: &usize| traffic.percent(*region) > held.traffic.percent(*region);
            let loses = |region: &usize| traffic.percent(*region) < held.traffic.percent(*region);
            let dead = traffic
                .regions()
                .filter(gains)
                .find(|region| view.is_known_dead(service, *region));
            let alive = held
                .traffic
                .regions()
                .filter(loses)
                .find(|region| view.is_known_alive(service, *region));
            if let (Some(dead), Some(alive)) = (dead, alive) {
                return Err(format!(
                    "{decision} moves {record} from {}, which is up, to {}, which is down",
                    REGIONS[alive], REGIONS[dead]
                ));
            }
        }
        Ok(())
    }
}
