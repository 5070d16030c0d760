//! Invariant 2: every provider write names a committed intent, and a quorum confirmed its sender as leader after that
//! commit.
//!
//! No other node can be elected during the lease that the quorum confirmed. So no other node may lead when a write is sent.

use std::collections::BTreeMap;

use quorate::core::{Epoch, NodeId};
use quorate::raft::simulated::AppliedEntry;

use super::{CheckResult, Invariant, View, decided};
use crate::simulation::world::ArrivedWrite;

#[derive(Default)]
pub struct Writes {
    authorised: BTreeMap<(String, Epoch), u64>,
    /// When the first entry of each term was applied.
    terms: BTreeMap<u64, u64>,
    leaders: BTreeMap<u64, NodeId>,
}

impl Invariant for Writes {
    fn number(&self) -> u8 {
        2
    }

    fn on_applied(&mut self, view: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        self.terms.entry(entry.position.term).or_insert(view.now);
        if let Some((service, switch)) = decided(view.state(), entry) {
            self.authorised
                .entry((service.config().name.to_string(), switch.epoch))
                .or_insert(view.now);
        }
        Ok(())
    }

    fn on_tick(&mut self, view: &View<'_>) -> CheckResult {
        for disk in view.disks.values() {
            if let Some((term, leader)) = disk.leader() {
                self.leaders.insert(term, leader);
            }
        }
        Ok(())
    }

    fn on_write(&mut self, _: &View<'_>, write: &ArrivedWrite) -> CheckResult {
        let record = write.change.record.name.to_string();
        let service = record.split('.').next().unwrap_or_default().to_owned();
        let epoch = write.change.fence.epoch;
        match self.authorised.get(&(service.clone(), epoch)) {
            Some(at) if *at <= write.sent_at + 5 => {}
            _ => {
                return Err(format!(
                    "{service}: a write of epoch {epoch} was sent before that epoch was authorised"
                ));
            }
        }
        let Some((term, since)) = self
            .terms
            .iter()
            .rev()
            .find(|(_, since)| **since < write.sent_at)
        else {
            return Ok(());
        };
        match self.leaders.get(term) {
            Some(leader) if *leader != write.sender => Err(format!(
                "{service}: node {} sent a write of epoch {epoch} at {} ms, but node {leader} has led since {since} ms (term {term})",
                write.sender, write.sent_at
            )),
            _ => Ok(()),
        }
    }
}
