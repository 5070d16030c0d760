//! The rule `drift`: which changes of others hold a planned switch. One name does not hold the others.
//!
//! A service has ten records, and a customer points one to another host. That record stays as it is, and the other nine move. If
//! all ten point elsewhere, a switch would move nobody, so it waits for a person.

use crate::checks::switch::Checks;
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::delivery::record::RecordDelivery;

impl Checks<'_> {
    pub(super) fn drift(&self) -> RuleResult {
        let service = self.service;
        let foreign = service.delivery.changes().find(|change| change.is_foreign);
        let (passes, detail) = match foreign {
            Some(change) if !self.skips_foreign_records() => (false, change.what.as_str().into()),
            _ if service.fence_ahead().is_some() => (false, Sentence::FenceAhead),
            Some(_) => (true, Sentence::SkipsForeignRecords),
            None if service.config().has_records() => (true, Sentence::NoForeignValues),
            None => (true, Sentence::NoRecords),
        };
        RuleResult::new(Rule::Drift, passes, detail)
    }

    /// Whether some records have values of others, and a switch moves the remaining ones.
    pub fn skips_foreign_records(&self) -> bool {
        let delivery = &self.service.delivery;
        // Steps stop the old region's database. So a record that still sends some users there must not stay behind.
        let can_stay = |record: &RecordDelivery| {
            let is_elsewhere = record.change().is_some_and(|change| change.is_elsewhere);
            delivery.may_skip(record.record())
                && (is_elsewhere || !self.service.config().has_steps())
        };
        let foreign = delivery.foreign_records().count();
        self.version.skips_foreign_records()
            && (1..delivery.records().len()).contains(&foreign)
            && delivery.foreign_records().all(can_stay)
    }

    /// What others made of the records, unless a switch skips every record that they changed.
    pub fn holding_drift(&self) -> Option<String> {
        let mut changes = self.service.delivery.changes();
        let skips_all = self.skips_foreign_records() && changes.all(|change| change.is_foreign);
        self.service.drift().filter(|_| !skips_all)
    }
}
