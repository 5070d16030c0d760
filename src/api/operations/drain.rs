//! The plan and the progress of a drain, for regions and servers alike.

use std::net::IpAddr;
use std::time::Duration;

use super::caller::Caller;
use super::consequences::{Consequences, foresee, rehearse};
use super::context::Operations;
use super::error::OperationError;
use super::input::{hold_duration, required_reason};
use crate::cluster::Consistency;
use quorate_base::tls::Role;
use quorate_rules::{
    Action, Actor, DrainTarget, Placement, Refusal, RegionName, ServiceName, ServiceState,
    TargetName,
};
use quorate_telling::{ClusterState, Describe, DrainProgress};

#[derive(Debug, Clone)]
pub struct StartDrain {
    pub reason: String,
    /// `None` has no end.
    pub lasts: Option<Duration>,
    /// Nothing is changed.
    pub plan_only: bool,
}

#[derive(Debug, Clone)]
pub struct DrainPlan {
    /// The services that have traffic there.
    pub services: Vec<DrainedService>,
    pub consequences: Consequences,
    pub warnings: Vec<String>,
}

/// A service that still has traffic at what is drained.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrainedService {
    pub service: ServiceName,
    pub status: DrainStatus,
    /// The regions that get the traffic.
    pub to: Vec<RegionName>,
    pub detail: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrainStatus {
    Due,
    Moving,
    Waiting,
    Held,
}

/// What is drained.
#[derive(Clone, Copy)]
pub(crate) enum Target<'a> {
    Region(&'a RegionName),
    Server(IpAddr),
}

impl Operations {
    /// A pipeline adds a drain of its own. A person's replaces that of other people.
    pub(super) async fn drain_action(
        &self,
        caller: &Caller,
        target: DrainTarget,
        request: &StartDrain,
    ) -> Result<Action, OperationError> {
        self.cluster.redirect_to_leader()?;
        let (by, reason) = (caller.name(), required_reason(request.reason.clone())?);
        let lasts = hold_duration(request.lasts)?;
        caller.check_hold_time(lasts, "drain")?;
        if let (Role::Pipeline, Some(lasts)) = (caller.role(), lasts) {
            self.require_deploys().await?;
            return Ok(Action::DrainOwn {
                target,
                by,
                reason,
                lasts,
            });
        }
        Ok(match target {
            DrainTarget::Region(region) => Action::Drain {
                region,
                by,
                reason,
                lasts,
            },
            DrainTarget::Server(address) => Action::DrainServer {
                address,
                by,
                reason,
                lasts,
            },
        })
    }

    pub(super) async fn undrain_action(
        &self,
        caller: &Caller,
        target: DrainTarget,
    ) -> Result<Action, OperationError> {
        if caller.role() == Role::Pipeline {
            self.require_deploys().await?;
            let by = caller.name();
            return Ok(Action::UndrainOwn { target, by });
        }
        Ok(match target {
            DrainTarget::Region(region) => Action::Undrain { region },
            DrainTarget::Server(address) => Action::UndrainServer { address },
        })
    }

    pub(super) async fn drain(
        &self,
        by: Actor,
        drain: Action,
        plan_only: bool,
        plan: impl FnOnce(&ClusterState, &Action) -> Result<Vec<DrainedService>, Refusal>
        + Send
        + 'static,
    ) -> Result<DrainPlan, OperationError> {
        let consequences = foresee(self.cluster.as_ref(), &drain).await?;
        let rehearsed = drain.clone();
        let look = move |state: &ClusterState| plan(state, &rehearsed);
        let (services, _) = self.cluster.read_all(Consistency::Stale, look).await?;
        if !plan_only {
            self.propose(by, drain).await?;
        }
        Ok(DrainPlan {
            services: services?,
            consequences,
            warnings: vec![],
        })
    }
}

impl Target<'_> {
    /// The services whose files have it.
    pub fn services(self, state: &ClusterState) -> impl Iterator<Item = &ServiceState> {
        state.services().values().filter(move |service| {
            service.config().regions.iter().any(|region| match self {
                Self::Region(name) => region.name == *name,
                Self::Server(address) => region.has_address(address),
            })
        })
    }

    /// What it is in the regions of a service.
    fn names_in(self, service: &ServiceState) -> impl Iterator<Item = TargetName> {
        let regions = service.config().regions.iter();
        regions.filter_map(move |region| match self {
            Self::Region(name) => (region.name == *name).then(|| TargetName::region(name)),
            Self::Server(address) => region
                .has_address(address)
                .then(|| TargetName::server(&region.name, address)),
        })
    }

    /// Until the last answer with it expires.
    pub fn cached_for(self, state: &ClusterState, service: &ServiceState) -> Option<Duration> {
        let names = self.names_in(service);
        let times = names.map(|name| state.time_to_follow(service, &name.region, name.server));
        times.max().flatten()
    }

    /// Whether the service has left it, except for visitors who are seen to be forwarded.
    pub fn is_forwarded(self, state: &ClusterState, service: &ServiceState) -> bool {
        let progress = self.progress(state, service);
        progress.is_none_or(|progress| progress.status == DrainStatus::Moving)
            && service.pending().is_none()
            && self
                .names_in(service)
                .all(|name| state.is_forwarded(service, &name))
    }

    /// Applies the drain to an excerpt of each service, so that the plan follows the real rules.
    pub(super) fn plan(
        self,
        state: &ClusterState,
        drain: &Action,
    ) -> Result<Vec<DrainedService>, Refusal> {
        match self {
            Self::Region(region) => state.check_region(region)?,
            Self::Server(address) => state.check_server(address)?,
        }
        let mut plan = vec![];
        for service in self.services(state) {
            let mut drained = state.excerpt(&service.config().name);
            rehearse(&mut drained, drain.clone())?;
            let services = drained.services().values();
            plan.extend(services.filter_map(|service| self.progress(&drained, service)));
        }
        Ok(plan)
    }

    /// `None` if the service has no traffic there.
    pub fn progress(self, state: &ClusterState, service: &ServiceState) -> Option<DrainedService> {
        let progress = match self {
            Self::Region(region) => state.drain_progress(service, region),
            Self::Server(address) => state.server_drain_progress(service, address),
        };
        let (status, to, detail) = match progress {
            DrainProgress::Clear => return None,
            DrainProgress::Due(to) => {
                let ends = service
                    .running_rollout()
                    .filter(|_| matches!(self, Self::Region(_)))
                    .map(|rollout| format!("this ends the rollout to {}", rollout.plan.to));
                (DrainStatus::Due, Some(to), ends)
            }
            DrainProgress::Moving(stalled) => (
                DrainStatus::Moving,
                service.placement().cloned(),
                stalled.map(|why| why.describe()),
            ),
            DrainProgress::Waiting(why) => (DrainStatus::Waiting, None, Some(why.to_string())),
            DrainProgress::Held(why) => (DrainStatus::Held, None, Some(why.to_string())),
        };
        Some(DrainedService {
            service: service.config().name.clone(),
            status,
            to: to.iter().flat_map(Placement::regions).cloned().collect(),
            detail,
        })
    }
}
