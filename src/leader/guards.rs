//! Checks the guards of rollouts. The results go into the log, where they decide whether traffic returns.

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::{Leader, LeadershipLost, Log, rest_after_reading};
use quorate_core::{
    Action, Guard, GuardName, GuardResult, Region, Rollout, RolloutChange, ServiceName,
    ServiceState, State,
};

/// Runs the check of a guard.
#[async_trait]
pub trait Guards: Send + Sync {
    /// Compares the new region with the old one. Ends within the guard's interval.
    async fn check(
        &self,
        service: &ServiceName,
        guard: &Guard,
        new: &Region,
        old: &Region,
    ) -> GuardResult;
}

/// A guard of a service.
type Watched = (ServiceName, GuardName);

impl<L: Log> Leader<L> {
    /// Checks the guards of every running rollout, each at its own pace, as long as this node leads.
    pub(super) async fn guard_rollouts(self: Arc<Self>) {
        let mut applied = self.log.applied();
        let (mut watched, mut tasks) = (BTreeSet::new(), JoinSet::new());
        loop {
            for guard in self.log.with_state(guards) {
                if watched.insert(guard.clone()) {
                    tasks.spawn(self.clone().watch_guard(guard));
                }
            }
            rest_after_reading(&*self.log).await;
            tokio::select! {
                changed = applied.changed() => if changed.is_err() { return },
                Some(Ok(guard)) = tasks.join_next() => drop(watched.remove(&guard)),
            }
        }
    }

    /// Checks one guard until its rollout ends, and at once after each step.
    async fn watch_guard(self: Arc<Self>, (name, guard): Watched) -> Watched {
        while let Some((check, since, new, old)) = self.log.with_state(|state| {
            let (service, rollout) = rolling(state, &name)?;
            let check = service
                .config()
                .guards
                .iter()
                .find(|it| it.name == guard)?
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
            let result = self.context.guards.check(&name, &check, &new, &old).await;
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
            let is_new = |state: &State| {
                rolling(state, &name).is_none_or(|(_, rollout)| rollout.since != since)
            };
            tokio::select! {
                () = sleep_until(next) => {}
                () = self.wait_for_state(is_new) => {}
            }
        }
        (name, guard)
    }
}

fn rolling<'s>(state: &'s State, name: &ServiceName) -> Option<(&'s ServiceState, &'s Rollout)> {
    let service = state.services().get(name)?;
    Some((service, service.running_rollout()?))
}

fn guards(state: &State) -> Vec<Watched> {
    let rolling = state
        .services()
        .iter()
        .filter(|(_, service)| service.running_rollout().is_some());
    let guards = rolling.flat_map(|(name, service)| {
        service
            .config()
            .guards
            .iter()
            .map(|it| (name.clone(), it.name.clone()))
    });
    guards.collect()
}
