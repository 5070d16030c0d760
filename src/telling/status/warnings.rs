//! The warnings that the sites have about a region.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_rules::{RegionName, ServiceState, Verdict, WarningKind};

use crate::state::ClusterState;

/// After this time without a report, a node's warnings are not waited for.
const FORGOTTEN: Duration = Duration::from_mins(1);

impl ClusterState {
    /// The first warning of each kind that any site has about a region. One site is enough: it may be the only one that gets a certain server.
    pub fn warnings<'a>(
        &'a self,
        service: &'a ServiceState,
        region: &RegionName,
    ) -> BTreeMap<WarningKind, &'a str> {
        let mut warnings = BTreeMap::new();
        for (_, id) in service.probes(region) {
            for (kind, text) in self
                .health(service)
                .counted_runs(*id)
                .flat_map(|(_, run)| &run.warnings)
            {
                warnings.entry(*kind).or_insert(text.as_str());
            }
        }
        warnings
    }

    /// Whether a warning that is missing has ended. It is also missing in an outage, and until its node has reported in this term.
    pub(crate) fn knows_warnings(&self, service: &ServiceState, region: &RegionName) -> bool {
        let has_said_all = |node| {
            self.observations().get(node).is_none_or(|observations| {
                let age = self.log_time().since(observations.received_at);
                let is_current = observations.term == self.position().term
                    && service
                        .probes(region)
                        .all(|(probe, _)| self.health(service).is_fresh(observations, probe));
                is_current || age > FORGOTTEN
            })
        };
        service.verdict(region) == Verdict::Up && self.voters().keys().all(has_said_all)
    }
}
