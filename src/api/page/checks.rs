//! The last checks of each site, for the bars in a service's details.

use std::collections::BTreeMap;

use quorate_core::{NodeId, RegionName, ServiceState, Site, State};
use quorate_probe::RECENT_CHECKS;
use quorate_proto::raft::{Check, EndpointChecks};

/// The last checks of a service by region and site. There is one list for each probe. A check is the time that it took in ms, which
/// is negative if it failed.
type Checks<'c> = BTreeMap<&'c RegionName, BTreeMap<&'c Site, Vec<Vec<i64>>>>;

/// The last checks of every node that answers.
pub(super) type AllChecks = BTreeMap<NodeId, Vec<EndpointChecks>>;

pub(super) fn by_endpoint(checks: &AllChecks) -> BTreeMap<(NodeId, u32), &[Check]> {
    let mut by_endpoint = BTreeMap::new();
    for (node, endpoints) in checks {
        by_endpoint.extend(
            endpoints
                .iter()
                .map(|checks| ((*node, checks.endpoint), checks.checks.as_slice())),
        );
    }
    by_endpoint
}

pub(super) fn of_service<'s>(
    state: &'s State,
    service: &'s ServiceState,
    checks: &BTreeMap<(NodeId, u32), &[Check]>,
) -> Checks<'s> {
    let mut by_region = Checks::new();
    for (region, endpoints) in service.config().regions.iter().zip(service.endpoints()) {
        let by_site = by_region.entry(&region.name).or_default();
        for (node, site) in state.voters() {
            for endpoint in endpoints {
                let recent = checks
                    .get(&(*node, endpoint.0))
                    .copied()
                    .unwrap_or_default();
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
