//! Checks the guards of rollouts. The results go into the log, where they decide whether traffic returns.

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep_until};

use super::{Leader, LeadershipLost, Log};
use quorate_rules::{
    Action, Guard, GuardName, GuardResult, Region, Rollout, RolloutChange, ServiceName,
    ServiceState,
};
use quorate_telling::ClusterState;

/// Runs the check of a guard.
pub trait Guards: Send + Sync {
    /// Compares the new region with the old one. Ends within the guard's interval.
    fn check<'a>(
        &'a self,
        service: &'a ServiceName,
        guard: &'a Guard,
        new: &'a Region,
        old: &'a Region,
    ) -> BoxFuture<'a, GuardResult>;
}

impl<L: Log> Leader<L> {
    /// Checks one guard until its rollout ends, and at once after each step.
    pub(super) async fn watch_guard(&self, name: &ServiceName, guard: &GuardName) {
        while let Some((check, since, new, old)) = self.log.with_state(|state| {
            let (service, rollout) = rolling(state, name)?;
            let check = service
                .config()
                .guards
                .iter()
                .find(|it| it.name == *guard)?
                .clone();
            let region = |name| service.config().region(name).cloned();
            Some((
                check,
                rollout.since,
                region(&rollout.plan.to)?,
                region(&rollout.from)?,
            ))
        }) {
            let next = Instant::now() + check.interval;
            let result = self.context.guards.check(name, &check, &new, &old).await;
            let change = RolloutChange::Guard { since, result };
            if let Err(LeadershipLost) = self
                .propose(Action::Rollout {
                    service: name.clone(),
                    change,
                })
                .await
            {
                break;
            }
            let is_new = |state: &ClusterState| {
                rolling(state, name).is_none_or(|(_, rollout)| rollout.since != since)
            };
            tokio::select! {
                () = sleep_until(next) => {}
                () = self.wait_for_service(name, is_new) => {}
            }
        }
    }
}

fn rolling<'s>(
    state: &'s ClusterState,
    name: &ServiceName,
) -> Option<(&'s ServiceState, &'s Rollout)> {
    let service = state.services().get(name)?;
    Some((service, service.running_rollout()?))
}
