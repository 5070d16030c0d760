//! How far a service has left a drained region or server. It has left only when no nameserver answers that (invariant 17).

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use quorate_rules::{
    Intent, Placement, Progress, RecordDelivery, RegionName, RolloutWait, Rule, RuleOutcome,
    RuleResult, Sabotage, Sentence, ServiceState, Stalled, StepHold, Subject, TargetName, Verdict,
};

use crate::state::ClusterState;
use crate::status::forecast::failing_probes;
use crate::status::service::RESTORE_WAITS;
use crate::status::service::has_missed_switch;
use crate::wording::Describe;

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
    Restored,
    /// Nobody knows where the records lead.
    Drift(String),
    LastLiveRegion,
    /// It was down, and may still be. Then it must leave by a failover.
    Undecided(RegionName),
    /// Without the server, its region would have fewer than so many that probes see up.
    TooFewServers(RegionName, usize),
    Rule(Box<RuleResult>),
    Rollout(RolloutWait),
    Steps(StepHold),
}

impl DrainHold {
    fn of_unwritten(service: &ServiceState) -> Self {
        if service.config().observe_only {
            Self::OnlyObserved
        } else {
            Self::Restored
        }
    }
}

impl fmt::Display for DrainHold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAdopted => Sentence::NotAdopted.fmt(f),
            Self::Restored => f.write_str(RESTORE_WAITS),
            Self::OnlyObserved => f.write_str("Quorate only observes this service"),
            Self::Drift(what) => write!(f, "a record was changed outside Quorate: {what}"),
            Self::Steps(hold) => f.write_str(&hold.describe()),
            Self::LastLiveRegion => f.write_str("no other region is up"),
            Self::Undecided(region) => write!(
                f,
                "too few sites agree on {region}, and its move needs a verdict"
            ),
            Self::TooFewServers(region, 1) => write!(
                f,
                "no other server of {region} is probed and ready; `quoratectl region drain {region} --reason TEXT` moves all its traffic"
            ),
            Self::TooFewServers(region, least) => write!(
                f,
                "{region} needs {least} live servers, by `min_up` or `need`; `quoratectl region drain {region} --reason TEXT` moves all its traffic"
            ),
            Self::Rule(result) => write!(f, "{}: {}", result.rule, result.detail),
            Self::Rollout(wait) => write!(f, "the rollout waits: {}", wait.describe()),
        }
    }
}

impl ClusterState {
    pub fn drain_progress(&self, service: &ServiceState, region: &RegionName) -> DrainProgress {
        let Some(placement) = service.placement() else {
            return DrainProgress::Held(DrainHold::NotAdopted);
        };
        if let Some(pending) = service.pending()
            && (placement.has(region) || pending.to == *region)
        {
            return match self.sequencer(service).step_hold() {
                Some(hold) if hold.has_successor() => {
                    DrainProgress::Waiting(DrainHold::Steps(hold))
                }
                Some(hold) => DrainProgress::Held(DrainHold::Steps(hold)),
                None => DrainProgress::Moving(None),
            };
        }
        if !placement.has(region) {
            let mut earlier = service.delivery().earlier_regions();
            let target = TargetName::region(region);
            if service.delivery().lacks(&target) && !self.is_answered(service, &target) {
                return DrainProgress::Clear;
            }
            return self.progress_of_records(
                service,
                |found| *found == target,
                earlier.any(|it| it == region),
            );
        }
        if service.is_only_observed() {
            return DrainProgress::Held(DrainHold::of_unwritten(service));
        }

        if let Some(back) = self.rollouts(service).rollout_intent()
            && back.cause.capabilities().subject == Subject::RolloutBack
            && back.to != *region
        {
            return DrainProgress::Due(self.rollouts(service).planned_placement(&back));
        }
        if !service.is_active(region)
            && let Err(wait) = self.rollouts(service).next_step()
        {
            return DrainProgress::Held(DrainHold::Rollout(wait));
        }

        let leaves_it = |intent: &Intent| {
            intent.cause.departure().is_some()
                && intent.cause.leaving().unwrap_or(&placement.primary) == region
        };
        let hold = match self
            .moves(service)
            .wanted_switches()
            .into_iter()
            .rfind(leaves_it)
        {
            None if !service.is_live(region) && service.verdict(region) == Verdict::Undecided => {
                DrainHold::Undecided(region.clone())
            }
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

    pub fn server_drain_progress(&self, service: &ServiceState, address: IpAddr) -> DrainProgress {
        if service.placement().is_none() {
            return DrainProgress::Held(DrainHold::NotAdopted);
        }
        let owners = || {
            service
                .config()
                .regions
                .iter()
                .filter(|it| it.has_address(address))
        };

        let Some(region) =
            owners().find(|it| service.serves(&TargetName::server(&it.name, address)))
        else {
            // Delivery knows which regions a nameserver may still answer, but not which of their servers.
            let is_answered = service
                .delivery()
                .records()
                .iter()
                .all(|it| it.progress() == Progress::Answered);
            let mut earlier = service.delivery().earlier_regions();
            return self.progress_of_records(
                service,
                |found| found.server == Some(address),
                !is_answered && earlier.any(|it| owners().any(|owner| owner.name == *it)),
            );
        };
        if service.is_only_observed() {
            return DrainProgress::Held(DrainHold::of_unwritten(service));
        }

        let server = TargetName::server(&region.name, address);
        let without_it = |intent: Intent| {
            Some((
                self.planner(service)
                    .place(&intent)
                    .ok()
                    .filter(|it| !server.is_in(it))?,
                self.checks(service).blocking_rule(&intent),
            ))
        };
        let ways = self
            .moves(service)
            .wanted_switches()
            .into_iter()
            .chain(self.rollouts(service).rollout_intent())
            .filter_map(without_it);
        let hold = match (
            ways.min_by_key(|(_, rule)| rule.is_some()),
            self.sequencer(service).step_hold(),
        ) {
            (way, Some(hold))
                if service.pending().is_some()
                    && self.planner(service).due_beside_steps().is_none() =>
            {
                let gives_way = hold.has_successor()
                    || matches!(hold, StepHold::Rule { .. })
                        && self.planner(service).servers_beside_steps().is_some();
                if gives_way && way.is_some_and(|(_, rule)| rule.is_none()) {
                    return DrainProgress::Waiting(DrainHold::Steps(hold));
                }
                DrainHold::Steps(hold)
            }
            (Some((placement, None)), _) => return DrainProgress::Due(placement),
            (Some((_, Some(result))), _) => DrainHold::Rule(Box::new(result)),
            (None, _) => DrainHold::TooFewServers(region.name.clone(), region.least_servers()),
        };
        let returns_soon = |other: &IpAddr| self.placer(service).is_server_fit(region, *other);
        let awaits_server = matches!(hold, DrainHold::TooFewServers(..))
            && service.dropped_in(&region.name).iter().any(returns_soon);
        if awaits_server || self.may_end_soon(service, &hold) {
            DrainProgress::Waiting(hold)
        } else {
            DrainProgress::Held(hold)
        }
    }

    fn progress_of_records(
        &self,
        service: &ServiceState,
        is_drained: impl Fn(&TargetName) -> bool,
        may_be_answered: bool,
    ) -> DrainProgress {
        let is_contradicted = service
            .delivery()
            .records()
            .iter()
            .flat_map(RecordDelivery::answers)
            .any(|it| !it.agrees);
        if may_be_answered || is_contradicted {
            return DrainProgress::Moving(self.sequencer(service).stalled());
        }
        let drift = if service.delivery().found_targets().any(is_drained) {
            service.drift()
        } else {
            self.checks(service).holding_drift()
        };
        match drift {
            None => DrainProgress::Clear,
            Some(_) if has_missed_switch(service) => DrainProgress::Held(DrainHold::Restored),
            Some(what) => DrainProgress::Held(DrainHold::Drift(what)),
        }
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
        match self.planner(service).place(intent) {
            Ok(placement) if !placement.has(region) => Ok(placement),
            _ => Err(Box::new(
                self.checks(service).min_active(region, &intent.cause),
            )),
        }
    }

    fn may_end_soon(&self, service: &ServiceState, hold: &DrainHold) -> bool {
        let is_brief = |result: &RuleResult| {
            result.outcome == RuleOutcome::Unknown
                || result
                    .clears_at
                    .is_some_and(|at| at.since(self.log_time()) <= BRIEF_WAIT)
        };
        // After a restart, a region needs some passes until it counts as clean.
        let is_recovering = |result: &RuleResult| match &result.detail {
            Sentence::SitesClean(region, _) => failing_probes(self, service, region).is_empty(),
            _ => false,
        };
        let joins_soon = |intent: &Intent| {
            intent.cause.capabilities().subject == Subject::Joining
                && self
                    .check_rules(intent)
                    .iter()
                    .all(|it| it.permits() || is_brief(it))
        };
        if let DrainHold::Rule(result) = hold
            && (is_brief(result)
                || is_recovering(result)
                || result.rule == Rule::MinActive
                    && self.moves(service).wanted_switches().iter().any(joins_soon))
        {
            return true;
        }
        let mut verdicts = service.verdicts().values();
        verdicts.any(|it| {
            it.verdict == Verdict::Undecided && self.log_time().since(it.since) < ELECTION_DOUBT
        })
    }
}
