//! How far a service has left a drained region. It has left only when no nameserver answers the region (invariant 17).

use std::fmt;
use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::placement::Placement;
use crate::decision::rules::{Rule, RuleOutcome, RuleResult};
use crate::decision::sentence::Sentence;
use crate::decision::switch::Intent;
use crate::delivery::record::RecordDelivery;
use crate::health::verdict::Verdict;
use crate::model::names::RegionName;
use crate::rollout::steps::RolloutWait;
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};
use crate::status::service::Stalled;
use crate::steps::next::StepHold;

/// For this long, an undecided verdict is taken for the effect of an election.
const ELECTION_DOUBT: Duration = Duration::from_secs(10);
/// A rule that passes by itself within this time is worth waiting for.
const BRIEF_WAIT: Duration = Duration::from_mins(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainProgress {
    /// The region has none of the service's traffic.
    Clear,
    /// The leader is about to decide on this placement.
    Due(Placement),
    /// It is decided, and some nameserver may still answer the region.
    Moving(Option<Stalled>),
    /// It cannot move now, but probably soon.
    Waiting(DrainHold),
    /// It cannot move until a person acts, or a region recovers.
    Held(DrainHold),
}

/// What keeps traffic in a drained region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainHold {
    NotAdopted,
    OnlyObserved,
    /// Nobody knows where the records lead.
    Drift(String),
    LastLiveRegion,
    Rule(Box<RuleResult>),
    Rollout(RolloutWait),
    Steps(StepHold),
}

impl fmt::Display for DrainHold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAdopted => Sentence::NotAdopted.fmt(f),
            Self::OnlyObserved => f.write_str("Quorate only observes this service"),
            Self::Drift(what) => write!(f, "a record was changed outside Quorate: {what}"),
            Self::Steps(hold) => hold.fmt(f),
            Self::LastLiveRegion => f.write_str("no other region is up"),
            Self::Rule(result) => write!(f, "{}: {}", result.rule, result.detail),
            Self::Rollout(wait) => write!(f, "the rollout waits: {wait}"),
        }
    }
}

impl State {
    pub fn drain_progress(&self, service: &ServiceState, region: &RegionName) -> DrainProgress {
        let Some(placement) = &service.placement else {
            return DrainProgress::Held(DrainHold::NotAdopted);
        };
        if let Some(pending) = service.pending()
            && (placement.has(region) || pending.to == *region)
        {
            return match self.step_hold(service) {
                Some(hold) => DrainProgress::Held(DrainHold::Steps(hold)),
                None => DrainProgress::Moving(None),
            };
        }
        if !placement.has(region) {
            return self.progress_of_records(service, region);
        }
        if service.is_only_observed() {
            return DrainProgress::Held(DrainHold::OnlyObserved);
        }

        if let Some(back) = self.rollout_intent(service)
            && matches!(back.cause, Cause::TakeBack { .. })
            && back.to != *region
        {
            return DrainProgress::Due(service.planned_placement(&back));
        }
        if !service.is_active(region)
            && let Err(wait) = self.next_step(service)
        {
            return DrainProgress::Held(DrainHold::Rollout(wait));
        }

        let leaves_it = |intent: &Intent| {
            intent.cause.departure().is_some()
                && intent.cause.leaving().unwrap_or(&placement.primary) == region
        };
        let hold = match self.wanted_switches(service).into_iter().rfind(leaves_it) {
            None => DrainHold::LastLiveRegion,
            Some(intent) => match self.placement_without(service, region, &intent) {
                Ok(placement) => return DrainProgress::Due(placement),
                Err(result) => DrainHold::Rule(result),
            },
        };
        if self.may_end_soon(service, &hold) {
            DrainProgress::Waiting(hold)
        } else {
            DrainProgress::Held(hold)
        }
    }

    fn progress_of_records(&self, service: &ServiceState, region: &RegionName) -> DrainProgress {
        let mut earlier = service.delivery.earlier_regions();
        let is_contradicted = service
            .delivery
            .records()
            .iter()
            .flat_map(RecordDelivery::answers)
            .any(|it| !it.agrees);
        if earlier.any(|it| it == region) || is_contradicted {
            return DrainProgress::Moving(self.stalled(service));
        }
        service.drift().map_or(DrainProgress::Clear, |what| {
            DrainProgress::Held(DrainHold::Drift(what))
        })
    }

    /// Where an intent leads, or the rule that keeps the region in the records longest.
    fn placement_without(
        &self,
        service: &ServiceState,
        region: &RegionName,
        intent: &Intent,
    ) -> Result<Placement, Box<RuleResult>> {
        let blocking = self
            .check_rules(intent)
            .into_iter()
            .filter(|result| !result.permits() && !Sabotage::HopefulPlans.active());
        if let Some(result) = blocking.max_by_key(|it| (it.clears_at.is_none(), it.clears_at)) {
            return Err(Box::new(result));
        }
        match self.place(service, intent) {
            Ok(placement) if !placement.has(region) => Ok(placement),
            _ => Err(Box::new(self.min_active(service, region, &intent.cause))),
        }
    }

    fn may_end_soon(&self, service: &ServiceState, hold: &DrainHold) -> bool {
        let is_brief = |result: &RuleResult| {
            result.outcome == RuleOutcome::Unknown
                || result
                    .clears_at
                    .is_some_and(|at| at.since(self.log_time) <= BRIEF_WAIT)
        };
        let joins_soon = |intent: &Intent| {
            matches!(intent.cause, Cause::Join { .. })
                && self
                    .check_rules(intent)
                    .iter()
                    .all(|it| it.permits() || is_brief(it))
        };
        if let DrainHold::Rule(result) = hold
            && (is_brief(result)
                || result.rule == Rule::MinActive
                    && self.wanted_switches(service).iter().any(joins_soon))
        {
            return true;
        }
        let mut verdicts = service.verdicts.values();
        verdicts.any(|it| {
            it.verdict == Verdict::Undecided && self.log_time.since(it.since) < ELECTION_DOUBT
        })
    }
}
