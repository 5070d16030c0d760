//! What to do about a record that was changed outside Quorate, by a person or by a program such as Terraform.

use crate::decision::cause::Cause;
use crate::decision::rules::Rule;
use crate::decision::sentence::Sentence;
use crate::decision::switch::{Intent, Switch};
use crate::health::verdict::Verdict;
use crate::model::names::{RegionName, ServiceName};
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};

/// Why Quorate neither follows nor corrects a change, so that a person must decide.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LeftToPerson {
    #[error(
        "{dead} is down, and the record was changed to it again after Quorate had corrected that: find out what changes it, then \
         run `quoratectl switch start {service} --to {active}`"
    )]
    ResetAgain {
        service: ServiceName,
        dead: RegionName,
        active: RegionName,
    },
    #[error("rule `{rule}` blocks it: {detail}{}", .command.as_ref().map(|it| format!("; `{it}` writes the record again")).unwrap_or_default())]
    Blocked {
        rule: Rule,
        detail: Sentence,
        command: Option<String>,
    },
    #[error("only a part of the service's records was changed")]
    Partial,
    #[error("it is not known whether {0} is up")]
    Undecided(RegionName),
    #[error(
        "Quorate does not follow that, because a switch of this service has steps: `quoratectl switch start {service} --to {active}` writes the record again, and `--to {answered}` runs the steps"
    )]
    HasSteps {
        service: ServiceName,
        active: RegionName,
        answered: RegionName,
    },
    #[error("a switch runs its steps, and writes the record after them")]
    Pending,
}

impl State {
    /// The decision that answers what others made of the records. `None` if no record was changed to another region.
    ///
    /// A change to a live region is a person's decision: that region becomes the active one. A record that was reset to a region that
    /// is down is written again, once an outage: a program may reset it each time. A leader asks right after it has read a record,
    /// because an older reading may be outdated.
    pub fn answer_outside_change(
        &self,
        service: &ServiceState,
    ) -> Option<Result<Intent, LeftToPerson>> {
        let active = service.primary()?;
        let answered = service.regions_set_by_others();
        let first = *answered.first()?;
        if service.pending().is_some() {
            return Some(Err(LeftToPerson::Pending));
        }

        let is_dead = |region: &&RegionName| {
            service.verdict(region) == Verdict::Down
                || !service.dropped_in(region).is_empty()
                || service.config().region(region).is_none()
        };
        let dead = answered.iter().copied().filter(is_dead);
        if let Some(dead) = dead.min_by_key(|dead| service.was_restored(dead)) {
            return Some(self.restoration(service, dead, active));
        }

        // The regions that somebody took out of a set would join again at once.
        if service.config().is_active_active() {
            return None;
        }
        if service.config().has_steps() {
            return Some(Err(LeftToPerson::HasSteps {
                service: service.config().name.clone(),
                active: active.clone(),
                answered: first.clone(),
            }));
        }
        let is_whole = answered.len() == service.config().records.len()
            && answered.iter().all(|region| *region == first);
        Some(match service.verdict(first) {
            Verdict::Up if is_whole => Ok(service.next_intent(first, Cause::Outside)),
            Verdict::Up => Err(LeftToPerson::Partial),
            Verdict::Down | Verdict::Undecided => Err(LeftToPerson::Undecided(first.clone())),
        })
    }

    fn restoration(
        &self,
        service: &ServiceState,
        dead: &RegionName,
        active: &RegionName,
    ) -> Result<Intent, LeftToPerson> {
        if service.was_restored(dead) || Sabotage::KeepResets.active() {
            return Err(LeftToPerson::ResetAgain {
                service: service.config().name.clone(),
                dead: dead.clone(),
                active: active.clone(),
            });
        }
        let changed_to = dead.clone();
        let intent = service.next_intent(active, Cause::Restore { changed_to });
        match self.blocking_rule(&intent) {
            None => Ok(intent),
            Some(result) => Err(LeftToPerson::Blocked {
                rule: result.rule,
                detail: result.detail,
                command: self.switch_command(service, active),
            }),
        }
    }
}

impl ServiceState {
    /// The region of each record that held the decision in effect, and that somebody has changed to another placement.
    fn regions_set_by_others(&self) -> Vec<&RegionName> {
        // Who gives all traffic back to the active region ends the rollout.
        let is_other_placement = |region: &&RegionName| {
            self.primary() != Some(*region)
                || !self.dropped_in(region).is_empty()
                || self.share().is_some() && self.verdict(region) == Verdict::Up
        };
        let held = self
            .delivery
            .records()
            .iter()
            .filter(|record| record.is_held());
        held.filter_map(|record| record.change()?.region.as_ref())
            .filter(is_other_placement)
            .collect()
    }

    /// Whether each record that was set to this region has been corrected once already since the region is down.
    pub(crate) fn was_restored(&self, region: &RegionName) -> bool {
        let of_address = || {
            self.address_verdicts(region)
                .filter_map(|(_, it)| it.down_since())
                .max()
        };
        let down_since = self
            .down_since(region)
            .or_else(of_address)
            .unwrap_or_default();
        let records = self.delivery.records().iter();
        let mut reset = records.filter(|record| record.is_set_to(region)).peekable();
        reset.peek().is_some() && reset.all(|record| record.was_restored_since(region, down_since))
    }

    /// Notes which records a decision corrects.
    pub(crate) fn note_restoration(&mut self, switch: &Switch) {
        let Cause::Restore { changed_to } = &switch.cause else {
            return;
        };
        for record in self.delivery.records_mut() {
            if record.is_set_to(changed_to) {
                record.note_restored(changed_to, switch.authorised.at);
            }
        }
    }
}
