//! Invariant 14: a switch whose reason is gone is withdrawn before anything is sent.
//!
//! Only the leader that authorised a switch knows whether a write was sent. Its successor must complete the switch.

use std::collections::BTreeMap;

use quorate::core::{Cause, Epoch, RegionName, ServiceName, Verdict};
use quorate::raft::simulated::AppliedEntry;

use super::{CheckResult, Invariant, View, automatic};
use crate::simulation::world::ArrivedWrite;

/// The inaccuracy of the times in ms. Entries are seen only at the end of a tick.
const TOLERANCE: u64 = 20;

/// The last failover of a service.
struct Failover {
    epoch: Epoch,
    term: u64,
    from: RegionName,
    /// Since when its region is up again, or the service frozen.
    obsolete_since: Option<u64>,
}

#[derive(Default)]
pub struct FreshDecisions {
    failovers: BTreeMap<ServiceName, Failover>,
}

impl Invariant for FreshDecisions {
    fn number(&self) -> u8 {
        14
    }

    fn on_applied(&mut self, view: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        if let Some((intent, epoch)) = automatic(entry).filter(|(intent, _)| intent.cause == Cause::Failover)
            && let service = &view.state().services()[&intent.service]
            // One that only stops a move to a region that died leads back to where the traffic still is.
            && service.serving() != Some(&intent.to)
            && let Some(from) = service.open().and_then(|open| open.from.clone())
        {
            let failover = Failover {
                epoch,
                term: entry.position.term,
                from,
                obsolete_since: None,
            };
            self.failovers.insert(intent.service.clone(), failover);
        }
        for (name, failover) in &mut self.failovers {
            let Some(service) = view.state().services().get(name) else {
                continue;
            };
            let is_frozen = service.frozen().is_some() || view.state().freeze().is_some();
            if service.verdict(&failover.from) == Verdict::Up || is_frozen {
                failover.obsolete_since.get_or_insert(view.now);
            } else {
                failover.obsolete_since = None;
            }
        }
        Ok(())
    }

    fn on_write(&mut self, view: &View<'_>, write: &ArrivedWrite) -> CheckResult {
        let (epoch, term) = (write.change.fence.epoch, view.state().position().term);
        for (name, failover) in self.failovers.iter().filter(|_| write.is_first) {
            let is_its_write = write
                .change
                .record
                .name
                .to_string()
                .starts_with(&format!("{name}."));
            if is_its_write
                && (failover.epoch, failover.term) == (epoch, term)
                && let Some(since) = failover
                    .obsolete_since
                    .filter(|since| since + TOLERANCE < write.sent_at)
            {
                let from = &failover.from;
                return Err(format!(
                    "{name}: the first write of epoch {epoch} was sent at {} ms, but {from} is up or the service frozen since {since} ms",
                    write.sent_at
                ));
            }
        }
        Ok(())
    }
}
