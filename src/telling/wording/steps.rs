//! What a switch with steps does next, and the commands that let it go on.

use quorate_rules::{
    DeadEnd, Detour, NextMove, PREFLIGHT, RegionName, Rule, ServiceName, StepHold, StepWait,
    human_duration, join,
};

use crate::wording::Describe;

impl Describe for NextMove {
    fn describe(&self) -> String {
        match self {
            Self::Run(step, call) => format!("step `{step}` runs, in the phase {}", call.phase),
            Self::Check(_) => "the steps are checked before the fence".to_owned(),
            Self::Proceed(_) => "it is about to go on".to_owned(),
            Self::Wait(wait) => wait.describe(),
            Self::Hold(hold) => hold.describe(),
        }
    }
}

impl Describe for StepWait {
    fn describe(&self) -> String {
        match self {
            Self::LongerOutage { service, left } => format!(
                "the outage must last {} longer; `quoratectl switch approve {service}` goes on now",
                human_duration(*left)
            ),
            Self::Rule(result) => format!("it waits for rule `{}`: {}", result.rule, result.detail),
            Self::Lease(left) => format!("the old lease ends in {}", human_duration(*left)),
            Self::Delivery => "the last steps wait until DNS answers".to_owned(),
            Self::Sign(region) => format!("it waits to hear from the watchdog of {region}"),
            Self::Watchdog(why) => {
                format!("the promotion waits, because {why}", why = why.describe())
            }
            Self::BeforeFence(why) => {
                format!("nothing is fenced yet, because {why}", why = why.describe())
            }
            Self::Poolers(region, left) => format!(
                "nothing is fenced for {}: {region} has only just admitted clients again, and a pooler there may not have tried yet",
                human_duration(*left)
            ),
            Self::Commit(region) => format!("it waits for a test commit in {region}"),
        }
    }
}

/// The words have no running time, except those of a rule.
impl Describe for StepHold {
    fn describe(&self) -> String {
        match self {
            Self::Approval {
                service,
                to,
                dead_end,
                may_abort,
            } => format!(
                "the switch to {to} waits for approval: {}`quoratectl switch approve {service}`{}",
                repair_first(service, dead_end.as_ref()),
                or_abort(service, *may_abort)
            ),
            Self::Rule {
                service,
                to,
                result,
                successor,
                overrides,
                may_abort,
            } => format!(
                "rule `{}` holds the switch to {to}: {}; {}",
                result.rule,
                result.detail,
                way_on(service, to, successor.as_ref(), overrides, *may_abort)
            ),
            Self::Failed {
                service,
                step,
                why,
                dead_end,
            } => format!(
                "step `{step}` has failed: {why}; {}`quoratectl switch retry {service}` runs it again, and `quoratectl switch skip {service} {step} --reason TEXT` goes on without it",
                repair_first(service, dead_end.as_ref())
            ),
            Self::BeforeFence { service, why } => format!(
                "nothing is fenced yet, because {why}; the switch goes on once that is mended, and `quoratectl switch abort {service}` calls it off",
                why = why.describe()
            ),
            Self::Check { service, step, why } => format!(
                "nothing is fenced, because the check of step `{step}` fails: {why}; `quoratectl switch retry {service}` checks again, `quoratectl switch abort {service}` calls the switch off, and `quoratectl switch skip {service} {PREFLIGHT} --reason TEXT` takes the risk"
            ),
            Self::BeforePromotion {
                service,
                step,
                from,
                why,
                dead_end,
            } => format!(
                "the promotion waits, because {why}; {}if you are sure that {from} takes no writes, `quoratectl switch skip {service} {step} --reason TEXT` goes on",
                repair_first(service, dead_end.as_ref()),
                why = why.describe()
            ),
            Self::NoCommit { service, why } => format!(
                "traffic has moved, but {why}; see `quoratectl watchdog list {service}`",
                why = why.describe()
            ),
        }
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
    match (successor, risk_of_overriding(overrides)) {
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

/// The harm of overriding these rules, such as `may lose writes`. `None` if there is none.
pub(crate) fn risk_of_overriding(rules: &[Rule]) -> Option<String> {
    let risk = |rule: &Rule| match rule {
        rule if rule.is_gate() => Some("may lose writes"),
        Rule::Drift => Some("replaces what others wrote"),
        Rule::Drained => Some("goes against the drain"),
        Rule::CandidateUp | Rule::CandidateClean => Some("sends users where probes do not pass"),
        _ => None,
    };
    let mut risks: Vec<_> = rules.iter().filter_map(risk).collect();
    risks.dedup();
    (!risks.is_empty()).then(|| risks.join(", and "))
}

/// A hold in a few words.
pub(crate) fn word_hold(hold: &StepHold) -> &'static str {
    match hold {
        StepHold::Approval { .. } => "the switch waits for APPROVAL",
        StepHold::Rule { .. } => "a rule holds the switch",
        StepHold::Failed { .. } => "a failed step holds the switch",
        StepHold::Check { .. } => "a failed check holds the switch",
        StepHold::BeforeFence { .. } | StepHold::BeforePromotion { .. } => {
            "a watchdog holds the switch"
        }
        StepHold::NoCommit { .. } => "the new primary takes no writes",
    }
}
