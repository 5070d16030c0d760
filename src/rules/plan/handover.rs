//! To whom a leader hands over if it cannot write a service's records, or does not hear a site that a verdict needs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::health::electorate::Electorate;
use crate::log::audit::{Actor, Audit, AuditEntry};
use crate::model::names::{NodeId, RegionName};
use crate::reports::verdict::Verdict;
use crate::sabotage::Sabotage;
use crate::service::map::Services;
use crate::service::state::ServiceState;

/// The least time between two handovers. Nodes that each lack something else would otherwise pass leadership around.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(30);

/// The same during an outage.
const URGENT_HANDOVER_INTERVAL: Duration = Duration::from_secs(5);

/// What a node's last checks say about a service's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteAccess<'a> {
    Granted,
    Unchecked,
    Refused(&'a str),
}

/// Which nodes can write, and which should lead if the leader cannot.
#[derive(Debug, Clone, Copy)]
pub struct Handover<'a> {
    pub(crate) electorate: Electorate<'a>,
    pub(crate) services: &'a Services,
    pub(crate) audit: &'a Audit,
    pub(crate) is_provisional: bool,
}

impl<'a> Handover<'a> {
    pub fn write_access(&self, node: NodeId, service: &ServiceState) -> WriteAccess<'a> {
        // The reports of an earlier format have no such checks.
        if !service.config().has_records() || service.is_only_observed() || self.is_provisional {
            return WriteAccess::Granted;
        }
        let checks = self
            .electorate
            .current_observations(node)
            .and_then(|it| it.self_check.as_ref()?.records.as_ref());
        let Some(checks) = checks.filter(|checks| checks.revision >= service.revision()) else {
            return WriteAccess::Unchecked;
        };
        match checks.services.get(&service.config().name) {
            None => WriteAccess::Granted,
            Some(None) => WriteAccess::Unchecked,
            Some(Some(why)) => WriteAccess::Refused(why),
        }
    }

    /// The node that should lead instead of `leader`, which cannot write a service that is leaving an outage.
    ///
    /// That outranks whatever else only the leader can write, except other outages that it is about to end.
    pub fn rescuer(&self, leader: NodeId, service: &ServiceState) -> Option<NodeId> {
        if !service.is_leaving_outage() || !self.may_hand_over(URGENT_HANDOVER_INTERVAL) {
            return None;
        }
        let others = self.electorate.followers(leader).into_iter();
        let able = others.filter(|node| *node != leader && self.can_write(*node, service));
        self.best_in_outage(leader, able)
    }

    /// The node that should lead instead of `leader`, because it hears a node that a verdict or a write needs.
    ///
    /// Without an outage, no service may lose by it. Otherwise the new leader would hand back for what it cannot write.
    pub fn better_listener(&self, leader: NodeId) -> Option<NodeId> {
        let mut candidates = self.electorate.better_linked(leader);
        if candidates.is_empty() || !self.may_hand_over(URGENT_HANDOVER_INTERVAL) {
            return None;
        }
        let is_in_outage = |service: &ServiceState| {
            let doubted = self.doubted_region(service);
            doubted.is_some_and(|region| service.verdict(region) != Verdict::Up)
                || service.is_leaving_outage() && !self.can_write(leader, service)
        };
        let lacks_verdict = |service: &ServiceState| {
            let mut regions = service.active_regions();
            regions.any(|region| service.verdict(region) == Verdict::Undecided)
        };
        if !self.services.values().any(is_in_outage) {
            let is_needed = self.services.values().any(lacks_verdict);
            candidates.retain(|node| is_needed && self.writes_all_that(*node, leader));
        }
        self.best_in_outage(leader, candidates.into_iter())
    }

    /// Whether `node` can write every zone, table and service that `leader` can.
    fn writes_all_that(&self, node: NodeId, leader: NodeId) -> bool {
        let zones = |node| {
            let observations = self.electorate.live_observations(node)?;
            Some(&observations.self_check.as_ref()?.zones)
        };
        let (Some(of_node), Some(of_leader)) = (zones(node), zones(leader)) else {
            return false;
        };
        let mut writable = of_leader.iter().filter(|(_, error)| error.is_none());
        writable.all(|(zone, _)| of_node.get(zone) == Some(&None))
            && !self.costs_a_service(node, leader)
    }

    /// A key may lack the right to single records of a zone.
    fn costs_a_service(&self, node: NodeId, leader: NodeId) -> bool {
        self.services.values().any(|service| {
            self.can_write(leader, service)
                && matches!(self.write_access(node, service), WriteAccess::Refused(_))
        })
    }

    /// An active region that a site reports down. One that is not up comes first.
    fn doubted_region(&self, service: &'a ServiceState) -> Option<&'a RegionName> {
        service
            .active_regions()
            .filter(|region| self.electorate.health_of(service).tally(region).down > 0)
            .min_by_key(|region| service.verdict(region) == Verdict::Up)
    }

    /// Of the candidates that can end the outages which `leader` is about to end, the one with the most followers.
    fn best_in_outage(
        &self,
        leader: NodeId,
        candidates: impl Iterator<Item = NodeId>,
    ) -> Option<NodeId> {
        let is_being_written = |service: &&ServiceState| {
            let is_unwritten = service.open().is_some_and(|open| open.written.is_none());
            service.is_leaving_outage()
                && is_unwritten
                && service.error().is_none()
                && self.can_write(leader, service)
        };
        let needed = || self.services.values().filter(is_being_written);
        let rank = |node| {
            let reported = self.electorate.live_observations(node)?.received_at;
            Some((self.electorate.followers(node).len(), reported, node))
        };
        candidates
            .filter(|node| needed().all(|service| self.can_write(*node, service)))
            .filter_map(rank)
            .max()
            .map(|(_, _, node)| node)
    }

    pub fn can_write(&self, node: NodeId, service: &ServiceState) -> bool {
        self.write_access(node, service) == WriteAccess::Granted
    }

    fn may_hand_over(&self, interval: Duration) -> bool {
        let entries = self.audit.entries.iter();
        let cluster = Actor::cluster();
        let mut handovers = entries.filter(|entry| entry.by == cluster);
        let is_recent = |entry: &AuditEntry| self.electorate.now < entry.at.at.after(interval);
        !handovers.any(is_recent) && !Sabotage::NoHandover.active()
    }

    /// The node that should lead instead of `leader`, which cannot write to `zone`.
    ///
    /// A table counts as a zone here. `own` has the leader's zones, each with the error of its last check. The new leader must be able to write to `zone`, and to
    /// every zone that the old one can write to. So no service loses by a handover.
    pub fn handover_target(
        &self,
        leader: NodeId,
        own: &BTreeMap<String, Option<String>>,
        zone: &str,
    ) -> Option<NodeId> {
        if !self.may_hand_over(HANDOVER_INTERVAL) {
            return None;
        }
        let needed = || {
            own.iter()
                .filter(|(name, error)| *name == zone || error.is_none())
        };
        // While the sites disagree, a node that hears fewer of them would have to hand back.
        let mut services = self.services.values();
        let needs_all_sites = services.any(|it| self.doubted_region(it).is_some());
        let may_lead = |node: &&NodeId| {
            **node != leader
                && !(needs_all_sites && self.electorate.better_linked(**node).contains(&leader))
                && !self.costs_a_service(**node, leader)
        };
        let mut able = vec![];
        let reached =
            (self.electorate.voters.keys()).filter(|node| !self.electorate.misses(leader, **node));
        for node in reached.filter(may_lead) {
            let Some(observations) = self
                .electorate
                .live_observations(*node)
                .filter(|it| it.blind.is_none())
            else {
                continue;
            };
            let Some(check) = &observations.self_check else {
                continue;
            };
            if needed().all(|(name, _)| check.zones.get(name) == Some(&None)) {
                able.push((observations.received_at, *node));
            }
        }
        // Choose the node that reported last: it is the most likely to be alive.
        able.into_iter().max().map(|(_, node)| node)
    }
}
