//! The usual case of readiness: every node sees every probe of a service pass. Nothing needs to be counted then.

use quorate_rules::{LoggedRun, NodeId, Opinion, Outcome, Region, ServiceState, Verdict};

use crate::state::ClusterState;
use crate::status::survivors::has_public_port;

impl ClusterState {
    /// Whether each node could do its whole part in a failover to any region, and the others could do without it.
    /// `false` only means that a closer look is needed.
    pub(crate) fn is_unanimous(&self, service: &ServiceState) -> bool {
        let mut regions = service.config().regions.iter();
        service.drained_servers().is_empty()
            && regions.all(|region| self.is_up_everywhere(service, region))
            && self.all_nodes_see()
            && self
                .voters()
                .keys()
                .all(|node| self.could_lead(*node, service))
            && self.has_spare_site(service)
            && (service.config().has_records() || self.observations().values().all(has_public_port))
    }

    fn is_up_everywhere(&self, service: &ServiceState, region: &Region) -> bool {
        let policy = &service.config().policy;
        let passes = |run: &LoggedRun| {
            run.opinion == Opinion::Up
                && run.outcome == Outcome::Pass
                && !policy
                    .counted_tolerance()
                    .may_lack_passes(run.recent, policy.rise)
        };
        service.verdict(&region.name) == Verdict::Up
            && service.dropped_in(&region.name).is_empty()
            && region.dynamodb.is_none()
            && region.database_probe().is_none()
            && service.probes(&region.name).all(|(_, id)| {
                let runs = self.health(service).counted_runs(*id);
                runs.filter(|(_, run)| passes(run)).count() == self.voters().len()
            })
    }

    fn could_lead(&self, node: NodeId, service: &ServiceState) -> bool {
        self.handover().can_write(node, service)
            && self
                .voters()
                .keys()
                .all(|peer| !self.electorate().misses(node, *peer))
    }

    /// That takes three sites at least, so a majority of the voters also outlives one node.
    fn has_spare_site(&self, service: &ServiceState) -> bool {
        let tally = self
            .electorate()
            .tally_nodes(service.config().policy.quorum, |_| Opinion::Up);
        tally.sites > tally.needed
    }
}
