//! Drains and undrains a server: one address in all services, taken as one.

use std::net::IpAddr;

use super::caller::{Caller, Permission};
use super::consequences::Consequences;
use super::context::Operations;
use super::drain::{DrainPlan, StartDrain, Target};
use super::error::OperationError;
use crate::cluster::Consistency;
use quorate_rules::{Action, DrainTarget, ServiceName, ServiceState};
use quorate_telling::ClusterState;

#[derive(Debug, Clone)]
pub struct UndrainedServer {
    pub was_drained: bool,
    /// The services whose records leave the server out now.
    pub returning: Vec<ServiceName>,
    pub consequences: Consequences,
}

impl Operations {
    pub async fn drain_server(
        &self,
        caller: &Caller,
        address: IpAddr,
        request: StartDrain,
    ) -> Result<DrainPlan, OperationError> {
        let by = caller.authorise(Permission::Deploy)?;
        let target = DrainTarget::Server(address);
        let action = self.drain_action(caller, target, &request).await?;
        let look = move |state: &ClusterState| warnings(state, address);
        let (warnings, _) = self
            .cluster
            .read_all(Consistency::Linearizable, look)
            .await?;
        let plan =
            move |state: &ClusterState, drain: &Action| Target::Server(address).plan(state, drain);
        let plan = self.drain(by, action, request.plan_only, plan).await?;
        Ok(DrainPlan { warnings, ..plan })
    }

    pub async fn undrain_server(
        &self,
        caller: &Caller,
        address: IpAddr,
    ) -> Result<UndrainedServer, OperationError> {
        let by = caller.authorise(Permission::Deploy)?;
        let leaves_it_out = move |service: &&ServiceState| {
            !service.is_only_observed()
                && service
                    .active_regions()
                    .any(|region| service.dropped_in(region).contains(&address))
        };
        let look = move |state: &ClusterState| -> Vec<ServiceName> {
            let services = state.services().values().filter(leaves_it_out);
            services
                .map(|service| service.config().name.clone())
                .collect()
        };
        let (mut returning, _) = self
            .cluster
            .read_all(Consistency::Linearizable, look)
            .await?;
        let undrain = self.undrain_action(caller, DrainTarget::Server(address));
        let change = self.change(by, undrain.await?).await?;
        if change.consequences.leaves_drain() {
            returning.clear();
        }
        Ok(UndrainedServer {
            was_drained: !change.is_unchanged,
            returning,
            consequences: change.consequences,
        })
    }
}

/// The regions whose probes would all test drained servers.
fn warnings(state: &ClusterState, address: IpAddr) -> Vec<String> {
    let mut warnings = vec![];
    for service in state.services().values() {
        let config = service.config();
        let is_drained = |tested| tested == address || service.is_server_drained(tested);
        for region in config
            .regions
            .iter()
            .filter(|region| region.has_address(address))
        {
            if region
                .probes
                .iter()
                .all(|probe| region.address_of(probe).is_some_and(is_drained))
            {
                warnings.push(format!(
                    "{}: every probe of {region} tests a drained server, so {region} counts as down if you stop it: probe another server first, or drain the region",
                    config.name,
                    region = region.name
                ));
            }
        }
    }
    warnings
}
