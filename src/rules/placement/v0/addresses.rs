//! Which addresses of a region the records leave out.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::decision::cause::Cause;
use crate::decision::placement::Placement;
use crate::model::names::{LogTime, RegionName};
use crate::model::service::Region;
use crate::placement::facts::Placer;
use crate::reports::verdict::Verdict;
use crate::sabotage::Sabotage;

impl Placer<'_> {
    /// Chooses the addresses of the primary, and of the region with a share.
    pub(crate) fn arrival_in_v0(&self, mut placement: Placement, cause: &Cause) -> Placement {
        let shared = placement.share.as_ref().map(|share| share.region.clone());
        for region in shared.into_iter().chain([placement.primary.clone()]) {
            placement.set_dropped(&region, self.dropped_on_arrival(&region, cause));
        }
        placement
    }

    /// What is left out when a decision sends traffic to a region.
    pub(crate) fn dropped_on_arrival(&self, to: &RegionName, cause: &Cause) -> BTreeSet<IpAddr> {
        let service = self.service;
        if service.takes_over_in_part(to, cause) {
            return self.addresses_that(to, |verdict| verdict != Verdict::Up);
        }
        let has_traffic = service.placement().is_some_and(|it| it.has(to));
        let has_live_address = !self
            .addresses_that(to, |verdict| verdict == Verdict::Up)
            .is_empty();
        if !has_traffic && has_live_address && service.verdict(to) == Verdict::Up {
            return self.addresses_that(to, |verdict| verdict == Verdict::Down);
        }
        service.dropped_in(to).clone()
    }

    /// What should be left out of a region that has traffic. An address that is undecided stays as it is.
    pub(crate) fn addresses_to_drop_in_v0(
        &self,
        region: &Region,
        now: LogTime,
    ) -> BTreeSet<IpAddr> {
        let service = self.service;
        let name = &region.name;
        let mut dropped = service.dropped_in(name).clone();
        if !service.drops_addresses(region) || Sabotage::KeepDeadAddresses.active() {
            return dropped;
        }

        // An address that came back waits for `steady`, unless it must replace one that has died.
        let up = self.addresses_that(name, |verdict| verdict == Verdict::Up);
        let down = self.addresses_that(name, |verdict| verdict == Verdict::Down);
        let served = &region.tested_addresses() - &dropped;
        let is_needed = |address: IpAddr| {
            let serving = served
                .intersection(&up)
                .filter(|other| other.is_ipv4() == address.is_ipv4());
            !served.is_disjoint(&down)
                && serving.count() < region.min_up.or(region.need).unwrap_or(1)
        };
        for (address, current) in service.address_verdicts(name) {
            let is_steady = current
                .up_since()
                .is_some_and(|since| now >= since.after(service.config().policy.steady));
            if up.contains(&address)
                && (is_steady || is_needed(address))
                && !Sabotage::NoReturn.active()
            {
                dropped.remove(&address);
            }
        }

        // Each family has a record of its own.
        for dead in down {
            let mut staying = &region.tested_addresses() - &dropped;
            staying.retain(|other| *other != dead && other.is_ipv4() == dead.is_ipv4());
            if staying.len() >= region.min_up.unwrap_or(1) && !staying.is_disjoint(&up) {
                dropped.insert(dead);
            }
        }
        dropped
    }

    fn addresses_that(&self, region: &RegionName, are: fn(Verdict) -> bool) -> BTreeSet<IpAddr> {
        let such = self
            .service
            .address_verdicts(region)
            .filter(|(_, current)| are(current.verdict));
        such.map(|(address, _)| address).collect()
    }
}
