//! Invariant 8: equal logs give equal states on all nodes.

use super::{CheckResult, Invariant, View};

#[derive(Default)]
pub struct EqualStates(u64);

impl Invariant for EqualStates {
    fn number(&self) -> u8 {
        8
    }

    fn on_tick(&mut self, view: &View<'_>) -> CheckResult {
        self.0 += 1;
        if !self.0.is_multiple_of(100) {
            return Ok(());
        }
        let at = view.state().position();
        let nodes: Vec<_> = view
            .disks
            .iter()
            .filter(|(_, disk)| disk.applied() == Some(at))
            .collect();
        if nodes.is_empty() {
            return Ok(());
        }
        let expected = view.replica.hash();
        for (node, disk) in nodes {
            if let Some((position, hash)) =
                disk.state_hash().filter(|(position, _)| *position == at)
                && hash != expected
            {
                return Err(format!(
                    "node {node} has another state than the replica after entry {} of term {}",
                    position.index, position.term
                ));
            }
        }
        Ok(())
    }
}
