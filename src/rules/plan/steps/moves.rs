//! What can come next in a switch with steps.

use std::time::Duration;

use crate::decision::preflight::PREFLIGHT;
use crate::decision::procedure::StepStatus;
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::model::action::ActionCall;
use crate::model::names::{RegionName, ServiceName, StepName};
use crate::model::text::{human_duration, join};
use crate::plan::steps::commits::NoWrites;
use crate::service::watchdogs::clearance::WriterObstacle;

/// For this long, a rule that holds a prepared switch may be the effect of an election.
pub(crate) const ELECTION_DOUBT: Duration = Duration::from_secs(10);

/// How long a watchdog may take to confirm a switch, beside the time of its promises.
pub(super) const WATCHDOG_PATIENCE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NextMove {
    /// The leader logs the start, runs the action, and logs the end.
    Run(StepName, Box<ActionCall>),
    /// The leader runs these checks, and logs their answers.
    Check(Vec<(StepName, ActionCall)>),
    /// The state needs only an entry for it.
    Proceed(Advance),
    /// It goes on by itself.
    Wait(StepWait),
    /// It needs a person, so an alarm is on.
    Hold(StepHold),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advance {
    Release,
    BeginLeaseWait,
    /// Ends the current step without an action.
    EndStep(StepStatus, Box<Sentence>),
    TakeEffect,
    /// The new primary has taken a write.
    AcceptCommit,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StepWait {
    #[error("the outage must last {} longer; `quoratectl switch approve {service}` goes on now", human_duration(*.left))]
    LongerOutage {
        service: ServiceName,
        left: Duration,
    },
    #[error("it waits for rule `{}`: {}", .0.rule, .0.detail)]
    Rule(Box<RuleResult>),
    #[error("the old lease ends in {}", human_duration(*.0))]
    Lease(Duration),
    #[error("the last steps wait until DNS answers")]
    Delivery,
    #[error("it waits to hear from the watchdog of {0}")]
    Sign(RegionName),
    #[error("the promotion waits, because {0}")]
    Watchdog(WriterObstacle),
    #[error("nothing is fenced yet, because {0}")]
    BeforeFence(WriterObstacle),
    #[error("nothing is fenced for {}: {region} has only just admitted clients again, and a pooler there may not have tried yet", human_duration(*.1), region = .0)]
    Poolers(RegionName, Duration),
    #[error("it waits for a test commit in {0}")]
    Commit(RegionName),
}

/// Its words have no running time, except those of a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StepHold {
    #[error(
        "the switch to {to} waits for approval: {}`quoratectl switch approve {service}`{}",
        repair_first(.service, .dead_end.as_ref()),
        or_abort(.service, *.may_abort)
    )]
    Approval {
        service: ServiceName,
        to: RegionName,
        dead_end: Option<DeadEnd>,
        may_abort: bool,
    },
    #[error(
        "rule `{}` holds the switch to {to}: {}; {}",
        .result.rule,
        .result.detail,
        way_on(.service, .to, .successor.as_ref(), .overrides, *.may_abort)
    )]
    Rule {
        service: ServiceName,
        to: RegionName,
        result: Box<RuleResult>,
        /// Where the switch leads that will replace this one if nothing changes.
        successor: Option<RegionName>,
        /// What a person could override to go on. Empty unless a gate holds the switch: only that asks for their judgement.
        overrides: Vec<Rule>,
        may_abort: bool,
    },
    #[error(
        "step `{step}` has failed: {why}; {}`quoratectl switch retry {service}` runs it again, and `quoratectl switch skip {service} {step} --reason TEXT` goes on without it",
        repair_first(.service, .dead_end.as_ref())
    )]
    Failed {
        service: ServiceName,
        step: StepName,
        why: String,
        dead_end: Option<DeadEnd>,
    },
    #[error(
        "nothing is fenced yet, because {why}; the switch goes on once that is mended, and `quoratectl switch abort {service}` calls it off"
    )]
    BeforeFence {
        service: ServiceName,
        why: WriterObstacle,
    },
    #[error(
        "nothing is fenced, because the check of step `{step}` fails: {why}; `quoratectl switch retry {service}` checks again, `quoratectl switch abort {service}` calls the switch off, and `quoratectl switch skip {service} {PREFLIGHT} --reason TEXT` takes the risk"
    )]
    Check {
        service: ServiceName,
        step: StepName,
        why: String,
    },
    #[error(
        "the promotion waits, because {why}; {}if you are sure that {from} takes no writes, `quoratectl switch skip {service} {step} --reason TEXT` goes on",
        repair_first(.service, .dead_end.as_ref())
    )]
    BeforePromotion {
        service: ServiceName,
        step: StepName,
        from: RegionName,
        why: WriterObstacle,
        dead_end: Option<DeadEnd>,
    },
    #[error("traffic has moved, but {why}; see `quoratectl watchdog list {service}`")]
    NoCommit { service: ServiceName, why: NoWrites },
}

/// The region that a switch leads to has died.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadEnd {
    pub(super) region: RegionName,
    pub(super) detour: Option<Detour>,
}

/// A region that is up, and to which a person can take the traffic without an override.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Detour {
    Back(RegionName),
    Onward(RegionName),
}

impl StepHold {
    /// Whether another switch will replace the held one if nothing changes.
    pub fn has_successor(&self) -> bool {
        matches!(self, Self::Rule { successor, .. } if successor.is_some())
    }
}

/// Nobody should override a rule while a switch that needs no override is coming.
fn way_on(
    service: &ServiceName,
    to: &RegionName,
    successor: Option<&RegionName>,
    overrides: &[Rule],
    may_abort: bool,
) -> String {
    match (successor, Rule::risk_of_overriding(overrides)) {
        (Some(region), _) => format!("if that lasts, a new switch to {region} replaces it"),
        (None, Some(risk)) => format!(
            "to go on, although that {risk}, `quoratectl switch start {service} --to {to} --override {}`",
            join(overrides, " --override ")
        ),
        (None, None) if may_abort => format!(
            "it goes on when the rule passes, and `quoratectl switch abort {service}` calls it off"
        ),
        (None, None) => "it goes on when the rule passes".to_owned(),
    }
}

/// What comes before the advice to go on. After its fence, no rule keeps a switch from a dead region.
fn repair_first(service: &ServiceName, dead_end: Option<&DeadEnd>) -> String {
    let Some(DeadEnd { region, detour }) = dead_end else {
        return String::new();
    };
    let detour = match detour {
        Some(Detour::Back(to)) => {
            format!("return to {to} with `quoratectl switch abort {service}`, or ")
        }
        Some(Detour::Onward(to)) => {
            format!("go to {to} with `quoratectl switch start {service} --to {to}`, or ")
        }
        None => String::new(),
    };
    format!(
        "{region} is down and cannot serve users, so {detour}repair {region} first (`quoratectl explain {service}`); after that, "
    )
}

fn or_abort(service: &ServiceName, may_abort: bool) -> String {
    if may_abort {
        format!(", or `quoratectl switch abort {service}`")
    } else {
        String::new()
    }
}

impl NextMove {
    /// For people.
    pub fn describe(&self) -> String {
        match self {
            Self::Run(step, call) => format!("step `{step}` runs, in the phase {}", call.phase),
            Self::Check(_) => "the steps are checked before the fence".to_owned(),
            Self::Proceed(_) => "it is about to go on".to_owned(),
            Self::Wait(wait) => wait.to_string(),
            Self::Hold(hold) => hold.to_string(),
        }
    }

    pub(crate) fn end_step(status: StepStatus, why: Sentence) -> Self {
        Self::Proceed(Advance::EndStep(status, Box::new(why)))
    }
}
