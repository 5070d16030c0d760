//! The wanted placement, and how far one decision goes towards it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::decision::cause::Cause;
use crate::decision::placement::{Placement, Share};
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::placement::choice::{self, Demand};
use crate::placement::facts::Placer;
use crate::placement::target::{Server, TargetHealth};
use crate::sabotage::Sabotage;

impl Placer<'_> {
    /// Where traffic belongs while `primary` is the primary, whatever rules hold it for now.
    pub fn wanted_placement(&self, primary: &RegionName) -> Placement {
        let service = self.service;
        let mut wanted = Placement::whole(primary);
        if service.primary() == Some(primary) {
            wanted.share = service.share().cloned();
        }
        if let Some(least) = service.config().policy.min_active {
            let regions = service.config().regions.iter();
            let targets: Vec<_> = regions
                .map(|region| self.region_target(region, primary))
                .collect();
            let chosen = choice::regions(&targets, least).map(|target| &target.name.region);
            wanted.beside = chosen
                .filter(|region| *region != primary)
                .cloned()
                .collect();
        }
        self.with_servers(wanted)
    }

    /// The placement of a decision that makes `to` the primary. Other regions leave and join by decisions of their own.
    pub fn placement_on(&self, to: &RegionName, cause: &Cause) -> Placement {
        self.divided_placement(to, None, cause)
    }

    /// The same, with the share of a rollout.
    pub(crate) fn divided_placement(
        &self,
        to: &RegionName,
        share: Option<Share>,
        cause: &Cause,
    ) -> Placement {
        let mut placement = Placement {
            share,
            ..self.service.regions_on(to, cause)
        };
        if !self.version.places_targets() {
            return self.arrival_in_v0(placement, cause);
        }

        // With several active regions, a fit primary only gives up the lease. It keeps its traffic.
        let wanted = self.wanted_placement(to);
        if let Some(old) = self.service.primary()
            && wanted.beside.contains(old)
        {
            placement.beside.insert(old.clone());
        }
        self.with_servers(placement)
    }

    /// These regions with the servers that they should have.
    pub fn with_servers(&self, mut placement: Placement) -> Placement {
        for region in &self.service.config().regions {
            if placement.has(&region.name) {
                self.place_servers(region, &mut placement);
            }
        }
        placement
    }

    pub(crate) fn place_servers(&self, region: &Region, placement: &mut Placement) {
        let left_out = self.servers_to_leave_out(region);
        if region.name == placement.primary {
            placement.awaits_failover = self.awaits_failover_without(&region.name, &left_out);
        }
        placement.set_dropped(&region.name, left_out);
    }

    /// The addresses of a region that do not belong in the records.
    pub(crate) fn servers_to_leave_out(&self, region: &Region) -> BTreeSet<IpAddr> {
        let service = self.service;
        let present = service.dropped_in(&region.name);
        if self.has_calm_servers(region) || Sabotage::KeepDeadAddresses.active() {
            return present.clone();
        }
        let demand = Demand {
            least: region.least_servers(),
            enough: region.min_up.or(region.need).unwrap_or(usize::MAX),
            is_last_resort: !self.needs_failover(&region.name),
        };

        // Each record chooses for itself: a server may be dead over IPv6, and live over IPv4.
        let probed = region.probed_addresses();
        let mut left_out: BTreeSet<_> = region
            .addresses()
            .filter(|address| service.is_server_drained(*address))
            .collect();
        let mut has_live_server = false;
        for family in region.servers_by_family() {
            let servers: Vec<_> = family
                .iter()
                .map(|address| self.server(region, *address))
                .collect();
            // Addresses that no probe tests prove nothing, unless the region's probes test none.
            let is_watched =
                probed.is_empty() || family.iter().any(|address| probed.contains(address));
            left_out.extend(family);
            for Server { target, .. } in choice::servers(&servers, demand) {
                left_out.retain(|address| target.name.server != Some(*address));
                has_live_server |= is_watched && target.health != TargetHealth::Undecided;
            }
        }

        // Without a server that is known to live, no choice is better than another, and a record is never emptied (invariant 5).
        if has_live_server {
            left_out
        } else if service.has_traffic(&region.name) {
            present.clone()
        } else {
            self.servers_that_cannot_arrive(region)
        }
    }

    fn servers_that_cannot_arrive(&self, region: &Region) -> BTreeSet<IpAddr> {
        let drained = self.service.drained_servers();
        let unfit = region.spared(&(drained | &self.strangers(region)));
        if unfit.is_empty() {
            region.spared(drained)
        } else {
            unfit
        }
    }

    /// Whether the primary [awaits its failover](Placement::awaits_failover) if the records leave out these servers.
    fn awaits_failover_without(&self, primary: &RegionName, left_out: &BTreeSet<IpAddr>) -> bool {
        let Some(present) = self
            .service
            .placement()
            .filter(|present| present.primary == *primary)
        else {
            return false;
        };
        if left_out != present.dropped_in(primary) {
            return !left_out.is_empty() && self.needs_failover(primary);
        }

        // The records stay as they are, so a change of this answer would cost a decision of its own.
        // That is worth it only when the primary is down and no other region could take over.
        let has_no_way_out = !self.service.is_live(primary) && !self.needs_failover(primary);
        present.awaits_failover && !has_no_way_out
    }

    /// Whether the region is down, and another one lives to which its traffic should move.
    pub(super) fn needs_failover(&self, region: &RegionName) -> bool {
        let service = self.service;
        let mut all = service.config().regions.iter();
        !service.is_live(region)
            && service.has_traffic(region)
            && all.any(|other| {
                service.is_live(&other.name) || service.spares_drained(region, &other.name)
            })
    }
}
