//! What to do about a record that was changed outside Quorate, by a person or by a program such as Terraform.

use crate::decision::cause::Cause;
use crate::decision::rules::Rule;
use crate::decision::sentence::Sentence;
use crate::decision::switch::Intent;
use crate::delivery::record::RecordDelivery;
use crate::model::names::RegionName;
use crate::plan::due::Planner;
use crate::reports::verdict::Verdict;
use crate::sabotage::Sabotage;

/// Why Quorate neither follows nor corrects a change, at least for now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeftToPerson {
    ResetAgain(RegionName),
    ServerAgain(RegionName),
    BackOff,
    Blocked { rule: Rule, detail: Sentence },
    Partial,
    Undecided(RegionName),
    HasSteps { answered: RegionName },
    Pending,
}

impl<'a> Planner<'a> {
    /// The decision that answers what others made of the records. `None` if no record was changed to another region.
    ///
    /// A change to a live region is a person's decision: that region becomes the active one. A record that was reset to a region that
    /// is down is written again, with a back-off: a program may reset it each time. A leader asks right after it has read a record,
    /// because an older reading may be outdated.
    pub fn answer_outside_change(&self) -> Option<Result<Intent, LeftToPerson>> {
        let service = self.service;
        let active = service.primary()?;
        let answered = self.regions_set_by_others();
        let first = *answered.first()?;
        let is_dead = |region: &&RegionName| {
            service.verdict(region) == Verdict::Down
                || !service.dropped_in(region).is_empty()
                || service.config().region(region).is_none()
                || self.has_found_only_dead(region)
        };
        let dead = answered.iter().copied().filter(is_dead);
        let dead = dead.min_by_key(|dead| self.must_keep_reset(dead));
        if service.pending().is_some() && !(dead.is_some() && self.yields_to_dead_servers()) {
            return Some(Err(LeftToPerson::Pending));
        }
        if let Some(dead) = dead {
            return Some(self.restoration(dead, active));
        }

        // The regions that somebody took out of a set would join again at once.
        if service.config().is_active_active() {
            return None;
        }
        if service.config().has_steps() {
            return Some(Err(LeftToPerson::HasSteps {
                answered: first.clone(),
            }));
        }
        let mut movable = service.config().records.len();
        if self.checks.skips_foreign_records() {
            let records = service.delivery.foreign_records();
            let changes = records.filter_map(RecordDelivery::change);
            movable -= changes.filter(|change| change.is_elsewhere).count();
        }
        let is_whole = answered.len() == movable && answered.iter().all(|region| *region == first);
        Some(match service.verdict(first) {
            Verdict::Up if is_whole => Ok(service.next_intent(first, Cause::Outside)),
            Verdict::Up => Err(LeftToPerson::Partial),
            Verdict::Down | Verdict::Undecided => Err(LeftToPerson::Undecided(first.clone())),
        })
    }

    /// Whether the servers of this region to which others have pointed the records are all dead.
    fn has_found_only_dead(&self, name: &RegionName) -> bool {
        let found = self.service.delivery.found_targets();
        let servers = found
            .filter(|target| target.region == *name && target.server.is_some())
            .map(|target| target.server);
        let region = self.service.config().region(name);
        region.is_some_and(|region| self.checks.placer.are_all_dead(region, servers))
    }

    pub(crate) fn must_keep_reset(&self, dead: &RegionName) -> bool {
        self.service
            .must_keep_reset(dead, self.checks.version, self.checks.now)
    }

    fn restoration(&self, dead: &RegionName, active: &RegionName) -> Result<Intent, LeftToPerson> {
        let service = self.service;
        if self.must_keep_reset(dead) || Sabotage::KeepResets.active() {
            if self.checks.version.corrects_each_reset() {
                return Err(LeftToPerson::BackOff);
            }
            let has_live_servers = service.is_live(dead) || service.is_partly_up(dead);
            return Err(
                if has_live_servers && !self.checks.version.hashes_telling() {
                    LeftToPerson::ServerAgain(dead.clone())
                } else {
                    LeftToPerson::ResetAgain(dead.clone())
                },
            );
        }
        let changed_to = dead.clone();
        let intent = service.next_intent(active, Cause::Restore { changed_to });
        match self.checks.blocking_rule(&intent) {
            None => Ok(intent),
            Some(result) => Err(LeftToPerson::Blocked {
                rule: result.rule,
                detail: result.detail,
            }),
        }
    }

    /// The region of each record that held the decision in effect, and that somebody has changed to another placement.
    fn regions_set_by_others(&self) -> Vec<&'a RegionName> {
        let service = self.service;
        // Who gives all traffic back to the active region ends the rollout.
        let is_other_placement = |region: &&RegionName| {
            service.primary() != Some(*region)
                || !service.dropped_in(region).is_empty()
                || service.share().is_some() && service.verdict(region) == Verdict::Up
        };
        let held = service
            .delivery
            .records()
            .iter()
            .filter(|record| record.is_held());
        held.filter_map(|record| record.change()?.region.as_ref())
            .filter(is_other_placement)
            .collect()
    }
}
