//! `DrainRegion`, `UndrainRegion` and `ListRegions`: the regions of one name in all services, taken as one.

use std::collections::BTreeMap;

use tonic::Status;

use super::admin::{Admin, duration, required};
use super::convert::{self, texts};
use super::errors::refused;
use quorate_core::{
    Action, Actor, Command, Drain, DrainProgress, Failback, Placement, Refusal, RegionName,
    Response, ServiceState, State, Verdict, millis,
};
use quorate_proto::v1::{self, Consistency, DrainStatus};

pub(super) async fn drain(
    admin: &Admin,
    by: Actor,
    request: v1::DrainRegionRequest,
) -> Result<v1::DrainRegionResponse, Status> {
    admin.cluster.redirect_to_leader()?;
    let region: RegionName = convert::name("region", &request.region)?;
    let action = Action::Drain {
        region: region.clone(),
        by: by.name.clone(),
        reason: required(request.reason)?,
        lasts: duration(request.for_ms)?,
    };
    let look = |state: &State| plan(state, &region, &action);
    let (plan, _) = admin.cluster.read(Consistency::Linearizable, look).await?;
    if !request.plan_only {
        admin.propose(by, action).await?;
    }
    Ok(v1::DrainRegionResponse {
        plan: plan.map_err(refused)?,
    })
}

/// Applies the drain to an excerpt of each service, so that the plan follows the real rules.
fn plan(
    state: &State,
    region: &RegionName,
    drain: &Action,
) -> Result<Vec<v1::DrainedService>, Refusal> {
    state.check_region(region)?;
    let command = Command::stamped(state.log_time(), state.wall(), drain.clone());
    let planned = |service: &ServiceState| {
        let name = &service.config().name;
        let mut drained = state.excerpt(name);
        drained.apply(state.position(), &command);
        progress(&drained, drained.services().get(name)?, region)
    };
    Ok(services_in(state, region).filter_map(planned).collect())
}

pub(super) async fn undrain(
    admin: &Admin,
    by: Actor,
    request: v1::UndrainRegionRequest,
) -> Result<v1::UndrainRegionResponse, Status> {
    let region: RegionName = convert::name("region", &request.region)?;
    let look = |state: &State| {
        let mut answer = v1::UndrainRegionResponse::default();
        for service in services_in(state, &region)
            .filter(|it| !it.is_active(&region) && !it.is_only_observed())
        {
            let config = service.config();
            let is_preferred = service.prefers(&region);
            if config.is_active_active()
                || is_preferred && config.policy.failback == Failback::Automatic
            {
                answer.returning.push(config.name.to_string());
            } else if is_preferred {
                answer.staying_away.push(config.name.to_string());
            }
        }
        answer
    };
    let (mut answer, _) = admin.cluster.read(Consistency::Linearizable, look).await?;
    answer.was_drained = admin.propose(by, Action::Undrain { region }).await? == Response::Done;
    Ok(answer)
}

pub(super) fn list(state: &State) -> Vec<v1::RegionStatus> {
    let mut regions: BTreeMap<&RegionName, v1::RegionStatus> = BTreeMap::new();
    for service in state.services().values() {
        for name in service.config().regions.iter().map(|region| &region.name) {
            let status = regions.entry(name).or_default();
            status.services += 1;
            status.active += u32::from(service.placement().is_some_and(|it| it.has(name)));
            status.up += u32::from(service.verdict(name) == Verdict::Up);
            status.down += u32::from(service.verdict(name) == Verdict::Down);
        }
    }
    for (name, drain) in state.drains() {
        regions.entry(name).or_default().drain = Some(describe(state, name, drain));
    }
    regions
        .into_iter()
        .map(|(name, status)| v1::RegionStatus {
            region: name.to_string(),
            ..status
        })
        .collect()
}

fn describe(state: &State, region: &RegionName, drain: &Drain) -> v1::Drain {
    let files = || services_in(state, region).map(ServiceState::config);
    v1::Drain {
        by: drain.by.clone(),
        reason: drain.reason.clone(),
        since: convert::timestamp(drain.since.wall),
        ends_in_ms: drain
            .until
            .map(|until| millis(until.at.since(state.log_time()))),
        remaining: services_in(state, region)
            .filter_map(|it| progress(state, it, region))
            .collect(),
        ttl: files()
            .flat_map(|it| &it.records)
            .map(|record| record.ttl)
            .max()
            .unwrap_or_default(),
        unverified: texts(files().filter(|it| !it.has_records()).map(|it| &it.name)),
    }
}

fn services_in<'s>(
    state: &'s State,
    region: &RegionName,
) -> impl Iterator<Item = &'s ServiceState> {
    state
        .services()
        .values()
        .filter(|it| it.config().region(region).is_some())
}

/// `None` if the service has no traffic in the region.
fn progress(
    state: &State,
    service: &ServiceState,
    region: &RegionName,
) -> Option<v1::DrainedService> {
    let (status, to, detail) = match state.drain_progress(service, region) {
        DrainProgress::Clear => return None,
        DrainProgress::Due(to) => {
            let ends = service
                .running_rollout()
                .map(|it| format!("this ends the rollout to {}", it.plan.to));
            (DrainStatus::Due, Some(to), ends)
        }
        DrainProgress::Moving(stalled) => (
            DrainStatus::Moving,
            service.placement().cloned(),
            stalled.map(|why| why.to_string()),
        ),
        DrainProgress::Waiting(why) => (DrainStatus::Waiting, None, Some(why.to_string())),
        DrainProgress::Held(why) => (DrainStatus::Held, None, Some(why.to_string())),
    };
    Some(v1::DrainedService {
        service: service.config().name.to_string(),
        status: status.into(),
        to: texts(to.iter().flat_map(Placement::regions)),
        detail,
    })
}
