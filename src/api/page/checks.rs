//! The last checks of each site, for the bars in a service's details.

use std::collections::BTreeMap;

use crate::cluster::Cluster;
use quorate_probe::RECENT_CHECKS;
use quorate_proto::raft::{Check, EndpointChecks};
use quorate_rules::{NodeId, RegionName, ServiceState, Site};
use quorate_telling::ClusterState;

/// The last checks of a service by region and site. There is one list for each probe. A check is the time that it took in ms, which
/// is negative if it failed.
type Checks<'c> = BTreeMap<&'c RegionName, BTreeMap<&'c Site, Vec<Vec<i64>>>>;

/// The last checks of every node that answers, in the order of the endpoints.
#[derive(Default)]
pub(super) struct AllChecks(BTreeMap<NodeId, Vec<EndpointChecks>>);

pub(super) async fn fetch(cluster: &dyn Cluster) -> AllChecks {
    let mut all = cluster.recent_checks().await;
    for endpoints in all.values_mut() {
        endpoints.sort_by_key(|checks| checks.endpoint);
    }
    AllChecks(all)
}

impl AllChecks {
    fn get(&self, node: NodeId, endpoint: u32) -> Option<&[Check]> {
        let endpoints = self.0.get(&node)?;
        let place = endpoints.binary_search_by_key(&endpoint, |checks| checks.endpoint);
        Some(&endpoints[place.ok()?].checks)
    }
}

pub(super) fn of_service<'s>(
    state: &'s ClusterState,
    service: &'s ServiceState,
    checks: &AllChecks,
) -> Checks<'s> {
    let mut by_region = Checks::new();
    for (region, endpoints) in service.config().regions.iter().zip(service.endpoints()) {
        let by_site = by_region.entry(&region.name).or_default();
        for (node, site) in state.voters() {
            for endpoint in endpoints {
                let recent = checks.get(*node, endpoint.0).unwrap_or_default();
                // Another node may send any number.
                let recent = recent.iter().take(RECENT_CHECKS).map(|check| {
                    let took = i64::from(check.took_ms.max(1));
                    if check.passed { took } else { -took }
                });
                by_site.entry(site).or_default().push(recent.collect());
            }
        }
    }
    by_region
}
