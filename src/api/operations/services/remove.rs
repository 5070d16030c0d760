//! Previews the removal of a service, and removes it.

use futures::future::join_all;
use tokio::task::unconstrained;

use super::change::ServiceChange;
use super::file::FOLLOWING_LIMIT;
use super::left_behind::{Readings, of_removal};
use super::{leases, revision};
use crate::cluster::Consistency;
use crate::operations::caller::{Caller, Permission};
use crate::operations::consequences::{self, Consequences};
use crate::operations::context::{Change, Operations};
use crate::operations::error::OperationError;
use crate::operations::removal_previews::SeenRemoval;
use quorate_rules::{Action, Actor, Refusal, ServiceName, ServiceState};
use quorate_telling::ClusterState;

#[derive(Debug, Clone)]
pub struct RemovalPreview {
    pub service: ServiceName,
    /// What stays in DNS, and whose leases end.
    pub changes: Vec<ServiceChange>,
    /// For [`RemoveService::confirmation`].
    pub confirmation: String,
    pub consequences: Consequences,
}

#[derive(Debug, Clone)]
pub struct RemoveService {
    pub service: ServiceName,
    /// Without this, the caller must have previewed the removal at the leader.
    pub is_confirmed: bool,
    /// That of a preview, or empty. With it, the removal is refused if the service has changed since.
    pub confirmation: String,
}

impl Operations {
    /// Unless `view_only` is set, the preview also confirms the caller's removal of the service as it is now.
    pub async fn preview_removal(
        &self,
        caller: &Caller,
        service: ServiceName,
        view_only: bool,
    ) -> Result<RemovalPreview, OperationError> {
        let by = caller.authorise(Permission::ChangeServices)?;
        if view_only {
            return self.describe_removal(service).await;
        }
        let seen = self.present_removal(&by, &service).await?;
        let preview = self.describe_removal(service).await?;
        self.removal_previews.remember(seen);
        Ok(preview)
    }

    pub async fn remove_service(
        &self,
        caller: &Caller,
        request: RemoveService,
    ) -> Result<Change, OperationError> {
        let by = caller.authorise(Permission::ChangeServices)?;
        let RemoveService {
            service,
            is_confirmed,
            confirmation,
        } = request;
        let _alone = self.service_changes.lock().await;
        if !confirmation.is_empty() {
            revision::require(self.cluster.as_ref(), &service, &confirmation, None).await?;
        }
        if !is_confirmed {
            let removal = self.present_removal(&by, &service).await?;
            if !self.removal_previews.contains(&removal) {
                return Err(OperationError::unconfirmed(format!(
                    "`{service}` would lose its failover and its leases, and nothing was changed: set `confirmed`, or preview the removal at the \
                     leader first"
                )));
            }
        }
        self.change(by, Action::RemoveService { service }).await
    }

    /// Previews further removals from the state alone, up to the first service that does not exist.
    pub async fn preview_following_removals(
        &self,
        caller: &Caller,
        mut services: Vec<ServiceName>,
    ) -> Result<Vec<RemovalPreview>, OperationError> {
        caller.authorise(Permission::ChangeServices)?;
        services.truncate(FOLLOWING_LIMIT);
        let look = move |state: &ClusterState| {
            let preview = |name: &ServiceName| {
                let service = state.services().get(name)?;
                let mut changes = of_removal(service.config(), None);
                changes.extend(leases::of_removal(service, state.log_time()));
                Some(RemovalPreview {
                    service: name.clone(),
                    changes,
                    confirmation: revision::name_of(Some(service.revision())),
                    consequences: consequences::of_service(state, name, &removal_of(name)).ok()?,
                })
            };
            services.iter().map_while(preview).collect()
        };
        // The preview of the first removal has confirmed the state.
        Ok(self.cluster.read_all(Consistency::Stale, look).await?.0)
    }

    /// Removes services together, each with the confirmation of its preview. The answer ends before the first that was not removed.
    pub async fn remove_following(
        &self,
        caller: &Caller,
        mut removals: Vec<(ServiceName, String)>,
    ) -> Result<Vec<Consequences>, OperationError> {
        let by = caller.authorise(Permission::ChangeServices)?;
        removals.truncate(FOLLOWING_LIMIT);
        let _alone = self.service_changes.lock().await;
        let look = move |state: &ClusterState| {
            let foresee = |(name, confirmation): &(ServiceName, String)| {
                let service = state.services().get(name);
                service.filter(|service| {
                    revision::name_of(Some(service.revision())) == *confirmation
                })?;
                let action = removal_of(name);
                Some((consequences::of_service(state, name, &action).ok()?, action))
            };
            removals.iter().map_while(foresee).collect::<Vec<_>>()
        };
        // The commit of the first removal has confirmed the state.
        let Ok((foreseen, _)) = self.cluster.read_all(Consistency::Stale, look).await else {
            return Ok(vec![]);
        };
        let propose = async |(consequences, action): (Consequences, Action)| {
            self.propose(by.clone(), action)
                .await
                .ok()
                .map(|_| consequences)
        };
        // When a task has used up its budget, tokio wakes its futures in another order.
        let removed = unconstrained(join_all(foreseen.into_iter().map(propose))).await;
        Ok(removed
            .into_iter()
            .map_while(|consequences| consequences)
            .collect())
    }

    /// What this person would see in a preview now.
    async fn present_removal(
        &self,
        by: &Actor,
        service: &ServiceName,
    ) -> Result<SeenRemoval, OperationError> {
        self.cluster.redirect_to_leader()?;
        let look = |state: &ClusterState| state.services().get(service).map(ServiceState::revision);
        let (revision, _) = self.cluster.read(Consistency::Linearizable, look).await?;
        Ok(SeenRemoval {
            person: by.name.clone(),
            service: service.clone(),
            revision: revision.ok_or_else(|| Refusal::NoService(service.clone()))?,
        })
    }

    async fn describe_removal(&self, name: ServiceName) -> Result<RemovalPreview, OperationError> {
        let look = |state: &ClusterState| {
            let service = state.services().get(&name)?;
            let of_leases = leases::of_removal(service, state.log_time());
            Some((service.config().clone(), of_leases, service.revision()))
        };
        let (found, _) = self.cluster.read(Consistency::Linearizable, look).await?;
        let Some((service, of_leases, revision)) = found else {
            return Err(Refusal::NoService(name).into());
        };
        let removal = removal_of(&name);
        let consequences = consequences::foresee(self.cluster.as_ref(), &removal).await?;
        let readings = Readings::ask(self.cluster.clone(), &name, service.records.clone()).await;

        let mut changes = of_removal(&service, Some(&readings));
        changes.extend(of_leases);
        Ok(RemovalPreview {
            service: name,
            changes,
            confirmation: revision::name_of(Some(revision)),
            consequences,
        })
    }
}

fn removal_of(name: &ServiceName) -> Action {
    Action::RemoveService {
        service: name.clone(),
    }
}
