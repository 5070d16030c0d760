//! Applies a service file, and those that follow it in the same call.
//!
//! The first file gets every check and every error. The others only save calls and commits: the answer ends before the first of them
//! that has a problem, and the caller sends that one as the first of its next call.

use std::time::Duration;

use futures::future::join_all;
use tokio::task::unconstrained;
use tokio::time::Instant;

use super::confirmation::{self, Confirmation};
use super::file::{FOLLOWING_LIMIT, File};
use super::plan::{ApplyResult, Plan};
use crate::cluster::Consistency;
use crate::operations::caller::{Caller, Permission};
use crate::operations::consequences::{self, Consequences};
use crate::operations::context::Operations;
use crate::operations::error::OperationError;
use crate::reads::compute;
use quorate_rules::{Action, Actor};
use quorate_telling::ClusterState;

/// If the first file's commit takes longer, as on slow disks, the caller may not wait for a second one.
const SLOW_COMMIT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone)]
pub struct ConfirmedFile {
    pub toml: String,
    /// The `confirmation` or the `effect` of the preview that the caller has seen. Empty without one.
    pub confirmation: String,
}

#[derive(Debug, Clone)]
pub struct AppliedFiles {
    pub first: AppliedFile,
    /// One for each file that was proposed. `None` if the proposal failed, or its outcome is unknown.
    pub following: Vec<Option<AppliedFile>>,
}

#[derive(Debug, Clone)]
pub struct AppliedFile {
    pub result: ApplyResult,
    pub warnings: Vec<String>,
    pub consequences: Consequences,
}

impl Operations {
    pub async fn apply_files(
        &self,
        caller: &Caller,
        first: ConfirmedFile,
        following: Vec<ConfirmedFile>,
    ) -> Result<AppliedFiles, OperationError> {
        let by = caller.authorise(Permission::ChangeServices)?;
        let began = Instant::now();
        let first = self.apply_file(&by, first).await?;
        let following = if following.is_empty() || began.elapsed() > SLOW_COMMIT {
            vec![]
        } else {
            self.apply_following(&by, following).await
        };
        Ok(AppliedFiles { first, following })
    }

    async fn apply_file(
        &self,
        by: &Actor,
        sent: ConfirmedFile,
    ) -> Result<AppliedFile, OperationError> {
        let cluster = &self.cluster;
        let given = Confirmation::parse(&sent.confirmation);
        let mut file = File::parse(sent.toml)?;
        let look = |state: &ClusterState| {
            file.admit(state, by)?;
            let is_known = state.services().contains_key(&file.service.name);
            Ok::<_, OperationError>((is_known, Plan::new(state, &file)))
        };
        let (is_known, plan) = cluster.read(Consistency::Linearizable, look).await?.0?;
        let digest = confirmation::check(cluster, plan, &given).await?;
        cluster.redirect_to_leader()?;

        let _alone = self.service_changes.lock().await;
        confirmation::require_previewed(cluster.as_ref(), &file.service, &given, &digest).await?;
        let warnings = file.warnings.clone();
        let action = file.into_action(by, digest);
        // A quorum has confirmed the state for the plan.
        let consequences =
            consequences::foresee_with(cluster.as_ref(), &action, Consistency::Stale).await?;
        let response = self.propose(by.clone(), action).await?;
        Ok(AppliedFile {
            result: ApplyResult::of(&response, is_known),
            warnings,
            consequences,
        })
    }

    /// Proposes together the files that a copy of the state takes, one after the other.
    async fn apply_following(
        &self,
        by: &Actor,
        files: Vec<ConfirmedFile>,
    ) -> Vec<Option<AppliedFile>> {
        let _alone = self.service_changes.lock().await;
        // The commit of the first file has confirmed the state.
        let copy = self.cluster.read(Consistency::Stale, ClusterState::clone);
        let Ok((mut copy, _)) = copy.await else {
            return vec![];
        };
        let files = files.into_iter().take(FOLLOWING_LIMIT);
        let rehearsed: Vec<_> = compute(move || {
            files
                .map_while(|file| self.rehearse_file(&mut copy, by, file))
                .collect()
        })
        .await;
        let propose = async |(action, applied): (Action, AppliedFile)| {
            let response = self.propose(by.clone(), action).await;
            response.is_ok().then_some(applied)
        };
        // When a task has used up its budget, tokio wakes its futures in another order.
        unconstrained(join_all(rehearsed.into_iter().map(propose))).await
    }

    /// The action for a file and its result, unless the file needs a call of its own.
    fn rehearse_file(
        &self,
        copy: &mut ClusterState,
        by: &Actor,
        sent: ConfirmedFile,
    ) -> Option<(Action, AppliedFile)> {
        let mut file = File::parse(sent.toml).ok()?;
        file.admit(copy, by).ok()?;
        let plan = Plan::new(copy, &file).ok()?;
        let mut providers = plan.records.iter().map(|record| &record.provider);
        if sent.confirmation != Confirmation::of(&plan).to_string()
            || !providers.all(|name| self.cluster.has_provider(name))
        {
            return None;
        }
        let applied = AppliedFile {
            result: plan.result,
            warnings: file.warnings.clone(),
            consequences: plan.consequences,
        };
        let action = file.into_action(by, plan.effect.digest());
        consequences::rehearse(copy, action.clone()).ok()?;
        Some((action, applied))
    }
}
