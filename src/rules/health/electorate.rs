//! Whose opinion counts, and how the sites are counted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::decision::evidence::SelfCheckEvidence;
use crate::health::observed::{EndpointState, Health};
use crate::model::names::{EndpointId, LogTime, NodeId, Site};
use crate::model::service::{Probe, Quorum};
use crate::model::shared_map::SharedMap;
use crate::reports::node::Report;
use crate::reports::opinion::{NodeObservations, Opinion};
use crate::reports::verdict::Tally;
use crate::sabotage::Sabotage;

/// A node that has not reported for this long counts as silent.
pub(crate) const SILENT: Duration = Duration::from_secs(10);

/// The voters and their reports at one moment of the log.
#[derive(Debug, Clone, Copy)]
pub struct Electorate<'a> {
    pub(crate) voters: &'a BTreeMap<NodeId, Site>,
    pub(crate) observations: &'a BTreeMap<NodeId, NodeObservations>,
    pub(crate) endpoints: &'a SharedMap<EndpointId, EndpointState>,
    pub(crate) now: LogTime,
    pub(crate) term: u64,
}

impl Health {
    pub fn electorate(&self, now: LogTime, term: u64) -> Electorate<'_> {
        Electorate {
            voters: &self.voters,
            observations: &self.observations,
            endpoints: &self.endpoints,
            now,
            term,
        }
    }
}

impl<'a> Electorate<'a> {
    /// Whether this is the last report that was accepted from its node.
    pub fn has_accepted(&self, report: &Report) -> bool {
        self.observations
            .get(&report.node)
            .is_some_and(|accepted| accepted.seq == report.seq)
    }

    /// Counts the sites by the opinions of their nodes.
    pub fn tally_nodes(&self, quorum: Quorum, of_node: impl Fn(NodeId) -> Opinion) -> Tally {
        Tally::of_sites(self.by_site(of_node).map(|(_, opinion)| opinion), quorum)
    }

    /// Each site's opinion, from those of its nodes. Every rule counts, and voters are few, so this searches and builds no map.
    pub(crate) fn by_site(
        self,
        of_node: impl Fn(NodeId) -> Opinion,
    ) -> impl Iterator<Item = (&'a Site, Opinion)> {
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

    /// A node's observations, unless they are of an earlier term.
    pub fn current_observations(&self, node: NodeId) -> Option<&'a NodeObservations> {
        let observations = self.observations.get(&node)?;
        let is_of_this_term = observations.term == self.term || Sabotage::KeepOpinions.active();
        is_of_this_term.then_some(observations)
    }

    /// A node's observations, unless it has been silent for a while.
    pub fn live_observations(&self, node: NodeId) -> Option<&'a NodeObservations> {
        self.current_observations(node)
            .filter(|observations| self.now.since(observations.received_at) < SILENT)
    }

    /// The self-check of each voter that reported in this term.
    pub fn self_checks(&self) -> BTreeMap<NodeId, SelfCheckEvidence> {
        let mut checks = BTreeMap::new();
        for (node, site) in self.voters {
            let Some(observations) = self.observations.get(node) else {
                continue;
            };
            if observations.term == self.term {
                let check = observations.self_check.clone().unwrap_or_default();
                let (site, blind) = (site.clone(), observations.blind.clone());
                let evidence = SelfCheckEvidence {
                    site,
                    blind,
                    controls: check.controls,
                    peers: check.peers,
                };
                checks.insert(*node, evidence);
            }
        }
        checks
    }

    pub fn sites(&self) -> BTreeSet<Site> {
        self.voters.values().cloned().collect()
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

    /// The voters that could follow this one, and itself. Two nodes count as linked until one of them has said otherwise.
    pub fn followers(&self, leader: NodeId) -> BTreeSet<NodeId> {
        let voters = self.voters.keys().copied();
        voters
            .filter(|node| self.are_linked(leader, *node))
            .collect()
    }

    pub fn are_linked(&self, one: NodeId, other: NodeId) -> bool {
        !self.misses(one, other) && !self.misses(other, one)
    }

    /// Whether a node has said that it does not reach a peer, or that the peer cannot store.
    pub fn misses(&self, node: NodeId, peer: NodeId) -> bool {
        let observations = self.observations.get(&node);
        let check = observations.and_then(|observations| observations.self_check.as_ref());
        check.is_some_and(|check| check.peers.get(&peer) == Some(&false))
    }

    /// The followers of `leader` that would have all its followers, and more.
    pub fn better_linked(&self, leader: NodeId) -> Vec<NodeId> {
        let own = self.followers(leader);
        // A node that the leader misses cannot report, so what it said last may be long past.
        let would_follow = |peer: NodeId, node: NodeId| {
            self.are_linked(node, peer) || self.misses(leader, peer) && !self.misses(node, peer)
        };
        let followers = |node: NodeId| {
            let voters = self.voters.keys().copied();
            voters.filter(|peer| would_follow(*peer, node)).collect()
        };
        let others = own.iter().copied();
        others
            .filter(|node| is_more(&followers(*node), &own))
            .collect()
    }
}

/// Whether `nodes` has all of `than`, and more.
pub fn is_more(nodes: &BTreeSet<NodeId>, than: &BTreeSet<NodeId>) -> bool {
    nodes.len() > than.len() && nodes.is_superset(than)
}
