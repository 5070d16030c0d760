//! Which probes there are, their numbers, and what a site makes of each.

use std::collections::BTreeSet;

use crate::health::opinion::{Opinion, Thresholds};
use crate::health::report::{Catalogue, Endpoint, Outcome};
use crate::model::names::{EndpointId, ServiceName, Site};
use crate::model::service::{Probe, Service};
use crate::sabotage::Sabotage;
use crate::state::{EndpointState, ServiceState, State};

impl State {
    /// Every endpoint that the nodes must probe.
    pub fn catalogue(&self) -> Catalogue {
        let mut endpoints = Vec::with_capacity(self.endpoints.len());
        for (id, endpoint) in &self.endpoints {
            let Some(service) = self.services.get(&endpoint.service) else {
                continue;
            };
            let policy = &service.config().policy;
            endpoints.push(Endpoint {
                id: *id,
                service: endpoint.service.clone(),
                region: endpoint.region.clone(),
                other_regions: service.config().regions_beside(&endpoint.region),
                confirm_interval: policy.confirm_interval(&endpoint.probe),
                probe: endpoint.probe.clone(),
                report_threshold: policy.fall.max(policy.rise),
                fall: policy.fall,
                rise: policy.rise,
                tolerance: policy.tolerance(),
            });
        }
        Catalogue { endpoints }
    }

    /// The endpoints that have just begun to fail or to hang, in services with `confirm`. All nodes should probe them at once.
    pub fn unconfirmed_failures(&self) -> BTreeSet<EndpointId> {
        let mut unconfirmed = BTreeSet::new();
        if !self.file_index().has_confirm() {
            return unconfirmed;
        }
        for node in self.observations.values() {
            let failing = node
                .runs
                .iter()
                .filter(|(_, run)| run.outcome == Outcome::Fail);
            let failing = failing.map(|(id, run)| (*id, run.at, Some(run.count)));
            let hanging = node.overdue.iter().map(|id| (*id, node.received_at, None));
            for (id, reported, failures) in failing.chain(hanging) {
                if let Some(endpoint) = self.endpoints.get(&id)
                    && let Some(service) = self.services.get(&endpoint.service)
                    && service.config().policy.confirm.is_some()
                    && failures.is_none_or(|count| count < service.config().policy.fall)
                    && self.log_time.since(reported) < service.ttl(&endpoint.probe)
                    && service.probes(&endpoint.region).any(|(_, own)| *own == id)
                {
                    unconfirmed.insert(id);
                }
            }
        }
        unconfirmed
    }

    /// Checks that the parts fit together, as they do in every state that `apply` built. A state from a file or from the network
    /// must pass before it is used.
    ///
    /// # Errors
    /// What does not fit.
    pub fn check(&self) -> Result<(), String> {
        let mut used = BTreeSet::new();
        for (name, state) in &self.services {
            let probes = state
                .config()
                .regions
                .iter()
                .map(|region| region.probes.len());
            if state.config().name != *name || !probes.eq(state.endpoints().iter().map(Vec::len)) {
                return Err(format!("service `{name}` does not fit its own endpoints"));
            }
            for region in &state.config().regions {
                for (probe, id) in state.probes(&region.name) {
                    let fits = |found: &&EndpointState| {
                        (&found.service, &found.region, &found.probe) == (name, &region.name, probe)
                    };
                    let Some(endpoint) = self.endpoints.get(id).filter(fits) else {
                        return Err(format!(
                            "an endpoint of service `{name}` belongs to another probe"
                        ));
                    };
                    used.insert(*id);
                    used.extend(endpoint.replaces);
                }
            }
        }
        if !used.iter().eq(self.endpoints.keys()) {
            return Err("an endpoint belongs to no service".to_owned());
        }
        match self.endpoints.last_key_value() {
            Some((last, _)) if last.0 >= self.next_endpoint => {
                Err("an endpoint's number would be given twice".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Numbers the endpoints of a new service file. An unchanged probe keeps its number and with it its runs.
    pub(crate) fn number_endpoints(
        &mut self,
        before: Option<&ServiceState>,
        service: &Service,
    ) -> Vec<Vec<EndpointId>> {
        let sites = self.sites();
        self.shortcuts.are_proofs_closed = false;
        let mut numbers = Vec::with_capacity(service.regions.len());
        for region in &service.regions {
            let mut old: Vec<(&Probe, EndpointId)> = before
                .into_iter()
                .flat_map(|before| before.probes(&region.name))
                .map(|(probe, id)| (probe, *id))
                .collect();
            let first = old.first().map(|(_, id)| *id);
            let mut ids = vec![None; region.probes.len()];
            for (id, probe) in ids.iter_mut().zip(&region.probes) {
                if let Some(i) = old.iter().position(|(known, _)| *known == probe) {
                    *id = Some(old.remove(i).1);
                }
            }
            // What the old probes say of an old address does not hold for the new one. Its failures count at once.
            let has_moved = before
                .and_then(|before| before.config().region(&region.name))
                .is_some_and(|old| old.values != region.values);
            // The rest was edited or added. An added probe follows one that the region had.
            // The probe of a database tests something else, so it follows none, and none follows it.
            old.retain(|(probe, _)| !probe.is_of_database());
            let mut edited = old.into_iter().map(|(_, id)| id);
            let mut new_ids = Vec::with_capacity(ids.len());
            for (id, probe) in ids.into_iter().zip(&region.probes) {
                let id = id.unwrap_or_else(|| {
                    let is_listed = !probe.is_of_database();
                    let old = edited.next().or(first).filter(|_| is_listed && !has_moved);
                    let old = old.filter(|_| !Sabotage::UnprovenProbes.active());
                    let replaces = old.and_then(|old| self.proven_ancestor(old, &sites));
                    let id = EndpointId(self.next_endpoint);
                    self.next_endpoint += 1;
                    let (service, region, probe) =
                        (service.name.clone(), region.name.clone(), probe.clone());
                    let counts_at_once =
                        is_listed && has_moved || Sabotage::UnprovenProbes.active();
                    let unproven = if counts_at_once {
                        BTreeSet::new()
                    } else {
                        sites.clone()
                    };
                    self.endpoints.insert(
                        id,
                        EndpointState {
                            service,
                            region,
                            probe,
                            unproven,
                            has_quorum: false,
                            shut_out: BTreeSet::new(),
                            replaces,
                        },
                    );
                    id
                });
                new_ids.push(id);
            }
            numbers.push(new_ids);
        }
        numbers
    }

    /// The endpoint itself if it is proven, or else the one that it follows.
    fn proven_ancestor(&self, id: EndpointId, sites: &BTreeSet<Site>) -> Option<EndpointId> {
        let endpoint = self.endpoints.get(&id)?;
        if endpoint.is_proven(sites) {
            Some(id)
        } else {
            endpoint.replaces
        }
    }

    /// Those of a service's probes, and the ones that they follow.
    pub(crate) fn endpoints_of(&self, name: &ServiceName) -> BTreeSet<EndpointId> {
        let Some(service) = self.services.get(name) else {
            return BTreeSet::new();
        };
        let current = service.endpoints().iter().flatten().copied();
        let followed = current
            .clone()
            .filter_map(|id| self.endpoints.get(&id)?.replaces);
        current.chain(followed).collect()
    }

    /// Forgets the `earlier` endpoints of a service that no probe needs any more, and their runs.
    pub(crate) fn forget_endpoints(&mut self, name: &ServiceName, earlier: &BTreeSet<EndpointId>) {
        for id in earlier.difference(&self.endpoints_of(name)) {
            self.endpoints.remove(id);
            for node in self.observations.values_mut() {
                node.runs.remove(id);
            }
        }
    }

    pub(crate) fn sites(&self) -> BTreeSet<Site> {
        self.voters.values().cloned().collect()
    }

    /// Computes the opinions of a service again after its thresholds changed.
    pub(crate) fn refresh_opinions(&mut self, name: &ServiceName) {
        let Some(service) = self.services.get(name) else {
            return;
        };
        let thresholds = thresholds(service);
        for id in service.endpoints().iter().flatten() {
            for run in self
                .observations
                .values_mut()
                .filter_map(|node| node.runs.get_mut(id))
            {
                run.opinion = run.opinion.after(run.outcome, run.count, thresholds);
            }
        }
    }

    /// A site's opinion on an endpoint, where `formed` is what the runs of an endpoint say.
    pub(crate) fn endpoint_opinion(
        &self,
        site: &Site,
        id: EndpointId,
        formed: impl Fn(EndpointId, &Probe) -> Opinion,
    ) -> Opinion {
        let Some(endpoint) = self.endpoints.get(&id) else {
            return Opinion::Unknown;
        };
        let opinion = formed(id, &endpoint.probe);
        if opinion == Opinion::Up || endpoint.counts_at(site) {
            return opinion;
        }
        let Some((old_id, old)) = endpoint
            .replaces
            .and_then(|id| Some((id, self.endpoints.get(&id)?)))
        else {
            return Opinion::Unknown;
        };
        match formed(old_id, &old.probe) {
            Opinion::Up => Opinion::Up,
            Opinion::Down if opinion == Opinion::Down && old.counts_at(site) => Opinion::Down,
            Opinion::Down | Opinion::Unknown => Opinion::Unknown,
        }
    }
}

/// How many equal observations in a row form an opinion on the service's regions.
pub(crate) fn thresholds(service: &ServiceState) -> Thresholds {
    let policy = &service.config().policy;
    Thresholds {
        fall: policy.fall,
        rise: policy.rise,
    }
}
