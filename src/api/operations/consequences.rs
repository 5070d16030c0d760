//! The holds that a change ends, and the moves that follow it.
//!
//! No command knows its own. The change is applied to a copy of the state, and the two states are compared.

use std::time::Duration;

use tokio::time::timeout;

use super::holds::{self, Hold, HoldKind};
use crate::cluster::{Cluster, ClusterError, Consistency};
use quorate_base::runtime::unix_time;
use quorate_rules::{
    Action, Cause, Command, DrainTarget, Intent, Position, Refusal, Response, ServiceName,
    ServiceState, millis,
};
use quorate_telling::{ClusterState, ComingMove};

/// So many services are rehearsed at once. More wait for their turn aside, which a freeze or a switch must not.
const FEW_SERVICES: usize = 8;

/// How long the end of a hold waits for the first reports to a new leader.
const REPORTS_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Consequences {
    /// The holds that the change ends or replaces.
    pub ended: Vec<Hold>,
    /// The holds that still stop what the change was meant to allow.
    pub remaining: Vec<Hold>,
    /// The automatic switches that the change causes.
    pub moves: Vec<(ServiceName, ComingMove)>,
}

impl Consequences {
    /// Whether the drain of another job outlasts the end of a drain.
    pub(super) fn leaves_drain(&self) -> bool {
        let mut kinds = self.remaining.iter().map(|hold| hold.kind);
        kinds.any(|kind| matches!(kind, HoldKind::RegionDrain | HoldKind::ServerDrain))
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds those for another service.
    pub(super) fn append(&mut self, other: Self) {
        self.ended.extend(other.ended);
        self.remaining.extend(other.remaining);
        self.moves.extend(other.moves);
    }
}

/// Applies an action to a copy of the state, as the next entry.
pub(super) fn rehearse(copy: &mut ClusterState, action: Action) -> Result<Response, Refusal> {
    let next = Position {
        index: copy.position().index + 1,
        ..copy.position()
    };
    // The state has no wall time before its first window.
    let wall = if copy.wall() > 0 {
        copy.wall()
    } else {
        millis(unix_time())
    };
    let at = copy.log_time();
    match copy.apply(next, &Command { at, wall, action }) {
        Response::Refused(refusal) => Err(refusal),
        response => Ok(response),
    }
}

/// What the action would do now. It is empty if the state refuses the action.
pub(super) async fn foresee(
    cluster: &dyn Cluster,
    action: &Action,
) -> Result<Consequences, ClusterError> {
    if lifts_hold(action) {
        cluster.catch_up(Consistency::Linearizable).await?;
        let _ = timeout(REPORTS_TIMEOUT, wait_for_reports(cluster)).await;
    }
    foresee_with(cluster, action, Consistency::Linearizable).await
}

/// An election makes every verdict undecided. Until most voters have reported again, no move would seem to follow.
async fn wait_for_reports(cluster: &dyn Cluster) {
    let lacks_reports = |state: &ClusterState| {
        let voters = state.voters().keys();
        let reported = voters.filter_map(|node| state.electorate().current_observations(*node));
        reported.count() * 2 <= state.voters().len()
    };
    let mut applied = cluster.applied();
    while let Ok((true, _)) = cluster.read(Consistency::Stale, lacks_reports).await {
        if applied.changed().await.is_err() {
            return;
        }
    }
}

pub(super) async fn foresee_with(
    cluster: &dyn Cluster,
    action: &Action,
    consistency: Consistency,
) -> Result<Consequences, ClusterError> {
    // An excerpt has the cluster's holds, whether or not its service exists.
    let any_name = "any".parse::<ServiceName>().expect("it is a name");
    let look = |state: &ClusterState| {
        let names: Vec<_> = match only_service(action) {
            Some(name) => Vec::from_iter(state.services().get(name).map(|_| name.clone())),
            None => {
                let concerned = state
                    .services()
                    .iter()
                    .filter(|(_, service)| concerns(state, action, service));
                concerned.map(|(name, _)| name.clone()).collect()
            }
        };
        // A service's file ends no hold of the cluster.
        let of_cluster = match action {
            Action::ApplyService { .. } => Consequences::default(),
            _ => of_cluster(state.excerpt(&any_name), action),
        };
        (of_cluster, names)
    };
    let ((mut all, names), _) = cluster.read(consistency, look).await?;
    if names.is_empty() {
        return Ok(all);
    }

    let is_short = names.len() <= FEW_SERVICES;
    let action = action.clone();
    let look = move |state: &ClusterState| {
        for name in names {
            all.append(of_service(state, &name, &action).unwrap_or_default());
        }
        all
    };
    let (all, _) = if is_short {
        cluster.read(Consistency::Stale, look).await?
    } else {
        cluster.read_all(Consistency::Stale, look).await?
    };
    Ok(all)
}

/// The service that the action names.
fn only_service(action: &Action) -> Option<&ServiceName> {
    match action {
        Action::Authorise(Intent { service: name, .. })
        | Action::Freeze {
            service: Some(name),
            ..
        }
        | Action::FreezeFor {
            service: Some(name),
            ..
        }
        | Action::Unfreeze {
            service: Some(name),
        }
        | Action::FreezeOwn { service: name, .. }
        | Action::UnfreezeOwn { service: name, .. }
        | Action::RemoveService { service: name }
        | Action::Rollout { service: name, .. }
        | Action::Intervene { service: name, .. }
        | Action::WatchdogCommand { service: name, .. } => Some(name),
        Action::ApplyService { service: file, .. } => Some(&file.name),
        _ => None,
    }
}

/// What the action drains or undrains.
fn drain_target(action: &Action) -> Option<DrainTarget> {
    match action {
        Action::Drain { region, .. } | Action::Undrain { region } => {
            Some(DrainTarget::Region(region.clone()))
        }
        Action::DrainServer { address, .. } | Action::UndrainServer { address } => {
            Some(DrainTarget::Server(*address))
        }
        Action::DrainOwn { target, .. } | Action::UndrainOwn { target, .. } => Some(target.clone()),
        _ => None,
    }
}

/// Spares the copies of services that an action on the whole cluster cannot change.
fn concerns(state: &ClusterState, action: &Action, service: &ServiceState) -> bool {
    if let Some(target) = drain_target(action) {
        return service.config().regions.iter().any(|region| match &target {
            DrainTarget::Region(name) => region.name == *name,
            DrainTarget::Server(address) => region.has_address(*address),
        });
    }
    match action {
        Action::Freeze { service: None, .. } => service.pending().is_some(),
        Action::Unfreeze { service: None } => state.checks(service).why_frozen().is_some(),
        Action::RaiseVersion(next) => next.number > state.version().number,
        _ => true,
    }
}

fn of_cluster(mut copy: ClusterState, action: &Action) -> Consequences {
    let before = holds::of_cluster(&copy);
    // This copy refuses what names a service. That changes no hold of the cluster.
    let _ = rehearse(&mut copy, action.clone());
    let mut remaining = vec![];
    if lifts_hold(action) {
        remaining.extend(holds::cluster_freeze(&copy));
        let undrained = drain_target(action).map(|target| target.to_string());
        let drains = holds::drains(&copy, None).into_iter();
        remaining.extend(drains.filter(|drain| drain.subject == undrained));
    }
    Consequences {
        ended: holds::ended(before, &holds::of_cluster(&copy)),
        remaining,
        moves: vec![],
    }
}

/// What the action would do to one service.
pub(super) fn of_service(
    state: &ClusterState,
    name: &ServiceName,
    action: &Action,
) -> Result<Consequences, Refusal> {
    let mut after = state.excerpt(name);
    rehearse(&mut after, action.clone())?;
    let Some(old) = state.services().get(name) else {
        return Ok(Consequences::default());
    };
    suppose_adoption(&mut after, old);

    let known = state.coming_moves(name);
    let is_news = |coming: &ComingMove| {
        !known
            .iter()
            .any(|other| other.to == coming.to && other.wait == coming.wait)
    };
    let mut moves = after.coming_moves(name);
    // A decision that waits may have lost its reason. Its withdrawal moves nothing.
    let pending = after
        .services()
        .get(name)
        .filter(|new| new.pending().is_some());
    if let Some(withdrawal) = pending.and_then(|new| after.planner(new).withdrawal()) {
        let _ = rehearse(&mut after, Action::Authorise(withdrawal));
    }
    // A move can end a hold too, as a drain ends a rollout.
    for _ in moves
        .iter()
        .filter(|coming| coming.wait.is_zero() && is_news(coming))
    {
        if let Some(intent) = after.due().pop() {
            let _ = rehearse(&mut after, Action::Authorise(intent));
        }
    }
    let ended = ended_holds(state, old, &after);
    let remaining = match after.services().get(name) {
        Some(new) if lifts_hold(action) => {
            let mut remaining = holds::in_force(&after, new);
            let first = moves.iter().find(|coming| is_news(coming));
            let first = first.filter(|_| !state.checks(old).skips_foreign_records());
            remaining.extend(first.and_then(|coming| holds::foreign_values(old, &coming.to)));
            remaining
        }
        Some(new) if matches!(action, Action::Intervene { .. }) => {
            Vec::from_iter(holds::blocking_rule(&after, new))
        }
        // A region or a server that returns to a file meets the drain that it has left.
        Some(new) if new.revision() != old.revision() => {
            let drains = holds::drains(&after, Some(new));
            holds::ended(drains, &holds::drains(state, Some(old)))
        }
        _ => vec![],
    };

    if let Some((end, lasts)) = timed_end(action)
        && rehearse(&mut after, end).is_ok()
    {
        for later in after.coming_moves(name) {
            if moves.iter().all(|coming| coming.to != later.to) {
                moves.push(ComingMove {
                    wait: later.wait.max(lasts),
                    ..later
                });
            }
        }
    }
    moves.retain(is_news);
    Ok(Consequences {
        ended,
        remaining,
        moves: moves
            .into_iter()
            .map(|coming| (name.clone(), coming))
            .collect(),
    })
}

fn ended_holds(before: &ClusterState, old: &ServiceState, after: &ClusterState) -> Vec<Hold> {
    let held = holds::of_service(before, old);
    let Some(new) = after.services().get(&old.config().name) else {
        return held;
    };
    let mut ended = holds::ended(held, &holds::of_service(after, new));
    // A change of servers gives the waiting switch a new epoch.
    if let Some((was, is)) = old.pending().zip(new.pending())
        && was.epoch != is.epoch
        && (&was.to, &was.cause) == (&is.to, &is.cause)
        && let Some(approval) = ended
            .iter_mut()
            .find(|hold| hold.kind == HoldKind::Approval)
    {
        approval.replaced_by = Some(format!("that of epoch {}", is.epoch));
    }
    // A file can take a service out of a drain, for example with a new name for the region.
    if new.revision() != old.revision() {
        let drains = holds::drains(before, Some(old));
        let left = holds::ended(drains, &holds::drains(after, Some(new)));
        ended.extend(left.into_iter().map(holds::only_for_its_service));
    }
    ended
}

/// After observe mode or a restore, the leader reads the records again. They most likely answer what was seen last.
fn suppose_adoption(after: &mut ClusterState, old: &ServiceState) {
    let name = &old.config().name;
    let unadopted = after
        .services()
        .get(name)
        .filter(|new| new.placement().is_none());
    let Some((new, found)) = unadopted.zip(old.placement()) else {
        return;
    };
    let adoption = Intent {
        service: name.clone(),
        epoch: new.next_epoch(&Cause::Adopt),
        to: found.primary.clone(),
        cause: Cause::Adopt,
        found: Some(Box::new(found.clone())),
    };
    // If the new file lacks that region, no move is known.
    let _ = rehearse(after, Action::Authorise(adoption));
}

fn lifts_hold(action: &Action) -> bool {
    matches!(
        action,
        Action::Unfreeze { .. }
            | Action::UnfreezeOwn { .. }
            | Action::Undrain { .. }
            | Action::UndrainServer { .. }
            | Action::UndrainOwn { .. }
    )
}

/// What happens by itself to a timed hold, and when.
fn timed_end(action: &Action) -> Option<(Action, Duration)> {
    match action {
        Action::FreezeFor { service, lasts, .. } => Some((
            Action::Unfreeze {
                service: service.clone(),
            },
            *lasts,
        )),
        Action::FreezeOwn {
            service,
            freeze,
            lasts,
        } => Some((
            Action::UnfreezeOwn {
                service: service.clone(),
                by: freeze.by.clone(),
            },
            *lasts,
        )),
        Action::DrainOwn {
            target, by, lasts, ..
        } => Some((
            Action::UndrainOwn {
                target: target.clone(),
                by: by.clone(),
            },
            *lasts,
        )),
        Action::Drain { region, lasts, .. } => Some((
            Action::Undrain {
                region: region.clone(),
            },
            (*lasts)?,
        )),
        Action::DrainServer { address, lasts, .. } => {
            Some((Action::UndrainServer { address: *address }, (*lasts)?))
        }
        _ => None,
    }
}
