//! Whether the sites have seen an application up after a deploy's script.
//!
//! A verdict cannot tell: it stays "up" for some probes after the script's last restart.

use crate::decision::target::TargetName;
use crate::health::counting::ServiceHealth;
use crate::model::names::{EndpointId, NodeId};
use crate::model::service::Probe;
use crate::reports::opinion::Opinion;
use crate::reports::region::Parts;
use crate::reports::verdict::Verdict;

impl ServiceHealth<'_> {
    /// Whether a quorum reports the target up, by probes that began after the entry `script_end`.
    pub(crate) fn is_up_after_script(&self, target: &TargetName, script_end: u64) -> bool {
        let Some(region) = self.service.config().region(&target.region) else {
            return false;
        };
        let opinion_of = |node| {
            let opinions = self.probe_opinions(node, &region.name, |run| run.opinion);
            let probes = self.service.probes(&region.name);
            let fresh = probes.zip(opinions).map(|((probe, id), opinion)| {
                if self.has_passed_after_script(node, probe, *id, script_end) {
                    opinion
                } else {
                    Opinion::Unknown
                }
            });
            match target.server {
                Some(address) => {
                    let mut servers = Parts::of(region, fresh).addresses;
                    servers.remove(&address).unwrap_or_default()
                }
                None => self.service.opinion_on(region, fresh),
            }
        };
        let quorum = self.service.config().policy.quorum;
        self.electorate.tally_nodes(quorum, opinion_of).verdict() == Verdict::Up
    }

    fn has_passed_after_script(
        &self,
        node: NodeId,
        probe: &Probe,
        id: EndpointId,
        script_end: u64,
    ) -> bool {
        // A deploy restarts the application, and not every node can ask its database.
        if probe.is_of_database() {
            return true;
        }
        let observations = self.electorate.current_observations(node);
        let Some(check) = observations.and_then(|own| own.self_check.as_ref()) else {
            return false;
        };
        let has_passed = |id: EndpointId| {
            let passed_after = check.passed_after_script.get(&id);
            passed_after.is_some_and(|index| *index >= script_end)
        };
        // Until an edited probe has passed, the one before it decides.
        let endpoint = self.electorate.endpoints.get(&id);
        let replaced = endpoint.and_then(|endpoint| endpoint.replaces);
        has_passed(id) || replaced.is_some_and(has_passed)
    }
}
