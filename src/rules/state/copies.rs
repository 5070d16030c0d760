//! Copies of the state for previews, drills, replays and conversions, and the few changes that no command makes.

use std::collections::BTreeMap;

use crate::decision::placement::Placement;
use crate::decision::switch::{Inherited, Intent, Switch};
use crate::health::observed::Health;
use crate::log::refusal::Refusal;
use crate::model::names::{Epoch, ServiceName};
use crate::model::service::Policy;
use crate::model::shared::Shared;
use crate::reports::opinion::NodeObservations;
use crate::state::State;
use crate::state::shortcuts::Shortcuts;

/// A replay runs the log on a state of its own.
impl State {
    /// Gives a service another policy, as if it had always had that one.
    pub fn suppose_policy(&mut self, name: &ServiceName, policy: Policy) {
        if let Some(service) = self.services.get_mut(name) {
            service.file.replace_policy(policy);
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

    /// Only what an export of evidence needs: one service with its switches, or all.
    #[must_use]
    pub fn switches_of(&self, name: Option<&ServiceName>) -> Self {
        let services = match name {
            Some(name) => self.services.only(name),
            None => self.services.clone(),
        };
        Self {
            position: self.position,
            is_provisional: self.is_provisional,
            services,
            ..Self::default()
        }
    }

    /// The state without the other services, audit entries, revocations and outages.
    ///
    /// Services do not affect each other, except in [`Self::check_beside_others`].
    #[must_use]
    pub fn excerpt(&self, name: &ServiceName) -> Self {
        let own_endpoints = self.health.endpoints_of(self.services.get(name));
        let endpoints = self.health.endpoints.select(&own_endpoints);
        let mut observations = BTreeMap::new();
        for (node, all) in self.observations() {
            let of_service = NodeObservations {
                blind: all.blind.clone(),
                runs: all.runs.select(endpoints.keys()),
                self_check: all.self_check.clone(),
                overdue: endpoints
                    .keys()
                    .copied()
                    .filter(|id| all.overdue.contains(id))
                    .collect(),
                ..*all
            };
            observations.insert(*node, of_service);
        }
        Self {
            version: self.version.clone(),
            holds: self.holds.clone(),
            health: Health {
                voters: self.health.voters.clone(),
                observations: observations.into(),
                endpoints,
                ..self.health
            },
            outages: Shared::default(),
            sign_ins: Shared::default(),
            services: self.services.only(name),
            removed: select(&self.removed, [name]).into(),
            audit: Shared::default(),
            revocations: Shared::default(),
            shortcuts: Shortcuts::default(),
            ..*self
        }
    }

    /// Authorises a switch without an entry.
    pub fn suppose_authorised(&mut self, intent: &Intent) -> Result<Epoch, Refusal> {
        self.authorise(self.present_stamp(), intent)
    }
}

/// Copies the entries with these keys.
fn select<'k, K: Ord + Clone + 'k, V: Clone>(
    map: &BTreeMap<K, V>,
    keys: impl IntoIterator<Item = &'k K>,
) -> BTreeMap<K, V> {
    keys.into_iter()
        .filter_map(|key| Some((key.clone(), map.get(key)?.clone())))
        .collect()
}
