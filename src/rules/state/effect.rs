//! Finds what a new service file changes in DNS.

use crate::model::effect::{AnswerChange, Effect};
use crate::model::names::RegionName;
use crate::model::service::{Failback, Service};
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
        let Some(placement) = before
            .placement()
            .filter(|it| service.region(&it.primary).is_some())
        else {
            return Effect::default();
        };
        let target = &placement.primary;
        let fitted = placement.fitted_to(service, before.drained_servers());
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
