//! Decisions for a service without records. The provider's health checks ask the nodes, so there is nothing to deliver.
//!
//! Such a switch is over when it is committed. It is never written or observed: it claims nothing about DNS (invariant 17).
//! `health::dns_answers` watches that apart from any switch.

use crate::decision::cause::Cause;
use crate::decision::switch::{Intent, Switch};
use crate::delivery::records::Delivery;
use crate::model::names::RegionName;
use crate::service::state::ServiceState;

impl ServiceState {
    /// The active region, as the nodes name it to those who route traffic.
    pub fn answered_region(&self) -> Option<&RegionName> {
        // Here an answer moves traffic as a write does, and a restored state may be old.
        if self.is_unconfirmed() && !self.config().has_records() {
            return None;
        }
        self.primary()
    }

    /// The first decision, if the service has no records and needs one.
    ///
    /// No record shows where traffic is. After a restore or a change of the mode, the last real switch is the best guess.
    pub fn first_intent_without_records(&self) -> Option<Intent> {
        if self.config().has_records() || self.placement().is_some() {
            return None;
        }
        let last = self
            .switches()
            .find(|switch| switch.took_effect().is_some());
        let region = last
            .and_then(|switch| self.config().region(&switch.to))
            .map(|region| &region.name)
            .or(self.first_region())?;
        Some(self.next_intent(region, Cause::Adopt))
    }

    /// Ends a switch that has just taken effect.
    pub(crate) fn end_without_records(&mut self, mut switch: Switch) {
        let now = switch.authorised.at;
        switch.without_records = true;
        self.delivery = Delivery::default();

        self.plans.note_arrival(&switch, now);
        self.archive(switch);
    }
}
