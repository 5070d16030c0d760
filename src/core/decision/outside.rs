//! What to do about a record that was changed outside Quorate, by a person or by a program such as Terraform.

use crate::state::{ServiceState, State};
use crate::model::names::RegionName;
use crate::sabotage::Sabotage;
use crate::decision::switch::{Cause, Intent};
use crate::health::verdict::Verdict;

impl State {
    /// The switch that answers an outside change. `answered` has the region that each changed record answers.
    ///
    /// A change to a live region is a person's decision: that region becomes the active one. A record that was reset to a region that
    /// is down is written again, once an outage: a program may reset it each time.
    ///
    /// # Errors
    /// Why a person must decide, in words.
    pub fn answer_outside_change(
        &self,
        service: &ServiceState,
        answered: &[&RegionName],
    ) -> Result<Intent, String> {
        let Some(first) = answered.first().copied() else {
            return Err("nothing was changed".to_owned());
        };
        if let Some(dead) = answered
            .iter()
            .find(|region| service.verdict(region) == Verdict::Down)
        {
            let active = service.target().ok_or("no region is active")?;
            if service.was_restored(dead) || Sabotage::KeepResets.active() {
                return Err(format!(
                    "{dead} is down, and the record was changed to it again after Quorate had corrected that: find out what \
                     changes it, then run `quoratectl switch start {} --to {active}`",
                    service.service.name
                ));
            }
            return Ok(service.next_intent(
                active,
                Cause::Restore {
                    changed_to: (*dead).clone(),
                },
            ));
        }
        let is_whole = answered.len() == service.service.records.len()
            && answered.iter().all(|region| *region == first);
        match service.verdict(first) {
            Verdict::Up if is_whole => Ok(service.next_intent(first, Cause::Outside)),
            Verdict::Up => Err("only a part of the service's records was changed".to_owned()),
            _ => Err(format!("it is not known whether {first} is up")),
        }
    }
}

impl ServiceState {
    /// Whether Quorate has corrected a change to this region already since the region is down.
    pub(crate) fn was_restored(&self, region: &RegionName) -> bool {
        let down_since = self.down_since(region).unwrap_or_default();
        self.switches().any(|switch| {
            matches!(&switch.cause, Cause::Restore { changed_to } if changed_to == region)
                && switch.authorised.at >= down_since
        })
    }
}
