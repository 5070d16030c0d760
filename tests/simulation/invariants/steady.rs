//! Invariant 11: an automatic switch never returns to a region that an automatic failover left just now.
//!
//! Measured in simulated time, which no clock of a node affects.

use std::collections::BTreeMap;

use quorate::core::{Cause, RegionName, ServiceName};
use quorate::raft::simulated::AppliedEntry;

use super::{CheckResult, Invariant, View, automatic};
use crate::simulation::services::STEADY;

/// The inaccuracy of the times in ms. Entries are seen only at the end of a tick.
const TOLERANCE: u64 = 20;
const HOUR: u64 = 3_600_000;

#[derive(Default)]
pub struct Steady {
    /// When the leaders stamped the automatic switches of each service.
    automatic: BTreeMap<ServiceName, Vec<u64>>,
    /// When an automatic failover left each region last.
    left: BTreeMap<(ServiceName, RegionName), u64>,
}

impl Invariant for Steady {
    fn number(&self) -> u8 {
        11
    }

    fn on_applied(&mut self, view: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        let Some((intent, epoch)) = automatic(entry) else {
            return Ok(());
        };
        let now = view.stamped(entry);
        let before = self.automatic.entry(intent.service.clone()).or_default();
        let recent = before.iter().filter(|at| now < **at + HOUR).count();
        before.push(now);
        let needed = u64::try_from(STEADY.as_millis()).unwrap() * 4.min(1 << recent.min(2));
        let service = &intent.service;
        if let Some(left) = self.left.get(&(service.clone(), intent.to.clone()))
            && now + TOLERANCE < left + needed
        {
            let (to, since) = (&intent.to, now - left);
            return Err(format!(
                "{service}: epoch {epoch} returned to {to} {since} ms after {to} was left, {needed} ms needed"
            ));
        }
        if intent.cause == Cause::Failover
            && let Some(from) = view.state().services()[service]
                .open()
                .and_then(|open| open.from.clone())
        {
            self.left.insert((service.clone(), from), now);
        }
        Ok(())
    }
}
