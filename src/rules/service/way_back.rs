//! Where an abort, a withdrawal, a rollout's way back and the end of a practice lead (invariant 15).
//!
//! Each is a new decision. Its placement follows from the present service file, the verdicts, and where traffic is according to
//! delivery. The switch before it says nothing about that: it may never have reached a record.

use crate::decision::cause::Cause;
use crate::decision::intervention::StepRefusal;
use crate::decision::placement::Placement;
use crate::decision::rollout::RolloutStatus;
use crate::decision::switch::Switch;
use crate::log::refusal::Refusal;
use crate::model::names::RegionName;
use crate::reports::verdict::Verdict;
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;

/// Why traffic goes back.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Retreat<'a> {
    /// A rollout or a practice is over, and this is where it began.
    Home(&'a RegionName),
    /// A person calls off the open switch.
    Abort,
    /// The leader has sent nothing, so traffic can stay exactly as it is.
    Unsent,
    /// The open switch leads to a region that has died since.
    DeadEnd,
}

/// Where a way back leads.
pub(crate) enum Way {
    /// Traffic stays exactly where the providers have it.
    Stay(Placement),
    To(RegionName),
}

impl Way {
    pub fn primary(&self) -> &RegionName {
        match self {
            Self::Stay(placement) => &placement.primary,
            Self::To(region) => region,
        }
    }
}

impl ServiceState {
    /// A way back moves no traffic from a live region to a dead or drained one.
    pub(crate) fn way_back(&self, retreat: Retreat<'_>) -> Option<Way> {
        let current = self.placement()?;
        let live = |region: &RegionName| {
            (self.is_live(region) && !self.counts_as_drained(region))
                .then(|| Way::To(region.clone()))
        };

        if let Retreat::Home(home) = retreat {
            // A drained home takes back the share of a dead region, as the last resort.
            let has_dead_share =
                self.is_live(home) && current.regions().any(|it| !self.is_live(it));
            let is_there = current.primary == *home && (current.share.is_none() || has_dead_share);
            if is_there || Sabotage::UndoByHistory.active() {
                return Some(Way::To(home.clone()));
            }
            return live(home);
        }
        if Sabotage::UndoByHistory.active() {
            let observed = self.switches().find(|switch| switch.observed.is_some())?;
            return (observed.to != current.primary)
                .then(|| Way::Stay(Placement::whole(&observed.to)));
        }

        let origin = self
            .delivery
            .origin()
            .filter(|origin| origin.primary != current.primary);
        match retreat {
            Retreat::Home(_) | Retreat::DeadEnd => live(&origin?.primary),
            Retreat::Abort => {
                let nearest_first =
                    std::iter::once(&origin?.primary).chain(self.delivery.earlier_regions());
                let unmoved = self.unmoved(retreat).filter(|held| held.share.is_none());
                nearest_first
                    .filter(|region| **region != current.primary)
                    .find_map(live)
                    .or(unmoved.map(Way::Stay))
            }
            Retreat::Unsent => self.unmoved(retreat).map(Way::Stay).or_else(|| {
                // The records differ. Those that are behind may follow the others, but a share must not be lost that way.
                let origin = origin.filter(|origin| origin.share.is_none())?;
                live(&origin.primary)
            }),
        }
    }

    /// What all providers hold instead of the decision, unless a write may have taken a record to another live region.
    fn unmoved(&self, retreat: Retreat<'_>) -> Option<Placement> {
        let current = self.placement()?;
        let held = self.delivery.held_everywhere()?;
        if held == *current
            || held
                .regions()
                .any(|region| self.config().region(region).is_none())
        {
            return None;
        }

        let may_be_sent = !matches!(retreat, Retreat::Unsent) && !self.delivery.is_unsent();
        // Delivery knows which regions a write may have added to a set, but not what it may have taken out.
        let is_certain =
            !may_be_sent && !self.has_drift() && self.delivery.regions_under_way().next().is_none();
        let has_sets = self.config().is_active_active()
            || self.config().regions.iter().any(|it| it.min_up.is_some())
            || !held.is_plain()
            || !current.is_plain();
        if has_sets
            && (!is_certain || held.fitted_to(self.config(), self.drained_servers()) != held)
        {
            return None;
        }
        // Traffic may stay in a drained region, but a write may have taken it out already.
        if !is_certain
            && held
                .regions()
                .any(|it| self.counts_as_drained(it) && !current.has(it))
        {
            return None;
        }
        // A drain may have overtaken a step of a rollout, whose share before is then outdated.
        let is_drain = |open: &Switch| matches!(open.cause, Cause::Drain { .. });
        if !is_certain && held.share.is_some() && self.open().is_some_and(is_drain) {
            return None;
        }
        let is_elsewhere =
            |region| !held.has(region) && (self.is_live(region) || self.is_partly_up(region));
        if self.delivery.regions_under_way().any(is_elsewhere)
            || may_be_sent && current.regions().any(is_elsewhere)
        {
            return None;
        }

        // Only a rollout watches over a share.
        let has_rollout = self.rollout().is_some_and(|rollout| {
            rollout.is_running() || rollout.status == RolloutStatus::Ended(self.epoch())
        });
        (held.share.is_none() || has_rollout).then_some(held)
    }

    /// The region that an abort of the rollout or of the open switch leads to.
    ///
    /// # Errors
    /// Why there is none.
    pub fn abort_target(&self) -> Result<RegionName, Refusal> {
        if self.is_past_promotion() {
            return Err(StepRefusal::Promoted(self.config().name.clone()).into());
        }
        // Traffic has not moved yet.
        if let (Some(pending), Some(primary)) = (self.pending(), self.primary()) {
            return match pending.cause {
                // An abort that is sent twice must not call itself off.
                Cause::Abort { .. } => Err(Refusal::NothingToGoBackTo(pending.epoch)),
                _ => Ok(primary.clone()),
            };
        }
        let (retreat, origin) = if let Some(rollout) = self.running_rollout() {
            (Retreat::Home(&rollout.from), Some(&rollout.from))
        } else if self.open().is_some() {
            let origin = self.delivery.origin().map(|origin| &origin.primary);
            let origin = origin
                .filter(|origin| self.delivery.may_be_aborted() && self.primary() != Some(origin));
            (Retreat::Abort, origin)
        } else {
            return Err(Refusal::NothingToAbort(self.epoch()));
        };
        let origin = origin.ok_or(Refusal::NothingToGoBackTo(self.epoch()))?;

        match self.way_back(retreat) {
            Some(way) => Ok(way.primary().clone()),
            None if self.config().region(origin).is_none() => {
                Err(Refusal::WayBackRemoved(origin.clone()))
            }
            None if self.is_live(origin) && !self.is_drained(origin) => {
                Err(Refusal::WayBackLacksServers(origin.clone()))
            }
            None if self.is_live(origin) => Err(Refusal::WayBackDrained(origin.clone())),
            None => Err(Refusal::WayBackDown {
                service: self.config().name.clone(),
                region: origin.clone(),
            }),
        }
    }

    /// Whether the open switch is the policy's, and would take traffic from a live region to one that has died since. Any leader
    /// withdraws such a switch, whatever was sent (invariant 14).
    pub(crate) fn is_at_dead_end(&self) -> bool {
        self.open().is_some_and(|open| {
            open.cause.is_automatic()
                && open.changes_primary()
                && !self.needs_steps_back(open)
                && self.verdict(&open.to) == Verdict::Down
                && self.is_origin_up()
        })
    }

    /// A withdrawal runs no steps, so it cannot answer such a switch once that is in effect.
    pub(crate) fn needs_steps_back(&self, open: &Switch) -> bool {
        open.procedure.is_some() || open.changes_primary() && self.config().has_steps()
    }

    /// Whether a decision that is about to take effect withdraws one of which nothing was sent.
    pub(crate) fn withdraws_unsent(&self, switch: &Switch) -> bool {
        switch.cause == Cause::Withdraw && self.pending().is_none() && !self.is_at_dead_end()
    }

    /// Whether the region that had the traffic before the open switch is up.
    pub(crate) fn is_origin_up(&self) -> bool {
        self.delivery.origin().is_some_and(|origin| {
            self.primary() != Some(&origin.primary) && self.verdict(&origin.primary) == Verdict::Up
        })
    }
}
