//! Counts the outages after an entry.
//!
//! An entry costs a look at the services that it names. What changes without such an entry is found by a sweep over all of them.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::decision::switch::Intent;
use crate::health::outages::clock::Moment;
use crate::log::command::Action;
use crate::model::names::{RegionName, ServiceName};
use crate::model::shared_map::SharedMap;
use crate::model::stamp::Stamp;
use crate::service::state::ServiceState;
use crate::state::State;

const SWEEP_INTERVAL: Duration = Duration::from_secs(2);

/// What [`State::apply_and_report`] has just done.
#[derive(Debug, Clone, Copy)]
pub enum Milestone<'a> {
    /// The action is carried out, and the verdicts are counted.
    Applied {
        stamp: Stamp,
        /// The time without a quorum that this entry ends.
        standstill: Option<(Moment, Moment)>,
    },
    /// The outages of this service are counted, or it was removed.
    Counted(&'a ServiceName),
    /// All services are counted next.
    Sweep,
}

/// It sees the state, and has no way to change it.
pub type Listener<'a> = &'a mut dyn FnMut(&State, Milestone<'_>);

impl State {
    pub(super) fn follow_outages(&mut self, stamp: Stamp, action: &Action, listener: Listener<'_>) {
        let before = self.outages.clock;
        self.outages.clock.advance(stamp);
        let standstill = self.outages.clock.standstill_since(&before);
        if let Some((from, until)) = standstill
            && self.version.number.knows_own_fences()
        {
            self.update_each(
                |service| service.may_have_lapsed_in(until.since(from)),
                |service| service.roster.quorum_returned = Some(stamp.at),
            );
        }
        let named = self.note_in_outages(action);
        listener(self, Milestone::Applied { stamp, standstill });
        for name in &named {
            self.count_outages(name, listener);
        }

        if stamp.at.since(self.outages.swept) >= SWEEP_INTERVAL {
            self.outages.swept = stamp.at;
            self.outages
                .sweep_witnesses(self.health.electorate(stamp.at, self.position.term));
            listener(self, Milestone::Sweep);
            for service in SharedMap::clone(&self.services).values() {
                self.count_outages_of(service, listener);
            }
        }
    }

    /// Returns the services that the action names.
    fn note_in_outages(&mut self, action: &Action) -> BTreeSet<ServiceName> {
        let version = self.version.number;
        match action.inner() {
            Action::Reports(reports) => {
                let electorate = self.health.electorate(self.log_time, self.position.term);
                let mut named = BTreeSet::new();
                for report in reports {
                    self.outages.note_report(
                        report,
                        electorate,
                        &self.services,
                        version,
                        &mut named,
                    );
                }
                named
            }
            Action::ApplyService { service, .. } => [service.name.clone()].into(),
            Action::Authorise(Intent { service, .. })
            | Action::Delivery { service, .. }
            | Action::Step { service, .. }
            | Action::Intervene { service, .. }
            | Action::Written { service, .. }
            | Action::Observed { service, .. }
            | Action::TtlFound { service, .. }
            | Action::Forwarded { service, .. }
            | Action::RemoveService { service } => [service.clone()].into(),
            Action::Drift { service, .. } if version.skips_foreign_records() => {
                [service.clone()].into()
            }
            Action::RaiseVersion(_) if version.dates_outages() => {
                self.services.keys().cloned().collect()
            }
            _ => BTreeSet::new(),
        }
    }

    fn count_outages(&mut self, name: &ServiceName, listener: Listener<'_>) {
        if let Some(service) = self.services.shared(name) {
            return self.count_outages_of(&service, listener);
        }
        self.outages.services.remove(name);
        listener(self, Milestone::Counted(name));
    }

    fn count_outages_of(&mut self, service: &ServiceState, listener: Listener<'_>) {
        let name = &service.config().name;
        let electorate = self.health.electorate(self.log_time, self.position.term);
        let may_have_ledgers = self
            .outages
            .count(electorate.health_of(service), self.version.number);
        listener(self, Milestone::Counted(name));

        if may_have_ledgers {
            let keeps_removed = self.version.number.hashes_telling();
            self.outages.retain_ledgers(name, |region| {
                keeps_removed || service.config().region(region).is_some()
            });
        }
    }

    /// Forgets the ledger of a region that was removed from its service.
    ///
    /// Versions 0 and 1 keep it as long as the region's incident, and only the telling knows that time. Later versions never keep it.
    pub fn forget_removed_region(&mut self, name: &ServiceName, removed: &RegionName) {
        let service = self.services.get(name);
        if service.is_some_and(|service| service.config().region(removed).is_none()) {
            self.outages
                .retain_ledgers(name, |region| region != removed);
        }
    }
}
