//! What all operations share: the cluster, and the way of a proposal into the audit log.

use std::sync::Arc;

use tokio::sync::Mutex;

use super::consequences::{self, Consequences};
use super::error::OperationError;
use super::removal_previews::RemovalPreviews;
use crate::cluster::{Cluster, ClusterError, Consistency};
use quorate_rules::{Action, Actor, Response, Version};
use quorate_telling::ClusterState;

/// The operations of one node. Its transports must share one value, because it orders the changes of service files.
pub struct Operations {
    pub(super) cluster: Arc<dyn Cluster>,
    pub(super) removal_previews: RemovalPreviews,
    /// Locked from the last check of a service's file or removal until its commit.
    pub(super) service_changes: Mutex<()>,
}

/// What an action has done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The state was as wanted already.
    pub is_unchanged: bool,
    pub consequences: Consequences,
}

impl Operations {
    pub fn new(cluster: Arc<dyn Cluster>) -> Self {
        Self {
            cluster,
            removal_previews: RemovalPreviews::default(),
            service_changes: Mutex::default(),
        }
    }

    /// Refuses what the rules of the last release cannot do.
    pub(super) async fn require_version(
        &self,
        can: fn(Version) -> bool,
    ) -> Result<(), OperationError> {
        self.cluster.redirect_to_leader()?;
        let look = |state: &ClusterState| can(state.version().number);
        if self.cluster.read(Consistency::Linearizable, look).await?.0 {
            return Ok(());
        }
        Err(OperationError::Cluster(ClusterError::Forbidden {
            reason: "VERSION",
            description: "this needs cluster version 3: see `quoratectl cluster version`".into(),
        }))
    }

    /// Proposes an action, so that the audit log has it even if the state refuses it. A refusal becomes an error.
    pub(super) async fn propose(
        &self,
        by: Actor,
        action: Action,
    ) -> Result<Response, OperationError> {
        let action = Box::new(action);
        match self.cluster.propose(Action::Audited { by, action }).await? {
            Response::Refused(refusal) => Err(refusal.into()),
            response => Ok(response),
        }
    }

    /// Proposes an action, and names the holds that it ends and the moves that follow.
    pub(super) async fn propose_with_consequences(
        &self,
        by: Actor,
        action: Action,
    ) -> Result<(Response, Consequences), OperationError> {
        self.cluster.redirect_to_leader()?;
        let consequences = consequences::foresee(self.cluster.as_ref(), &action).await?;
        Ok((self.propose(by, action).await?, consequences))
    }

    /// As [`Self::propose_with_consequences`], for an action whose response carries no value.
    pub(super) async fn change(&self, by: Actor, action: Action) -> Result<Change, OperationError> {
        let (response, consequences) = self.propose_with_consequences(by, action).await?;
        Ok(Change {
            is_unchanged: response == Response::Unchanged,
            consequences,
        })
    }
}
