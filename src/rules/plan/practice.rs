//! Practice: a real failover and the way back, in a window that a person chose.

use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::rollout::Excursion;
use crate::decision::rules::RuleResult;
use crate::decision::switch::Intent;
use crate::plan::rollout::Rollouts;
use crate::reports::verdict::Verdict;
use crate::service::way_back::Retreat;

/// How long traffic stays in the other region.
const STAY: Duration = Duration::from_mins(1);

impl Rollouts<'_> {
    /// The next switch of a practice, if it is due.
    pub(crate) fn practice_intent(&self) -> Option<Intent> {
        let service = self.service;
        if service.running_rollout().is_some() || service.is_only_observed() {
            return None;
        }
        let intent = match service.practice_away() {
            Some(excursion) => self.return_from_practice(excursion)?,
            None => self.leave_for_practice()?,
        };
        self.checks
            .blocking_rule(&intent)
            .is_none()
            .then_some(intent)
    }

    /// The rule that keeps a practice away although its minute is over.
    pub fn rule_against_return(&self) -> Option<RuleResult> {
        let intent = self.return_from_practice(self.service.practice_away()?)?;
        self.checks.blocking_rule(&intent)
    }

    fn leave_for_practice(&self) -> Option<Intent> {
        let service = self.service;
        let practice = service.config().policy.practice.as_ref()?;
        // Until the records are adopted, as after a restore, nobody knows where traffic is.
        service.primary()?;
        let closes = practice.window.open_at(self.checks.wall)?;
        let mut regions = service.config().regions.iter();
        let is_healthy = regions.all(|region| service.verdict(&region.name) == Verdict::Up)
            && service.holds.drained_regions().is_empty()
            && service.open().is_none()
            && self.sequencer().stalled().is_none();
        if !is_healthy || service.plans.has_practised_until(closes) {
            return None;
        }
        let cause = Cause::Practice {
            by: practice.by.clone(),
            is_return: false,
        };
        Some(service.next_intent(service.others().next()?, cause))
    }

    /// Traffic returns even if the window has closed, or a new service file has no `practice`.
    fn return_from_practice(&self, excursion: &Excursion) -> Option<Intent> {
        let service = self.service;
        // A practice waits for a delivery that goes well, but not for one that is stalled.
        let is_arriving = service.open().is_some() && self.sequencer().stalled().is_none();
        if is_arriving || self.checks.now < excursion.arrived.after(STAY) {
            return None;
        }
        let home = service.way_back(Retreat::Home(&excursion.home))?;
        let cause = Cause::Practice {
            by: excursion.by.clone(),
            is_return: true,
        };
        Some(service.next_intent(home.primary(), cause))
    }
}
