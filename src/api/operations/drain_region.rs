//! Drains and undrains a region: the regions of one name in all services, taken as one.

use super::caller::{Caller, Permission};
use super::consequences::Consequences;
use super::context::Operations;
use super::drain::{DrainPlan, StartDrain, Target};
use super::error::OperationError;
use crate::cluster::Consistency;
use quorate_rules::{Action, DrainTarget, Failback, RegionName, ServiceName};
use quorate_telling::ClusterState;

#[derive(Debug, Clone)]
pub struct UndrainedRegion {
    pub was_drained: bool,
    /// The services that return to the region by themselves.
    pub returning: Vec<ServiceName>,
    /// The services that prefer the region, and need a person's switch.
    pub staying_away: Vec<ServiceName>,
    pub consequences: Consequences,
}

impl Operations {
    pub async fn drain_region(
        &self,
        caller: &Caller,
        region: RegionName,
        request: StartDrain,
    ) -> Result<DrainPlan, OperationError> {
        let by = caller.authorise(Permission::Deploy)?;
        let target = DrainTarget::Region(region.clone());
        let action = self.drain_action(caller, target, &request).await?;
        let plan =
            move |state: &ClusterState, drain: &Action| Target::Region(&region).plan(state, drain);
        self.drain(by, action, request.plan_only, plan).await
    }

    pub async fn undrain_region(
        &self,
        caller: &Caller,
        region: RegionName,
    ) -> Result<UndrainedRegion, OperationError> {
        let by = caller.authorise(Permission::Deploy)?;
        let name = region.clone();
        let look = move |state: &ClusterState| absent_services(state, &name);
        let ((mut returning, mut staying_away), _) = self
            .cluster
            .read_all(Consistency::Linearizable, look)
            .await?;
        let target = DrainTarget::Region(region.clone());
        let undrain = self.undrain_action(caller, target).await?;
        let change = self.change(by, undrain).await?;
        if change.consequences.leaves_drain() {
            returning.clear();
            staying_away.clear();
        }

        // A service whose traffic is in a dead or drained region comes at once, whatever its policy says.
        for (service, coming) in &change.consequences.moves {
            if coming.to.active().any(|active| *active == region) {
                staying_away.retain(|away| away != service);
            }
        }
        Ok(UndrainedRegion {
            was_drained: !change.is_unchanged,
            returning,
            staying_away,
            consequences: change.consequences,
        })
    }
}

/// The services that will return to the region by themselves, and those that prefer it but will stay away.
fn absent_services(
    state: &ClusterState,
    region: &RegionName,
) -> (Vec<ServiceName>, Vec<ServiceName>) {
    let (mut returning, mut staying_away) = (vec![], vec![]);
    for service in Target::Region(region).services(state) {
        if service.is_active(region) || service.is_only_observed() {
            continue;
        }
        let config = service.config();
        let is_preferred = service.prefers(region);
        if config.is_active_active()
            || is_preferred && config.policy.failback == Failback::Automatic
        {
            returning.push(config.name.clone());
        } else if is_preferred && !state.is_away_on_purpose(service) {
            staying_away.push(config.name.clone());
        }
    }
    (returning, staying_away)
}
