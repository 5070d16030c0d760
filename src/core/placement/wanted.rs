//! The wanted placement, and how far one decision goes towards it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::decision::cause::Cause;
use crate::decision::placement::{Placement, Share};
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::model::version::Version;
use crate::placement::choice::{self, Demand};
use crate::placement::target::{Health, Server};
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};

impl State {
    /// Whether regions and servers are placed by the rules of this folder, and not by those of version 0.
    pub fn places_targets(&self) -> bool {
        self.version.number >= Version::V1
    }

    /// Where traffic belongs while `primary` is the primary, whatever rules hold it for now.
    pub fn wanted_placement(&self, service: &ServiceState, primary: &RegionName) -> Placement {
        let mut wanted = Placement::whole(primary);
        if service.primary() == Some(primary) {
            wanted.share = service.share().cloned();
        }
        if let Some(least) = service.config().policy.min_active {
            let regions = service.config().regions.iter();
            let targets: Vec<_> = regions
                .map(|it| self.region_target(service, it, primary))
                .collect();
            let chosen = choice::regions(&targets, least).map(|it| &it.name.region);
            wanted.beside = chosen.filter(|it| *it != primary).cloned().collect();
        }
        self.with_servers(service, wanted)
    }

    /// The placement of a decision that makes `to` the primary. Other regions leave and join by decisions of their own.
    pub fn placement_on(
        &self,
        service: &ServiceState,
        to: &RegionName,
        cause: &Cause,
    ) -> Placement {
        self.divided_placement(service, to, None, cause)
    }

    /// The same, with the share of a rollout.
    pub(crate) fn divided_placement(
        &self,
        service: &ServiceState,
        to: &RegionName,
        share: Option<Share>,
        cause: &Cause,
    ) -> Placement {
        let mut placement = Placement {
            share,
            ..service.regions_on(to, cause)
        };
        if !self.places_targets() {
            return service.arrival_in_v0(placement, cause);
        }
        let wanted = self.wanted_placement(service, to);
        placement.beside.extend(
            service
                .primary()
                .filter(|old| wanted.beside.contains(*old))
                .cloned(),
        );
        self.with_servers(service, placement)
    }

    /// These regions with the servers that they should have.
    pub(crate) fn with_servers(
        &self,
        service: &ServiceState,
        mut placement: Placement,
    ) -> Placement {
        for region in &service.config().regions {
            if placement.has(&region.name) {
                self.place_servers(service, region, &mut placement);
            }
        }
        placement
    }

    pub(super) fn place_servers(
        &self,
        service: &ServiceState,
        region: &Region,
        placement: &mut Placement,
    ) {
        let left_out = self.servers_to_leave_out(service, region);
        if region.name == placement.primary {
            placement.awaits_failover = service.awaits_failover_without(&region.name, &left_out);
        }
        placement.set_dropped(&region.name, left_out);
    }

    /// The addresses of a region that do not belong in the records.
    pub(crate) fn servers_to_leave_out(
        &self,
        service: &ServiceState,
        region: &Region,
    ) -> BTreeSet<IpAddr> {
        let present = service.dropped_in(&region.name);
        if self.has_calm_servers(service, region) || Sabotage::KeepDeadAddresses.active() {
            return present.clone();
        }
        let demand = Demand {
            least: region.least_servers(),
            enough: region.min_up.or(region.need).unwrap_or(usize::MAX),
            is_last_resort: !service.needs_failover(&region.name),
        };

        let probed = region.probed_addresses();
        let mut left_out: BTreeSet<_> = region
            .addresses()
            .filter(|it| service.is_server_drained(*it))
            .collect();
        let mut has_live_server = false;
        for family in region.servers_by_family() {
            let servers: Vec<_> = family
                .iter()
                .map(|it| self.server(service, region, *it))
                .collect();
            let is_watched = probed.is_empty() || family.iter().any(|it| probed.contains(it));
            left_out.extend(family);
            for Server { target, .. } in choice::servers(&servers, demand) {
                left_out.retain(|it| target.name.server != Some(*it));
                has_live_server |= is_watched && target.health != Health::Undecided;
            }
        }

        if has_live_server {
            left_out
        } else if service.has_traffic(&region.name) {
            present.clone()
        } else {
            region.spared(service.drained_servers())
        }
    }
}

impl ServiceState {
    /// The regions after a decision that makes `to` the primary, with the servers that they have now.
    pub fn regions_on(&self, to: &RegionName, cause: &Cause) -> Placement {
        let mut placement = Placement::whole(to);
        if let (Some(before), Some(least)) = (self.placement(), self.config().policy.min_active) {
            placement.beside = before.active().filter(|it| *it != to).cloned().collect();
            placement.dropped.clone_from(&before.dropped);
            if cause.departure().is_some() && placement.beside.len() >= least {
                placement.remove(&before.primary);
            }
        }
        placement
    }

    /// See [`Placement::awaits_failover`]. The mark alone needs a decision only when no failover can come any more.
    fn awaits_failover_without(&self, primary: &RegionName, left_out: &BTreeSet<IpAddr>) -> bool {
        let Some(present) = self.placement().filter(|it| it.primary == *primary) else {
            return false;
        };
        if left_out == present.dropped_in(primary) {
            present.awaits_failover && (self.is_live(primary) || self.needs_failover(primary))
        } else {
            !left_out.is_empty() && self.needs_failover(primary)
        }
    }
}
