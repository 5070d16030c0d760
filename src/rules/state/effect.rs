//! Finds what a new service file changes in DNS.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::decision::placement::Placement;
use crate::model::effect::{AnswerChange, Effect};
use crate::model::names::RegionName;
use crate::model::service::{Failback, Region, Service};
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;
use crate::state::State;

impl State {
    /// What applying `service` would change now.
    pub fn effect(&self, service: &Service) -> Effect {
        let Some(before) = self.services.get(&service.name) else {
            return Effect::default();
        };
        if before.config().observe_only || service.observe_only {
            let has_new_mode = before.config().observe_only != service.observe_only;
            let target = before
                .primary()
                .filter(|_| has_new_mode && !service.observe_only);
            let failback = target.and_then(|target| failback(service, target)).cloned();
            return Effect {
                failback,
                joining: joining(before, service),
                begins_to_write: (has_new_mode && service.has_records())
                    .then_some(!service.observe_only),
                ..Effect::default()
            };
        }
        // A file without the primary is refused for another reason.
        let fitted = self.placement_under(before, service);
        let Some(fitted) = fitted.filter(|fitted| service.region(&fitted.primary).is_some()) else {
            return Effect::default();
        };
        let target = &fitted.primary;
        let mut dropped = before.wanted_answers();
        let mut answers = vec![];
        for record in &service.records {
            let place = dropped.iter().position(|(old, _)| old.is_same(record));
            let old = place.map(|place| dropped.remove(place).1);
            let Some(new) = fitted.answer(service, record) else {
                continue;
            };
            if old.as_ref() != Some(&new) {
                answers.push(AnswerChange {
                    record: record.clone(),
                    old,
                    new,
                });
            }
        }
        let failback =
            failback(service, target).filter(|to| failback(before.config(), target) != Some(to));
        Effect {
            answers,
            dropped,
            failback: failback.cloned(),
            joining: joining(before, service),
            begins_to_write: None,
        }
    }

    /// What remains of a service's placement under its next file. A server that the file adds stays out if it is drained.
    pub(crate) fn placement_under(
        &self,
        before: &ServiceState,
        file: &Service,
    ) -> Option<Placement> {
        let mut fitted = before
            .placement()?
            .fitted_to(file, before.drained_servers());
        if !self.version.number.places_every_write() {
            return Some(fitted);
        }
        for region in &file.regions {
            let is_new_and_drained = |address: &IpAddr| {
                self.holds.server_drains.contains_key(address)
                    && !before.is_server_drained(*address)
            };
            let mut left_out = fitted.dropped_in(&region.name).clone();
            left_out.extend(region.addresses().filter(is_new_and_drained));
            let remaining = region.addresses().count().saturating_sub(left_out.len());
            if fitted.has(&region.name)
                && remaining >= region.least_servers()
                && region.spared(&left_out) == left_out
            {
                fitted.set_dropped(&region.name, left_out);
            }
        }
        Some(fitted)
    }

    /// The same at first: a server that the file adds joins later, when it has passed its probe.
    pub(crate) fn first_placement_under(
        &self,
        before: &ServiceState,
        file: &Service,
    ) -> Option<Placement> {
        let mut placement = self.placement_under(before, file)?;
        if !self.version.number.places_every_write() || Sabotage::PublishStrangers.active() {
            return Some(placement);
        }
        for region in &file.regions {
            if placement.has(&region.name) {
                let left_out = placement.dropped_in(&region.name);
                let left_out = left_out | &waiting_servers(before, region, left_out);
                placement.set_dropped(&region.name, region.spared(&left_out));
            }
        }
        Some(placement)
    }
}

/// The new servers of a region that can wait for their first probe, because their record keeps enough live ones.
fn waiting_servers(
    before: &ServiceState,
    region: &Region,
    left_out: &BTreeSet<IpAddr>,
) -> BTreeSet<IpAddr> {
    let Some(old_region) = before.config().region(&region.name) else {
        return BTreeSet::new();
    };
    let known: BTreeSet<_> = old_region.addresses().collect();
    let serving = &known - before.dropped_in(&region.name);
    let stays_alive = |address: &IpAddr| {
        let current = before.address_verdict(&region.name, *address);
        let is_live = current.map_or(before.is_live(&region.name), |current| {
            current.down_since().is_none()
        });
        is_live && !left_out.contains(address) && region.addresses().any(|own| own == *address)
    };

    let can_wait = |newcomer: &IpAddr| {
        let family = || {
            let all = serving.iter().copied();
            all.filter(|address| address.is_ipv4() == newcomer.is_ipv4())
        };
        let enough = region.min_up.or(region.need).unwrap_or(family().count());
        family().filter(stays_alive).count() >= enough.max(1)
    };
    let newcomers = &region.tested_addresses() - &known;
    newcomers.into_iter().filter(can_wait).collect()
}

/// The regions that become active by themselves with the new file, and would not with the old one.
fn joining(before: &ServiceState, service: &Service) -> Vec<RegionName> {
    let would_join = |file: &Service, region| {
        file.is_active_active() && !file.observe_only && file.region(region).is_some()
    };
    let names = service.regions.iter().map(|region| &region.name);
    names
        .filter(|name| {
            would_join(service, *name)
                && !would_join(before.config(), *name)
                && !before.is_active(name)
        })
        .cloned()
        .collect()
}

/// Where an automatic failback leads while `active` is active.
fn failback<'s>(service: &'s Service, active: &RegionName) -> Option<&'s RegionName> {
    let preferred = service.regions.first().map(|region| &region.name)?;
    (service.policy.failback == Failback::Automatic && preferred != active).then_some(preferred)
}
