//! How the probe of a database counts: it can take its whole region down, whatever `need` and `min_up` spare.
//!
//! A node that cannot ask the database judges the region by the other probes. So a wrong password causes no failover, and holds none.
//! Readiness shows such a node.

use crate::health::counting::ServiceHealth;
use crate::model::names::{EndpointId, NodeId, RegionName, Site};
use crate::reports::node::Outcome;
use crate::reports::opinion::{LoggedRun, NodeObservations, Opinion};

impl<'a> ServiceHealth<'a> {
    /// What a database adds to a node's opinion on its region. Up means that the node knows nothing against it.
    pub(super) fn database_opinion(
        &self,
        site: &Site,
        observations: &NodeObservations,
        id: EndpointId,
        opinion: impl Fn(&LoggedRun) -> Opinion,
    ) -> Opinion {
        let counted = self
            .electorate
            .endpoints
            .get(&id)
            .filter(|endpoint| endpoint.counts_at(site));
        let Some((endpoint, run)) = counted.zip(observations.runs.get(&id)) else {
            return Opinion::Up;
        };
        if !self.is_fresh(observations, &endpoint.probe) {
            return Opinion::Unknown;
        }
        match opinion(run) {
            // A first pass must not make the region look worse than no result did.
            Opinion::Unknown if run.outcome == Outcome::Pass => Opinion::Up,
            formed => formed,
        }
    }

    /// Why a node would not notice the death of a region's database. `None` if it would, or if the policy does not ask for that.
    pub fn database_trouble(&self, node: NodeId, region: &RegionName) -> Option<&'a str> {
        let (_, id) = self
            .service
            .probes(region)
            .find(|(probe, _)| probe.is_of_database())?;
        let observations = self.electorate.observations.get(&node)?;
        if let Some(why) = observations.trouble(*id) {
            return Some(why);
        }
        if !observations.runs.contains_key(id) {
            return Some("it has no result");
        }
        let counts = self
            .electorate
            .endpoints
            .get(id)?
            .counts_at(self.electorate.voters.get(&node)?);
        (!counts).then_some("it has never passed")
    }
}
