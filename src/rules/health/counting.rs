//! From reports to the count behind a verdict.

use std::collections::{BTreeMap, BTreeSet};

use crate::health::electorate::Electorate;
use crate::model::names::{EndpointId, NodeId, RegionName, Site};
use crate::model::service::{Probe, Quorum};
use crate::reports::opinion::{LoggedRun, NodeObservations, Opinion};
use crate::reports::verdict::Tally;
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;

/// What the sites report of one service.
#[derive(Debug, Clone, Copy)]
pub struct ServiceHealth<'a> {
    pub(crate) electorate: Electorate<'a>,
    pub(crate) service: &'a ServiceState,
}

impl<'a> Electorate<'a> {
    pub fn health_of(self, service: &'a ServiceState) -> ServiceHealth<'a> {
        ServiceHealth {
            electorate: self,
            service,
        }
    }
}

impl<'a> ServiceHealth<'a> {
    /// Counts the sites' opinions on a region.
    pub fn tally(&self, region: &RegionName) -> Tally {
        self.electorate
            .tally_nodes(self.service.config().policy.quorum, |node| {
                self.node_opinion(node, region)
            })
    }

    /// Counts how each site saw the region last. An opinion changes only after several equal results; this shows earlier that a
    /// region is coming back, or that a candidate begins to fail.
    pub fn latest_results(&self, region: &RegionName) -> Tally {
        self.electorate.tally_nodes(Quorum::Majority, |node| {
            self.opinion_of(node, region, LoggedRun::latest)
        })
    }

    /// The opinion of each site of the electorate on a region.
    pub fn site_opinions(&self, region: &RegionName) -> BTreeMap<&'a Site, Opinion> {
        self.electorate
            .by_site(|node| self.node_opinion(node, region))
            .collect()
    }

    /// One node's opinion on a region. It is unknown unless the node has reported the region's probes in this term, and the
    /// report is fresh (invariants 3 and 4).
    pub fn node_opinion(&self, node: NodeId, region: &RegionName) -> Opinion {
        self.opinion_of(node, region, |run| run.opinion)
    }

    /// The opinion that a node is sure to form again. An election makes it forget, and "up" then needs `rise` passes in a row.
    pub fn opinion_after_election(&self, node: NodeId, region: &RegionName) -> Opinion {
        let policy = &self.service.config().policy;
        let tolerance = policy.counted_tolerance();
        self.opinion_of(node, region, |run| {
            // A slow check is bad, and passes.
            let is_only_slow = run.latest() == Opinion::Up && run.count >= tolerance.among;
            if tolerance.may_lack_passes(run.recent, policy.rise) && !is_only_slow {
                Opinion::Unknown
            } else {
                run.opinion
            }
        })
    }

    pub(super) fn opinion_of(
        &self,
        node: NodeId,
        region: &RegionName,
        opinion: impl Fn(&LoggedRun) -> Opinion,
    ) -> Opinion {
        let service = self.service;
        let Some(config) = service.config().region(region) else {
            return Opinion::Unknown;
        };
        service.opinion_on(config, self.probe_opinions(node, region, opinion))
    }

    /// One node's opinion on each probe of a region.
    pub(crate) fn probe_opinions(
        self,
        node: NodeId,
        region: &RegionName,
        opinion: impl Fn(&LoggedRun) -> Opinion,
    ) -> impl Iterator<Item = Opinion> {
        let service = self.service;
        let reporter = self
            .electorate
            .current_observations(node)
            .zip(self.electorate.voters.get(&node));
        service.probes(region).map(move |(probe, id)| {
            let Some((observations, site)) = reporter else {
                return Opinion::Unknown;
            };
            if probe.is_of_database() {
                return self.database_opinion(site, observations, *id, &opinion);
            }
            self.electorate
                .endpoint_opinion(site, *id, |id: EndpointId, probe: &Probe| {
                    let is_fresh =
                        self.is_fresh(observations, probe) || Sabotage::ExpiredOpinions.active();
                    match observations.runs.get(&id) {
                        Some(run) if is_fresh => opinion(run),
                        _ => Opinion::Unknown,
                    }
                })
        })
    }

    /// The dependencies that any site sees failing in a region.
    pub fn failing_dependencies(&self, region: &RegionName) -> BTreeSet<&'a str> {
        let mut failing = BTreeSet::new();
        for observations in self
            .electorate
            .voters
            .keys()
            .filter_map(|node| self.electorate.current_observations(*node))
        {
            for (probe, id) in self.service.probes(region) {
                let run = observations
                    .runs
                    .get(id)
                    .filter(|_| self.is_fresh(observations, probe));
                failing.extend(
                    run.into_iter()
                        .flat_map(|run| &run.dependencies)
                        .map(String::as_str),
                );
            }
        }
        failing
    }

    /// Whether a node reported recently enough for its observation of this probe to count.
    pub fn is_fresh(&self, observations: &NodeObservations, probe: &Probe) -> bool {
        self.electorate.now <= observations.received_at.after(self.service.ttl(probe))
    }
}
