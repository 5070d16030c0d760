//! From reports to verdicts: whose opinion counts, and for how long.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;
use std::time::Duration;

use crate::health::opinion::{LoggedRun, NodeObservations, Opinion};
use crate::health::verdict::Tally;
use crate::model::names::{EndpointId, NodeId, RegionName, ServiceName, Site};
use crate::model::service::{Probe, Quorum, Region};
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};

/// A node that has not reported for this long counts as silent.
const SILENT: Duration = Duration::from_secs(10);

impl State {
    /// Counts the sites' opinions on a region.
    pub fn tally(&self, service: &ServiceState, region: &RegionName) -> Tally {
        self.tally_nodes(service.config().policy.quorum, |node| {
            self.node_opinion(node, service, region)
        })
    }

    /// Counts how each site saw the region last. An opinion changes only after several equal results; this shows earlier that a
    /// region is coming back, or that a candidate begins to fail.
    pub(crate) fn latest_results(&self, service: &ServiceState, region: &RegionName) -> Tally {
        self.tally_nodes(Quorum::Majority, |node| {
            self.opinion_of(node, service, region, LoggedRun::latest)
        })
    }

    /// The opinion of each site of the electorate on a region.
    pub fn site_opinions(
        &self,
        service: &ServiceState,
        region: &RegionName,
    ) -> BTreeMap<&Site, Opinion> {
        self.by_site(|node| self.node_opinion(node, service, region))
            .collect()
    }

    /// Counts the sites by the opinions of their nodes.
    pub(crate) fn tally_nodes(&self, quorum: Quorum, of_node: impl Fn(NodeId) -> Opinion) -> Tally {
        Tally::of_sites(self.by_site(of_node).map(|(_, opinion)| opinion), quorum)
    }

    /// Each site's opinion, from those of its nodes. Every rule counts, and voters are few, so this searches and builds no map.
    fn by_site(
        &self,
        of_node: impl Fn(NodeId) -> Opinion,
    ) -> impl Iterator<Item = (&Site, Opinion)> {
        // A silent site stays in the electorate.
        let drops_silent = Sabotage::QuorumOfReachable.active();
        let voters = self
            .voters
            .iter()
            .filter(move |(node, _)| !drops_silent || self.current_observations(**node).is_some());
        voters.clone().filter_map(move |(node, site)| {
            let mut nodes = voters
                .clone()
                .filter(|(_, its)| *its == site)
                .map(|(node, _)| *node)
                .peekable();
            let is_first = nodes.peek() == Some(node);
            is_first.then(|| (site, Opinion::from_nodes(nodes.map(&of_node))))
        })
    }

    /// One node's opinion on a region. It is unknown unless the node has reported the region's probes in this term, and the
    /// report is fresh (invariants 3 and 4).
    pub fn node_opinion(
        &self,
        node: NodeId,
        service: &ServiceState,
        region: &RegionName,
    ) -> Opinion {
        self.opinion_of(node, service, region, |run| run.opinion)
    }

    /// The opinion that a node is sure to form again. An election makes it forget, and "up" then needs `rise` passes in a row.
    pub(crate) fn opinion_after_election(
        &self,
        node: NodeId,
        service: &ServiceState,
        region: &RegionName,
    ) -> Opinion {
        let policy = &service.config().policy;
        let tolerance = policy.counted_tolerance();
        self.opinion_of(node, service, region, |run| {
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
        service: &ServiceState,
        region: &RegionName,
        opinion: impl Fn(&LoggedRun) -> Opinion,
    ) -> Opinion {
        let Some(config) = service.config().region(region) else {
            return Opinion::Unknown;
        };
        service.opinion_on(config, self.probe_opinions(node, service, region, opinion))
    }

    /// One node's opinion on each probe of a region.
    pub(crate) fn probe_opinions(
        &self,
        node: NodeId,
        service: &ServiceState,
        region: &RegionName,
        opinion: impl Fn(&LoggedRun) -> Opinion,
    ) -> impl Iterator<Item = Opinion> {
        let reporter = self.current_observations(node).zip(self.voters.get(&node));
        service.probes(region).map(move |(probe, id)| {
            let Some((observations, site)) = reporter else {
                return Opinion::Unknown;
            };
            if probe.is_of_database() {
                return self.database_opinion(site, observations, service, *id, &opinion);
            }
            self.endpoint_opinion(site, *id, |id: EndpointId, probe: &Probe| {
                let is_fresh = self.is_fresh(observations, service, probe)
                    || Sabotage::ExpiredOpinions.active();
                match observations.runs.get(&id) {
                    Some(run) if is_fresh => opinion(run),
                    _ => Opinion::Unknown,
                }
            })
        })
    }

    /// A node's observations, unless they are of an earlier term.
    pub fn current_observations(&self, node: NodeId) -> Option<&NodeObservations> {
        let observations = self.observations.get(&node)?;
        let is_of_this_term =
            observations.term == self.position.term || Sabotage::KeepOpinions.active();
        is_of_this_term.then_some(observations)
    }

    /// A node's observations, unless it has been silent for a while.
    pub(crate) fn live_observations(&self, node: NodeId) -> Option<&NodeObservations> {
        self.current_observations(node)
            .filter(|observations| self.log_time.since(observations.received_at) < SILENT)
    }

    /// The dependencies that any site sees failing in a region.
    pub fn failing_dependencies(
        &self,
        service: &ServiceState,
        region: &RegionName,
    ) -> BTreeSet<&str> {
        let mut failing = BTreeSet::new();
        for observations in self
            .voters
            .keys()
            .filter_map(|node| self.current_observations(*node))
        {
            for (probe, id) in service.probes(region) {
                let run = observations
                    .runs
                    .get(id)
                    .filter(|_| self.is_fresh(observations, service, probe));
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
    pub(crate) fn is_fresh(
        &self,
        observations: &NodeObservations,
        service: &ServiceState,
        probe: &Probe,
    ) -> bool {
        self.log_time <= observations.received_at.after(service.ttl(probe))
    }

    /// Counts every region again.
    pub(crate) fn refresh_verdicts(&mut self) {
        self.refresh_verdicts_of(..);
    }

    /// Counts the regions and addresses of these services again.
    pub(crate) fn refresh_verdicts_of(&mut self, names: impl RangeBounds<ServiceName>) {
        let mut changes = vec![];
        let mut changed_addresses = vec![];
        for (name, service) in self.services.range(names) {
            let addresses = self.count_addresses(service);
            if addresses != *service.health.servers() {
                changed_addresses.push((name.clone(), addresses));
            }
            for region in &service.config().regions {
                let verdict = self.tally(service, &region.name).verdict();
                if service
                    .verdicts()
                    .get(&region.name)
                    .is_none_or(|current| current.verdict != verdict)
                {
                    changes.push((name.clone(), region.name.clone(), verdict));
                }
            }
        }
        let notes_falls = self.places_targets();
        for (name, addresses) in changed_addresses {
            if let Some(service) = self.services.get_mut(&name) {
                service.health.note_servers(addresses);
                if notes_falls {
                    service.note_deaths(self.log_time);
                }
            }
        }
        for (name, region, verdict) in changes {
            if let Some(service) = self.services.get_mut(&name) {
                service.health.note_region(region, verdict, self.log_time);
                if notes_falls {
                    service.note_deaths(self.log_time);
                }
            }
        }
    }

    /// For each voter: the shortest TTL under which its observations are still fresh, if there is one.
    ///
    /// While this stays the same, an opinion changes only with its runs. That spares the count of every region at every entry.
    pub(crate) fn freshness(&self) -> Vec<Option<Duration>> {
        let files = self.file_index();
        let of_node = |node: &NodeId| {
            let received_at = self.current_observations(*node)?.received_at;
            files
                .opinion_ttls()
                .find(|ttl| self.log_time <= received_at.after(*ttl))
        };
        self.voters.keys().map(of_node).collect()
    }
}

impl ServiceState {
    /// How many of a region's probes may fail while it is up.
    pub(crate) fn spare_probes(&self, region: &RegionName) -> usize {
        self.config().region(region).map_or(0, Region::spare_probes)
    }
}
