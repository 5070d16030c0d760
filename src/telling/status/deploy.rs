//! Which failures are the planned work of a deploy. They wake nobody, and are no incident.
//!
//! | during a deploy | planned |
//! |---|---|
//! | eu is down for 25 s, and then us | yes |
//! | eu and us are down together | no |
//! | eu was down before the deploy | no |
//! | eu has been down for [`LONGEST_DOWNTIME`] | no |

use std::time::Duration;

use quorate_rules::{DeployStage, LogTime, RegionName, Sabotage, ServiceState, State};

/// A longer downtime needs a person, whatever time the job has asked for.
const LONGEST_DOWNTIME: Duration = Duration::from_mins(5);

/// Whether a deploy explains all that may fail for the users of a service now.
pub fn deploy_explains_harm(rules: &State, service: &ServiceState) -> bool {
    let regions = service.config().regions.iter().map(|region| &region.name);
    let mut with_traffic = regions.filter(|region| service.has_traffic(region));
    service.deploying_since().is_some()
        && with_traffic.all(|region| deploy_explains(rules, service, region))
}

/// Whether a deploy explains all that may fail in a region now.
pub(crate) fn deploy_explains(rules: &State, service: &ServiceState, region: &RegionName) -> bool {
    let Some(began) = service.deploying_since() else {
        return false;
    };
    let is_planned = |down_since: LogTime| {
        began <= down_since && rules.log_time().since(down_since) < LONGEST_DOWNTIME
    };
    // A server that has left the records may have been dead for weeks.
    let targets = service.targets().filter(|target| {
        target.region == *region && (target.server.is_none() || service.serves(target))
    });
    let mut deaths = targets.filter_map(|target| service.target_down_since(&target));
    Sabotage::DeploysHideOutages.active() || deaths.all(is_planned) && !are_all_dead(rules, service)
}

/// A verdict outlasts a restart by several probes. So a script that restarts one region after the other can make all look down.
fn are_all_dead(rules: &State, service: &ServiceState) -> bool {
    service.config().regions.iter().all(|region| {
        let name = &region.name;
        let was_probed_again =
            |since| rules.log_time().since(since) >= service.longest_probe_interval();
        service.down_since(name).is_some_and(was_probed_again)
            && !service.is_partly_up(name)
            && rules.health(service).latest_results(name).up == 0
    })
}

/// Whether a region has come up again in a deploy, which may have just ended.
pub(crate) fn has_restarted_in_deploy(service: &ServiceState, region: &RegionName) -> bool {
    let Some(up_since) = service.up_since(region) else {
        return false;
    };
    service.recent_deploys().any(|deploy| match deploy.stage {
        DeployStage::Over { at, .. } => (deploy.since..=at).contains(&up_since),
        DeployStage::Running | DeployStage::Starting { .. } => deploy.since <= up_since,
    })
}
