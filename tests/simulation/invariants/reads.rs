//! Invariant 7: a linearizable read returns everything that was committed before it began.
//!
//! So the answer of any node must contain at least what some node had already applied.

use super::{CheckResult, Invariant, View};
use crate::simulation::operator::{Order, OrderResult};

pub struct Reads;

impl Invariant for Reads {
    fn number(&self) -> u8 {
        7
    }

    fn on_answer(&mut self, _: &View<'_>, done: &OrderResult) -> CheckResult {
        match (&done.order, &done.outcome) {
            (Order::Read { service, at_least }, Ok(Some(epoch))) if *epoch < at_least.0 => {
                Err(format!(
                    "{service}: a read returned epoch {epoch}, although epoch {at_least} was applied before it began"
                ))
            }
            _ => Ok(()),
        }
    }
}
