//! `ListRegions` and `ListServers`: what can be drained, with the progress of each drain.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use super::answers;
use crate::convert::{self, texts};
use crate::operations::drain::Target;
use quorate_proto::v1;
use quorate_rules::{Drain, Region, RegionName, ServiceState, Verdict, millis};
use quorate_telling::ClusterState;

pub(super) fn regions(state: &ClusterState, may_forward: bool) -> Vec<v1::RegionStatus> {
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
        regions.entry(name).or_default().drain =
            Some(describe(state, Target::Region(name), drain, may_forward));
    }
    regions
        .into_iter()
        .map(|(name, status)| v1::RegionStatus {
            region: name.to_string(),
            ..status
        })
        .collect()
}

pub(super) fn servers(state: &ClusterState, may_forward: bool) -> Vec<v1::ServerStatus> {
    let mut servers: BTreeMap<IpAddr, v1::ServerStatus> = BTreeMap::new();
    for service in state.services().values() {
        for region in &service.config().regions {
            let name = region.name.to_string();
            let has_traffic = service.has_traffic(&region.name);
            for address in region.addresses() {
                let verdict = verdict(service, region, address);
                let status = servers.entry(address).or_default();
                status.services += 1;
                status.active +=
                    u32::from(has_traffic && !service.dropped_in(&region.name).contains(&address));
                status.up += u32::from(verdict == Verdict::Up);
                status.down += u32::from(verdict == Verdict::Down);
                if !status.regions.contains(&name) {
                    status.regions.push(name.clone());
                }
            }
        }
    }
    for (address, drain) in state.server_drains() {
        servers.entry(*address).or_default().drain = Some(describe(
            state,
            Target::Server(*address),
            drain,
            may_forward,
        ));
    }
    servers
        .into_iter()
        .map(|(address, status)| v1::ServerStatus {
            address: address.to_string(),
            ..status
        })
        .collect()
}

fn verdict(service: &ServiceState, region: &Region, address: IpAddr) -> Verdict {
    match service.address_verdict(&region.name, address) {
        Some(current) => current.verdict,
        None if region.addresses().count() == 1 => service.verdict(&region.name),
        None => Verdict::Undecided,
    }
}

fn describe(
    state: &ClusterState,
    target: Target<'_>,
    drain: &Drain,
    may_forward: bool,
) -> v1::Drain {
    let files = || target.services(state).map(ServiceState::config);
    let cached: Option<Vec<_>> = target
        .services(state)
        .map(|service| target.cached_for(state, service))
        .collect();
    let (forwarded, others): (Vec<_>, Vec<_>) = target
        .services(state)
        .partition(|service| target.is_forwarded(state, service));
    let has_left = |service: &&ServiceState| {
        target.progress(state, service).is_none()
            && target.cached_for(state, service) == Some(Duration::ZERO)
    };
    v1::Drain {
        by: drain.by.clone(),
        reason: drain.reason.clone(),
        since: convert::timestamp(drain.since.wall),
        ends_in_ms: drain
            .until
            .map(|until| millis(until.at.since(state.log_time()))),
        remaining: target
            .services(state)
            .filter_map(|service| target.progress(state, service))
            .map(answers::drained_service)
            .collect(),
        ttl: target
            .services(state)
            .map(|service| state.resolver_seconds(service))
            .max()
            .unwrap_or_default(),
        cached_for_ms: cached.map(|times| millis(times.into_iter().max().unwrap_or_default())),
        forwarded: texts(forwarded.iter().map(|service| &service.config().name)),
        is_idle: others.iter().all(has_left),
        may_forward,
        unverified: texts(files().filter(|it| !it.has_records()).map(|it| &it.name)),
    }
}
