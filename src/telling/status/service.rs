//! The status of a service: one pure function of verdicts, decision and delivery.

use quorate_rules::{
    Intent, LeftToPerson, NoWrites, Phase, RegionName, ReturnObstacle, RolloutWait, Rule, Sentence,
    ServiceState, Stalled, State, Subject, TargetName, Verdict,
};

use crate::state::ClusterState;
use crate::status::forecast::{blocked_by, forecast_rules, intent_to_explain};
use crate::status::readiness::Readiness;
use crate::status::users::excesses;
use crate::wording::Describe;

/// Whether a drift is nobody's doing: the lost nodes had not yet written their last switch everywhere.
pub(crate) fn has_missed_switch(service: &ServiceState) -> bool {
    service.is_unconfirmed() && !service.has_foreign_values()
}

/// How a record came to its drift, as the predicate of a sentence.
pub(crate) fn drift_origin(service: &ServiceState) -> &'static str {
    if has_missed_switch(service) {
        "has missed the last switch"
    } else {
        "was changed outside Quorate"
    }
}

/// Why the leader only reads the records of a service.
pub(crate) fn why_nothing_is_written(service: &ServiceState) -> &'static str {
    if service.is_unconfirmed() && !service.config().observe_only {
        RESTORE_WAITS
    } else {
        "Quorate only observes"
    }
}

pub(crate) const RESTORE_WAITS: &str = "the restore waits for a person's confirmation";

/// The region that has a share of a rollout's traffic, if it is down.
pub(crate) fn dead_share(service: &ServiceState) -> Option<&RegionName> {
    let region = &service.share()?.region;
    let has_users = !service.delivery().lacks(&TargetName::region(region));
    (has_users && !service.is_live(region)).then_some(region)
}

/// How a service is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceStatus {
    pub phase: Phase,
    /// The primary of the decision in effect.
    pub active: Option<RegionName>,
    pub failover: FailoverStatus,
    /// Why automatic switches are stopped.
    pub frozen: Option<Sentence>,
    /// What others made of the records, and why Quorate leaves it so.
    pub drift: Option<String>,
    /// Why users may not get what was decided.
    pub stalled: Option<Stalled>,
    pub no_writes: Option<NoWrites>,
    /// Whether traffic would move if the active region died now.
    pub readiness: Readiness,
}

/// Whether traffic must leave the active region, and can.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailoverStatus {
    /// The last verdict on the active region was not "down".
    NotNeeded,
    /// It is down, and the leader is about to decide, or runs the steps of its decision.
    Due,
    /// It or one of its servers is down or degraded, and this rule keeps that in the records.
    Blocked(Rule),
    /// It was down, and too few sites agree now, as after an election.
    Unknown,
}

impl FailoverStatus {
    pub fn blocked_by(self) -> Option<Rule> {
        match self {
            Self::Blocked(rule) => Some(rule),
            Self::NotNeeded | Self::Due | Self::Unknown => None,
        }
    }
}

impl ClusterState {
    pub fn status(&self, service: &ServiceState) -> ServiceStatus {
        ServiceStatus {
            phase: service.phase(),
            active: service.primary().cloned(),
            failover: failover_status(self, service),
            frozen: self.checks(service).why_frozen(),
            drift: self.drift(service),
            stalled: self.sequencer(service).stalled(),
            no_writes: self.no_writes(service),
            readiness: self.readiness(service),
        }
    }

    /// What others made of the records, and why Quorate leaves it so.
    pub(crate) fn drift(&self, service: &ServiceState) -> Option<String> {
        let drift = service.drift()?;
        let Some(Err(why)) = self.planner(service).answer_outside_change() else {
            return Some(drift);
        };
        let advice = |to: Option<&RegionName>, effect: &str| {
            let command = self.switch_command(service, to?)?;
            Some(format!("; `{command}` {effect}{}", command.risk()))
        };
        let rewriting = advice(service.primary(), "writes the record again");
        let ways = match &why {
            LeftToPerson::Blocked { .. }
            | LeftToPerson::ResetAgain(_)
            | LeftToPerson::ServerAgain(_) => [rewriting, None],
            LeftToPerson::HasSteps { answered } => {
                [rewriting, advice(Some(answered), "runs the steps")]
            }
            LeftToPerson::BackOff
            | LeftToPerson::Partial
            | LeftToPerson::Undecided(_)
            | LeftToPerson::Pending => [None, None],
        };
        let ways: String = ways.into_iter().flatten().collect();
        Some(format!("{drift}; {}{ways}", why.describe()))
    }
}

pub fn failover_status(rules: &State, service: &ServiceState) -> FailoverStatus {
    let Some(active) = service.dead_active_region() else {
        return status_of_share(rules, service)
            .unwrap_or_else(|| status_of_servers(rules, service));
    };
    if service.verdict(active) != Verdict::Down {
        return if freeze_keeps_stranger(rules, service, active) {
            FailoverStatus::Blocked(Rule::Frozen)
        } else {
            status_without_verdict(rules, service)
        };
    }
    if service.pending().is_some() {
        return FailoverStatus::Due;
    }
    let is_dead_with_users = |region: &RegionName| {
        !service.is_live(region) && !service.delivery().lacks(&TargetName::region(region))
    };
    let intent = intent_to_explain(rules, service, None);
    match intent.and_then(|intent| blocked_by(&forecast_rules(rules, service, &intent))) {
        // Somebody has taken the users away by hand.
        Some(_) if !service.active_regions().any(is_dead_with_users) => {
            status_of_servers(rules, service)
        }
        Some(rule) => FailoverStatus::Blocked(rule),
        None => FailoverStatus::Due,
    }
}

/// A rollout takes back the traffic of a dead region by itself, so what holds it is an alarm.
fn status_of_share(rules: &State, service: &ServiceState) -> Option<FailoverStatus> {
    let region = dead_share(service).filter(|_| !rules.version().number.hashes_telling())?;
    if service.verdict(region) != Verdict::Down {
        return Some(FailoverStatus::Unknown);
    }
    let rule = match rules.rollouts(service).next_step() {
        Err(RolloutWait::CannotReturn { obstacle, .. }) => match obstacle {
            ReturnObstacle::Frozen(_) => Rule::Frozen,
            ReturnObstacle::Drained(_) => Rule::Drained,
            ReturnObstacle::Down(_) | ReturnObstacle::BeginsToFail(_) => Rule::CandidateUp,
            ReturnObstacle::Rule(result) => result.rule,
        },
        _ => return Some(FailoverStatus::Due),
    };
    Some(FailoverStatus::Blocked(rule))
}

/// A region that was down and is grey now may never get a new verdict. The sites can still agree that it fails too often.
fn status_without_verdict(rules: &State, service: &ServiceState) -> FailoverStatus {
    match status_of_degraded(rules, service).blocked_by() {
        Some(rule) if !service.config().observe_only => FailoverStatus::Blocked(rule),
        _ => FailoverStatus::Unknown,
    }
}

/// A server that has only ever failed keeps its region from a new verdict, and harms users all the same.
fn freeze_keeps_stranger(rules: &State, service: &ServiceState, region: &RegionName) -> bool {
    let is_stranger_with_users = |address| {
        let server = TargetName::server(region, address);
        let verdict = service.address_verdict(region, address);
        verdict.is_none_or(|it| it.down_since().is_none())
            && service.serves(&server)
            && !service.delivery().lacks(&server)
    };
    let config = service.config();
    let dead = config.region(region).into_iter();
    let mut dead = dead.flat_map(|region| rules.placer(service).dead_servers(region));
    !config.observe_only && rules.checks(service).is_frozen() && dead.any(is_stranger_with_users)
}

/// A dead server that is kept in the records is an alarm, as a dead region is (invariant 24).
fn status_of_servers(rules: &State, service: &ServiceState) -> FailoverStatus {
    // No rule keeps anything in the records of another system.
    if service.config().observe_only {
        return FailoverStatus::NotNeeded;
    }
    let Some((region, address)) = service.dead_server_with_traffic() else {
        return status_of_degraded(rules, service);
    };
    let mut wanted = rules.moves(service).wanted_switches().into_iter();
    let change = wanted.find(|it| {
        it.cause.capabilities().subject == Subject::Servers && it.cause.region() == Some(region)
    });
    let is_undecided = service
        .address_verdict(region, address)
        .is_some_and(|it| it.verdict == Verdict::Undecided);
    match change.map(|intent| rules.checks(service).blocking_rule(&intent)) {
        Some(Some(result)) => FailoverStatus::Blocked(result.rule),
        Some(None) if service.pending().is_some() => FailoverStatus::Blocked(Rule::Addresses),
        None if is_undecided => FailoverStatus::Unknown,
        None if service.is_unconfirmed() => FailoverStatus::Blocked(Rule::Frozen),
        Some(None) | None => FailoverStatus::NotNeeded,
    }
}

/// So is what fails more often than `fall` allows: the service file has said that this is too much for users.
fn status_of_degraded(rules: &State, service: &ServiceState) -> FailoverStatus {
    let is_degraded = |region: &&RegionName| {
        excesses(rules, service, region).any(|(target, excess)| {
            let is_in_records = service.serves(&target) && !service.delivery().lacks(&target);
            excess.verdict() == Verdict::Down && is_in_records
        })
    };
    let Some(region) = service
        .placement()
        .and_then(|placement| placement.regions().find(is_degraded))
    else {
        return FailoverStatus::NotNeeded;
    };
    let takes_back =
        || !service.is_active(region) && rules.rollouts(service).rollout_intent().is_some();
    if service.pending().is_some() || takes_back() {
        return FailoverStatus::Due;
    }

    let is_remedy = |intent: &Intent| match intent.cause.departure() {
        Some(_) => intent.cause.leaving().or(service.primary()) == Some(region),
        None => {
            intent.cause.capabilities().subject == Subject::Servers
                && intent.cause.region() == Some(region)
        }
    };
    let remedies = rules
        .moves(service)
        .wanted_switches()
        .into_iter()
        .filter(is_remedy);
    let blocks: Vec<_> = remedies
        .map(|intent| rules.checks(service).blocking_rule(&intent))
        .collect();
    match blocks.first() {
        None => FailoverStatus::Blocked(Rule::CandidateClean),
        Some(Some(result)) if blocks.iter().all(Option::is_some) => {
            FailoverStatus::Blocked(result.rule)
        }
        Some(_) => FailoverStatus::Due,
    }
}
