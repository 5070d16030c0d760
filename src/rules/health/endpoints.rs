//! Which probes there are, and their numbers.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::health::observed::{EndpointState, Health};
use crate::model::names::{EndpointId, RegionName, Site};
use crate::model::service::{Probe, Service};
use crate::reports::opinion::Thresholds;
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;

impl Health {
    /// Numbers the endpoints of a new service file. An unchanged probe keeps its number and with it its runs.
    pub(crate) fn number_endpoints(
        &mut self,
        before: Option<&ServiceState>,
        service: &Service,
        gets_no_traffic: impl Fn(&RegionName, IpAddr) -> bool,
    ) -> Vec<Vec<EndpointId>> {
        let sites = self.sites();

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
            // What the old probes say of an old address does not hold for the new one. Its failures count at once, if it gets traffic.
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
                    let can_wait = region
                        .address_of(probe)
                        .is_some_and(|address| gets_no_traffic(&region.name, address));
                    let counts_at_once =
                        is_listed && has_moved && !can_wait || Sabotage::UnprovenProbes.active();
                    let (service, region, probe) =
                        (service.name.clone(), region.name.clone(), probe.clone());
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
    pub(crate) fn endpoints_of(&self, service: Option<&ServiceState>) -> BTreeSet<EndpointId> {
        let current = service
            .into_iter()
            .flat_map(ServiceState::endpoints)
            .flatten()
            .copied();
        let followed = current
            .clone()
            .filter_map(|id| self.endpoints.get(&id)?.replaces);
        current.chain(followed).collect()
    }

    /// Forgets the `earlier` endpoints of a service that no probe needs any more, and their runs.
    pub(crate) fn forget_endpoints(
        &mut self,
        service: Option<&ServiceState>,
        earlier: &BTreeSet<EndpointId>,
    ) {
        for id in earlier.difference(&self.endpoints_of(service)) {
            self.endpoints.remove(id);
            for node in self.observations.values_mut() {
                node.runs.remove(id);
            }
        }
    }

    /// Computes the opinions of a service again after its thresholds changed.
    pub(crate) fn refresh_opinions(&mut self, service: &ServiceState) {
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
}

/// How many equal observations in a row form an opinion on the service's regions.
pub(crate) fn thresholds(service: &ServiceState) -> Thresholds {
    let policy = &service.config().policy;
    Thresholds {
        fall: policy.fall,
        rise: policy.rise,
    }
}
