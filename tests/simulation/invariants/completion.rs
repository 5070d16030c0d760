//! Invariant 10: the loss of a leader never leaves a switch unfinished.

use super::{CheckResult, Invariant, View};

pub struct Completion;

impl Invariant for Completion {
    fn number(&self) -> u8 {
        10
    }

    fn at_rest(&mut self, view: &View<'_>) -> CheckResult {
        for (name, service) in view.state().services() {
            if let Some(open) = service.open() {
                return Err(format!(
                    "{name}: the switch of epoch {} is not finished: {}",
                    open.epoch,
                    service.error().clone().unwrap_or("no reason known".into())
                ));
            }
        }
        Ok(())
    }
}
