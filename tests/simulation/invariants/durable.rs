//! Invariant 7: acknowledged commands survive power losses.
//!
//! An entry that any node has applied must be in the log of every node that has applied as much.

use super::{CheckResult, Invariant, View};

#[derive(Default)]
pub struct Durable(u64);

impl Invariant for Durable {
    fn number(&self) -> u8 {
        7
    }

    fn on_tick(&mut self, view: &View<'_>) -> CheckResult {
        self.0 += 1;
        if !self.0.is_multiple_of(20) {
            return Ok(());
        }
        view.disks.iter().try_for_each(|(node, disk)| {
            view.replica
                .check_log(disk)
                .map_err(|why| format!("node {node}: {why}"))
        })
    }
}
