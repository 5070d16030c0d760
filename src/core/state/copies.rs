//! The few changes that no command makes. They are for states that no node of this release runs on yet: replays and conversions.

use crate::decision::placement::Placement;
use crate::decision::switch::{Inherited, Switch};
use crate::model::names::{Epoch, ServiceName};
use crate::model::service::Policy;
use crate::state::State;

/// A replay runs the log on a state of its own.
impl State {
    /// Gives a service another policy, as if it had always had that one.
    pub fn suppose_policy(&mut self, name: &ServiceName, policy: Policy) {
        if let Some(service) = self.services.get_mut(name) {
            service.file.suppose_policy(policy);
            if let Some(placement) = service.placement() {
                let fitted = placement.fitted_to(service.config(), service.drained_servers());
                service.decisions.place(fitted);
            }
            self.shortcuts.clear();
        }
    }

    /// Puts the switch of `epoch` into effect without its steps, if it is pending.
    pub fn suppose_steps_done(&mut self, name: &ServiceName, epoch: Epoch) {
        let stamp = self.present_stamp();
        // The recorded commits may have other epochs.
        if let Some(procedure) = self
            .services
            .get_mut(name)
            .and_then(|it| it.decisions.procedure_mut())
        {
            procedure.awaits_commit = false;
        }
        if self.choose_servers_again(name).is_err() {
            return;
        }
        if let Some(service) = self.services.get_mut(name)
            && service.newest_epoch() == epoch
            && let Some(mut switch) = service.decisions.end_steps()
        {
            switch.procedure = None;
            service.recent.record(stamp.at, false);
            service.decide(switch, stamp);
            self.refresh_verdicts_of(name..=name);
        }
    }

    /// Keeps what was decided in `before`, as long as the regions and records are still there.
    pub fn keep_decisions_of(&mut self, before: Self) {
        for (name, before) in &before.services {
            let Some(service) = self.services.get_mut(name) else {
                continue;
            };
            let is_gone = |region| service.config().region(region).is_none();
            if before
                .placement()
                .into_iter()
                .flat_map(Placement::regions)
                .any(is_gone)
            {
                continue;
            }
            // Only this state knows how far the steps have come meanwhile.
            if before.procedure().is_some() || service.pending().is_some() {
                continue;
            }
            let before = before.clone();
            if before.primary() != service.primary() {
                service.readings.forget_gates();
            }
            if before.config().records == service.config().records {
                service.delivery = before.delivery;
            }
            service.decisions.continue_from(before.decisions);
            service.leases.continue_from(before.leases);
            service.recent = before.recent;
            service.falls = before.falls;
        }
    }
}

/// A converted state says where it came from.
impl State {
    /// Marks it as only a view of a cluster that still has an earlier format.
    pub fn mark_provisional(&mut self) {
        self.is_provisional = true;
    }

    /// Marks the switches of a service as those of an earlier release. `describe` gets each with its place, from the oldest.
    pub fn inherit_switches(
        &mut self,
        name: &str,
        describe: impl Fn(usize, &Switch) -> Option<Inherited>,
    ) {
        let Some(service) = self.services.get_mut(name) else {
            return;
        };
        service.past.rewrite(|ended| {
            let switches = ended.iter_mut().chain(service.decisions.open_mut());
            for (place, switch) in switches.enumerate() {
                switch.inherited = describe(place, switch).map(Box::new);
            }
        });
        self.services.compact();
    }
}
