//! Begins and finishes the deploy of one job, for any number of services.

use std::collections::BTreeSet;
use std::time::Duration;

use super::caller::{Caller, Permission};
use super::consequences::{self, Consequences};
use super::context::Operations;
use super::error::OperationError;
use super::holds;
use super::input::{hold_duration, required_reason};
use crate::cluster::Consistency;
use quorate_rules::{
    Action, Deploy, DeployId, DeployStage, Freeze, ServiceName, ServiceState, TargetName, Version,
};
use quorate_telling::ClusterState;

#[derive(Debug, Clone)]
pub struct BeginDeploy {
    pub services: BTreeSet<ServiceName>,
    pub id: DeployId,
    pub reason: String,
    pub lasts: Duration,
}

/// How far the services of a deploy are, after its script.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeployProgress {
    pub waiting: Vec<ServiceName>,
    /// Their freeze has ended before the nodes could tell whether they are up.
    pub lapsed: Vec<ServiceName>,
    pub damaged: Vec<DamagedService>,
    /// Somebody else holds them.
    pub frozen: Vec<ServiceName>,
    pub consequences: Consequences,
}

/// What has not come back after a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedService {
    pub service: ServiceName,
    pub down: Vec<TargetName>,
    pub had_traffic: bool,
}

/// The services of one deploy, and whose it is.
#[derive(Clone)]
struct Job {
    services: BTreeSet<ServiceName>,
    id: DeployId,
    by: String,
}

impl Operations {
    pub async fn begin_deploy(
        &self,
        caller: &Caller,
        request: BeginDeploy,
    ) -> Result<(), OperationError> {
        let by = caller.authorise(Permission::Deploy)?;
        if request.services.is_empty() {
            return Err(OperationError::invalid("services", "name a service"));
        }
        caller.check_hold_time(hold_duration(Some(request.lasts))?, "freeze")?;
        let action = Action::BeginDeploy {
            services: request.services,
            id: request.id,
            freeze: Freeze {
                by: by.name.clone(),
                reason: required_reason(request.reason)?.into(),
                until: None,
            },
            lasts: request.lasts,
        };
        self.require_deploys().await?;
        self.propose(by, action).await.map(drop)
    }

    /// Only the first call changes anything.
    pub async fn finish_deploy(
        &self,
        caller: &Caller,
        services: BTreeSet<ServiceName>,
        id: DeployId,
    ) -> Result<DeployProgress, OperationError> {
        let actor = caller.authorise(Permission::Deploy)?;
        let by = actor.name.clone();
        let job = Job { services, id, by };
        let asked = job.clone();
        let look = move |state: &ClusterState| (asked.is_running(state), asked.progress(state));
        let read = self.cluster.read_all(Consistency::Linearizable, look);
        let ((is_running, progress), _) = read.await?;
        if is_running {
            let Job { services, id, by } = job;
            let finish = Action::FinishDeploy { services, id, by };
            self.propose(actor, finish).await?;
        }
        Ok(progress)
    }

    /// The nodes of the last release could not read what a job holds.
    pub(super) async fn require_deploys(&self) -> Result<(), OperationError> {
        self.require_version(Version::knows_deploys).await
    }
}

impl Job {
    fn deploy_of<'s>(&self, service: &'s ServiceState) -> Option<&'s Deploy> {
        let mut deploys = service.recent_deploys();
        deploys.find(|deploy| deploy.belongs_to(&self.by, Some(self.id)))
    }

    fn is_running(&self, state: &ClusterState) -> bool {
        let names = self.services.iter();
        let mut deploys = names.filter_map(|name| self.deploy_of(state.services().get(name)?));
        deploys.any(|deploy| deploy.stage == DeployStage::Running)
    }

    /// It leaves out the services that the script has removed.
    fn progress(&self, state: &ClusterState) -> DeployProgress {
        let mut progress = DeployProgress::default();
        for name in &self.services {
            let Some(service) = state.services().get(name) else {
                continue;
            };
            let deploy = self.deploy_of(service);
            if deploy.is_some_and(|deploy| !deploy.is_over()) {
                progress.waiting.push(name.clone());
                let after_end = consequences_of_giving_up(state, service);
                progress.consequences.moves.extend(after_end.moves);
                continue;
            }

            if state.checks(service).is_frozen() {
                progress.frozen.push(name.clone());
            }
            let Some(deploy) = deploy else {
                progress.lapsed.push(name.clone());
                continue;
            };
            let ended = holds::of_deploy(service, deploy);
            progress.consequences.ended.push(ended);
            if let DeployStage::Over {
                down, has_failed, ..
            } = &deploy.stage
                && !down.is_empty()
            {
                progress.damaged.push(DamagedService {
                    service: name.clone(),
                    down: down.clone(),
                    had_traffic: *has_failed,
                });
            }
        }
        progress
    }
}

/// After the end of the freeze, the failover would be faster than the caller's next question.
fn consequences_of_giving_up(state: &ClusterState, service: &ServiceState) -> Consequences {
    let is_last_freeze = service.freezes().count() == 1;
    if !is_last_freeze || !service.has_dead_region() {
        return Consequences::default();
    }
    let name = &service.config().name;
    let service = Some(name.clone());
    consequences::of_service(state, name, &Action::Unfreeze { service }).unwrap_or_default()
}
