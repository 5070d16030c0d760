//! `quoratectl explain`: why a service does or does not switch, then the opinions and the rules.

use std::time::Duration;

use clap::Args;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::switch::steps;
use super::verdict::{age, headline, opinions, without_leader};
use quorate_client::connect::{Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, ms, printable, table};
use quorate_proto::v1::{self, ExplainResponse, RuleResult};
use quorate_rules::{Rule, earliest, join};

const COLUMNS: usize = 100;

/// What to explain.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl explain app\n  quoratectl explain app --to us-east-1\n  quoratectl explain app --to eu-west-3 --automatic"
)]
pub struct Arguments {
    /// The service
    service: String,
    /// Judge your own switch to this region, as `switch start` would
    #[arg(long, value_name = "REGION")]
    to: Option<String>,
    /// Judge an automatic failover or failback to that region instead
    #[arg(long, requires = "to")]
    automatic: bool,
}

pub async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let Arguments {
        service,
        to,
        automatic,
    } = arguments;
    let is_manual = to.is_some() && !automatic;
    let request = v1::ExplainRequest {
        service,
        to: to.unwrap_or_default(),
        consistency: session.consistency(),
        outage: false,
    };
    let mut answer = session.call(Kind::Read, request, Verdicts::explain).await?;
    if !is_manual {
        answer.manual_switch = None;
    }
    screen.answer(&answer, describe)
}

fn describe(answer: &ExplainResponse) -> String {
    let verdict = answer.verdict.clone().unwrap_or_default();
    let manual = answer.manual_switch.as_ref();
    let mut parts = vec![
        format!(
            "{}{}\n",
            without_leader(answer.read),
            in_lines(&printable(
                manual.map_or(&answer.conclusion, |manual| &manual.conclusion)
            ))
        ),
        headline(&verdict),
        opinions(&verdict.regions),
    ];
    if let Some(manual) = manual {
        parts.push(format!(
            "rules for your switch to {}\n{}",
            printable(&manual.placement),
            rules(&manual.rules)
        ));
    } else if let Some(candidate) = answer
        .candidate
        .as_ref()
        .filter(|_| !answer.rules.is_empty())
    {
        parts.push(rules_for(answer, candidate));
    }
    if let Some(progress) = &verdict.step_progress {
        parts.push(steps::describe_progress(progress));
    } else if let Some(plan) = &answer.step_plan {
        parts.push(steps::describe_plan(plan));
    }
    let text = format!("{}{}", parts.join("\n"), age(answer.read));
    [':', ';', ','].iter().fold(text, |text, mark| {
        let pointer = format!("{mark} see `quoratectl explain {}`", verdict.service);
        text.replace(&pointer, "")
    })
}

/// Begins a new line for a sentence that does not fit. None is broken, so that its command can be pasted.
fn in_lines(paragraph: &str) -> String {
    let mut lines: Vec<String> = vec![];
    for sentence in paragraph.split_inclusive(". ") {
        match lines.last_mut() {
            Some(line) if line.len() + sentence.len() <= COLUMNS => *line += sentence,
            _ => lines.push(sentence.to_owned()),
        }
    }
    join(lines.iter().map(|line| line.trim_end()), "\n")
}

/// The rules that decide a switch. While the active region is up, the one that asks for its outage would look like a fault.
fn rules_for(answer: &ExplainResponse, candidate: &str) -> String {
    let candidate = printable(candidate);
    let mut shown = answer.rules.clone();
    let active = answer
        .verdict
        .as_ref()
        .and_then(|it| it.active_region.as_deref());
    let to = answer
        .placement
        .as_deref()
        .map_or(candidate.clone(), printable);
    let mut heading = format!("rules for a switch to {to}");
    if let Some(active) = active
        && verdict_on(answer, active) == v1::Verdict::Up
        && answer.cause() != "leave"
    {
        shown.retain(|rule| rule.rule != Rule::ActiveDown.as_str());
        if shown.len() < answer.rules.len() {
            heading += &format!(", if {} went down now", printable(active));
        }
    }
    if verdict_on(answer, &candidate) == v1::Verdict::Down {
        for rule in &mut shown {
            rule.earliest_in_ms = None;
        }
    }
    format!("{heading}\n{}{}", rules(&shown), blocked_by(answer))
}

fn verdict_on(answer: &ExplainResponse, region: &str) -> v1::Verdict {
    let mut regions = answer.verdict.iter().flat_map(|it| &it.regions);
    regions
        .find(|it| it.region == region)
        .map_or(v1::Verdict::Undecided, v1::RegionVerdict::verdict)
}

/// The rule that blocks longest, and until when.
fn blocked_by(answer: &ExplainResponse) -> String {
    // Name no blocking rule unless the active region is down.
    let is_unneeded = |rule: &RuleResult| {
        rule.rule == Rule::ActiveDown.as_str() && rule.outcome() != v1::RuleOutcome::Pass
    };
    let Some(rule) = answer
        .blocked_by
        .as_ref()
        .filter(|_| !answer.rules.iter().any(is_unneeded))
    else {
        return String::new();
    };
    let until = match answer.earliest_in_ms {
        _ if rule == Rule::CandidateUp.as_str() => {
            let region = answer.candidate.as_deref().unwrap_or_default();
            format!("it waits until {} is up", printable(region))
        }
        None if rule == Rule::CandidateClean.as_str() => {
            let region = answer.candidate.as_deref().unwrap_or_default();
            format!(
                "it waits until the probes of {} pass steadily",
                printable(region)
            )
        }
        Some(left) => format!(
            "a switch is possible {}{}",
            earliest(Duration::from_millis(left)),
            clock_in(left)
        ),
        None => "it waits for a person or an event".to_owned(),
    };
    format!("blocked by {}: {until}\n", printable(rule))
}

/// The time by this machine's clock, from a minute to a year ahead.
fn clock_in(left: u64) -> String {
    const MINUTE: u64 = 60_000;
    const YEAR: u64 = 366 * 24 * 60 * MINUTE;
    if !(MINUTE..YEAR).contains(&left) {
        return String::new();
    }
    let at = OffsetDateTime::now_utc() + Duration::from_millis(left);
    let at = at
        .replace_nanosecond(0)
        .ok()
        .and_then(|at| at.format(&Rfc3339).ok());
    at.map(|at| format!(", about {at} by this machine's clock"))
        .unwrap_or_default()
}

/// Every rule with its result.
pub fn rules(rules: &[RuleResult]) -> String {
    let row = |rule: &RuleResult| {
        let outcome = rule.outcome();
        let outcome = if rule.overridden {
            format!("{outcome} (overridden)")
        } else {
            outcome.to_string()
        };
        let clears = match (rule.clears_in_ms, rule.earliest_in_ms) {
            (Some(left), _) => format!("in {}", ms(left)),
            (None, Some(left)) => earliest(Duration::from_millis(left)),
            (None, None) => String::new(),
        };
        [rule.rule.clone(), outcome, rule.detail.clone(), clears]
    };
    table(
        ["RULE", "OUTCOME", "DETAIL", "PASSES"],
        rules.iter().map(row),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_is_shown_from_a_minute_to_a_year_ahead() {
        assert_eq!(
            (clock_in(59_999), clock_in(u64::MAX)),
            (String::new(), String::new())
        );
        let said = clock_in(3_600_000);
        let at = said
            .strip_prefix(", about ")
            .and_then(|rest| rest.strip_suffix(" by this machine's clock"))
            .unwrap();
        let left = OffsetDateTime::parse(at, &Rfc3339).unwrap() - OffsetDateTime::now_utc();
        assert!((58..=60).contains(&left.whole_minutes()), "{said}");
    }
}
