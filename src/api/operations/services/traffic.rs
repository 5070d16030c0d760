//! The lines of a preview about traffic that the file moves.

use std::net::IpAddr;

use super::change::{ServiceChange, Subject, answer, change};
use super::plan::{ApplyResult, Plan};
use quorate_rules::{
    AnswerChange, Effect, Placement, Region, RegionName, failback_wait, human_duration,
};

impl Plan {
    /// The effect, change by change.
    pub(super) fn effect_changes(&self) -> Vec<ServiceChange> {
        let Self {
            effect:
                Effect {
                    answers,
                    dropped,
                    failback,
                    begins_to_write,
                    joining,
                },
            service,
            ..
        } = self;
        let name = &service.config().name;
        let mut changes = vec![];
        changes.extend(match begins_to_write {
            Some(true) => {
                let detail = format!(
                    "Quorate begins to write the records of {name}, and switches them from now on"
                );
                let hint =
                    "let no other system move them any more: the two would work against each other";
                Some(change(Subject::Mode, None, detail, hint, true))
            }
            Some(false) => {
                let detail = format!(
                    "{name} loses its failover: Quorate writes nothing any more, and only observes"
                );
                Some(change(
                    Subject::Mode,
                    None,
                    detail,
                    "another system must move the records from now on",
                    true,
                ))
            }
            None if service.config().observe_only && self.result == ApplyResult::Created => {
                Some(change(
                    Subject::Mode,
                    None,
                    format!("Quorate only observes {name}: nothing is written"),
                    "",
                    false,
                ))
            }
            None => None,
        });
        for AnswerChange { record, old, new } in
            answers.iter().filter(|change| change.old.is_some())
        {
            changes.push(answer(record, old.as_ref(), new));
        }
        let old_records = self.old_service.as_ref().map(|old| old.records.len());
        let keeps_no_record = old_records == Some(dropped.len());
        for (record, rrset) in dropped {
            let detail = format!("{record} loses its failover and stays at {rrset}");
            let hint = if keeps_no_record {
                format!(
                    "is this file for another service? then change its `name`: `{name}` exists already"
                )
            } else {
                String::new()
            };
            let old = Some(rrset.to_string());
            changes.push(ServiceChange {
                old,
                ..change(Subject::Dropped, Some(record), detail, &hint, true)
            });
        }
        changes.extend(joining.iter().map(|region| self.region_joins(region)));
        if let Some(region) = failback {
            let wait = human_duration(failback_wait(service.config().policy.steady));
            let detail = format!(
                "traffic returns to {region} by itself, once {region} has been up for {wait}"
            );
            changes.push(change(Subject::Failback, None, detail, "", true));
        }
        changes
    }

    /// The switch that the file causes or brings forward.
    pub(super) fn switch_change(&self) -> Option<ServiceChange> {
        let (to, wait) = self.earlier_switch.as_ref()?;
        // The effect names a failback that is not due yet, and the regions that join.
        if self.effect.failback.as_ref() == Some(&to.primary) && !wait.is_zero()
            || self
                .effect
                .joining
                .iter()
                .any(|region| to.beside.contains(region))
        {
            return None;
        }
        let name = &self.service.config().name;
        let when = if wait.is_zero() {
            "at once".to_owned()
        } else {
            format!("in {}", human_duration(*wait))
        };
        let detail = format!("traffic moves: with this file, {name} switches to {to} {when}");
        Some(change(Subject::Switch, None, detail, "", true))
    }

    /// The servers that the records leave out, and that this file judges in another way. The effect has those that return at once.
    pub(super) fn returning_servers(&self) -> Vec<ServiceChange> {
        let Some(placement) = self
            .service
            .placement()
            .filter(|_| !self.service.config().observe_only)
        else {
            return vec![];
        };
        let mut changes = vec![];
        for region in &self.new_regions {
            let gains_min_up = region.min_up.is_some()
                && self
                    .old_region(&region.name)
                    .is_none_or(|old| old.min_up.is_none());
            for address in placement.dropped_in(&region.name) {
                let has_new_probe = self
                    .probes
                    .iter()
                    .any(|(_, probe)| region.address_of(probe) == Some(*address));
                if gains_min_up || has_new_probe {
                    changes.push(self.server_joins(&region.name, *address));
                }
            }
        }
        changes
    }

    /// The regions and servers that Quorate adds to the records after it has adopted them.
    pub(super) fn joins_after_adoption(
        &self,
        adopted: &Placement,
        has_traffic: bool,
    ) -> Vec<ServiceChange> {
        let config = self.service.config();
        let mut changes = vec![];
        for Region { name, .. } in &config.regions {
            if config.is_active_active()
                && !adopted.has(name)
                && !self.effect.joining.contains(name)
            {
                changes.push(self.region_joins(name));
            }
            changes.extend(
                adopted
                    .dropped_in(name)
                    .iter()
                    .map(|address| self.server_joins(name, *address)),
            );
        }
        for change in &mut changes {
            change.needs_confirmation = has_traffic;
        }
        changes
    }

    fn when_fit(&self) -> &'static str {
        if self.is_frozen {
            "it is up and the freeze has ended"
        } else {
            "it is up"
        }
    }

    fn region_joins(&self, region: &RegionName) -> ServiceChange {
        let detail = format!("{region} gets traffic too, once {}", self.when_fit());
        change(Subject::Join, None, detail, "", true)
    }

    fn server_joins(&self, region: &RegionName, address: IpAddr) -> ServiceChange {
        let when = if self.service.is_server_drained(address) {
            "its drain has ended"
        } else {
            self.when_fit()
        };
        let detail = format!("the server {address} of {region} gets traffic too, once {when}");
        let hint = "to keep it out of DNS, take it out of `values`";
        change(Subject::Join, None, detail, hint, true)
    }
}
