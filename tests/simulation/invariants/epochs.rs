//! Invariant 1: epochs of a service rise by exactly one, and at most one switch is open.

use std::collections::BTreeMap;

use quorate::core::{Cause, Epoch, ServiceName};
use quorate::raft::simulated::AppliedEntry;

use super::{CheckResult, Invariant, View, authorised, decided};

#[derive(Default)]
pub struct Epochs(BTreeMap<ServiceName, Epoch>);

impl Invariant for Epochs {
    fn number(&self) -> u8 {
        1
    }

    fn on_applied(&mut self, view: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        if let Some((service, switch)) = decided(view.state(), entry) {
            let (service, epoch) = (&service.config().name, switch.epoch);
            let last = self.0.insert(service.clone(), epoch).unwrap_or_default();
            let is_adoption =
                authorised(entry).is_some_and(|(intent, _)| intent.cause == Cause::Adopt);
            if !is_adoption && epoch.0 != last.0 + 1 {
                return Err(format!("{service}: epoch {epoch} follows {last}"));
            }
        }
        for (name, service) in view.state().services() {
            let last = self.0.get(name).copied().unwrap_or_default();
            if service.epoch() != last {
                return Err(format!(
                    "{name}: the state has epoch {}, but {last} was authorised last",
                    service.epoch()
                ));
            }
            if service.open().is_some_and(|open| open.epoch != last) {
                return Err(format!(
                    "{name}: the open switch is not that of the last epoch, {last}"
                ));
            }
        }
        Ok(())
    }
}
