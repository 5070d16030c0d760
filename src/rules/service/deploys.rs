//! The deploys of a service, and what they wait for.

use std::time::Duration;

use crate::decision::target::TargetName;
use crate::log::deploy::Deploy;
use crate::log::holds::Freeze;
use crate::model::names::LogTime;
use crate::reports::node::DeployWatch;
use crate::service::state::ServiceState;

/// The time that an application gets to start, after the script has ended.
const START_TIME: Duration = Duration::from_secs(30);

impl ServiceState {
    /// The deploys that hold the service, the oldest first.
    pub fn deploys(&self) -> impl Iterator<Item = &Deploy> {
        self.recent_deploys().filter(|deploy| !deploy.is_over())
    }

    /// The same with those that have just ended.
    pub fn recent_deploys(&self) -> impl Iterator<Item = &Deploy> {
        self.holds.deploys.iter()
    }

    pub fn longest_deploy(&self) -> Option<&Deploy> {
        self.deploys()
            .max_by_key(|deploy| deploy.freeze.until.map(|until| until.at))
    }

    /// Since when deploys have held the service without a break.
    pub fn deploying_since(&self) -> Option<LogTime> {
        self.deploys().map(|deploy| deploy.since).min()
    }

    /// All that must end before its automatic switches resume, beside a freeze of the cluster.
    pub fn freezes(&self) -> impl Iterator<Item = &Freeze> {
        let of_deploys = self.deploys().map(|deploy| &deploy.freeze);
        self.lone_freeze().into_iter().chain(of_deploys)
    }

    pub(crate) fn deploy_watch(&self) -> Option<DeployWatch> {
        self.deploying_since()?;
        let script_end = self.deploys().filter_map(Deploy::script_end).max();
        Some(DeployWatch { script_end })
    }

    /// What a deploy that begins now must leave up. An earlier deploy may just have stopped some of that.
    pub(crate) fn targets_to_await(&self) -> Vec<TargetName> {
        let is_up = |target: &TargetName| match target.server {
            Some(address) => self
                .address_verdict(&target.region, address)
                .is_some_and(|verdict| verdict.up_since().is_some()),
            None => self.up_since(&target.region).is_some(),
        };
        let is_awaited =
            |target: &TargetName| self.deploys().any(|other| other.awaited.contains(target));
        self.targets()
            .filter(|target| is_up(target) || is_awaited(target))
            .collect()
    }

    /// Whether a deploy waits for a target. People may stop what they have drained.
    pub(crate) fn is_awaited_by(&self, deploy: &Deploy, target: &TargetName) -> bool {
        if self.serves(target) {
            return target.server.is_none() || deploy.awaited.contains(target);
        }
        let is_drained = self.is_out_of_service(&target.region)
            || target.server.is_some_and(|own| self.is_server_drained(own));
        !is_drained && deploy.awaited.contains(target)
    }

    /// The longest pause between two probes of one endpoint.
    pub fn longest_probe_interval(&self) -> Duration {
        let regions = self.config().regions.iter();
        let probes = regions.flat_map(|region| &region.probes);
        probes.map(|probe| probe.interval).max().unwrap_or_default()
    }

    /// How long a deploy waits after its script: for the start, and for the probes that show it.
    pub(crate) fn start_timeout(&self) -> Duration {
        let probes = self.config().policy.rise.saturating_add(1);
        START_TIME.saturating_add(self.longest_probe_interval().saturating_mul(probes))
    }
}
