//! Invariant 5: a record is never empty and never has a value that belongs to no region. The parts of a rollout add up to all traffic.

use quorate::core::Part;

use super::{CheckResult, Invariant, View};
use crate::simulation::services::{MISTYPED, REGIONS, address};
use crate::simulation::world::ArrivedWrite;

pub struct Values;

impl Invariant for Values {
    fn number(&self) -> u8 {
        5
    }

    fn on_write(&mut self, _: &View<'_>, write: &ArrivedWrite) -> CheckResult {
        let parts = write.change.rrset.parts();
        // A person confirmed the mistyped address, so it is a region's.
        let is_region = |part: &Part| {
            let values = part
                .values
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(" ");
            values == MISTYPED || (0..REGIONS.len()).any(|region| values == address(region))
        };
        if parts
            .iter()
            .map(|part| u32::from(part.percent))
            .sum::<u32>()
            == 100
            && parts.iter().all(is_region)
        {
            Ok(())
        } else {
            let (record, rrset) = (&write.change.record, &write.change.rrset);
            Err(format!(
                "a write would set {record} to `{rrset}`, which are not all traffic and values of regions"
            ))
        }
    }
}
