//! The rules for gates.

use std::time::Duration;

use super::fields::GateDraft;
use super::findings::Findings;
use quorate_base::problem::Path;
use quorate_rules::{Gate, file_duration};

const MAX_GATES: usize = 8;
const INTERVAL: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(5);
const SHORTEST: Duration = Duration::from_millis(200);
const HOUR: Duration = Duration::from_hours(1);

/// The gates without those that are refused.
pub(super) fn validate(drafts: &[GateDraft], findings: &mut Findings) -> Vec<Gate> {
    let list = Path::default().key("gate");
    if drafts.len() > MAX_GATES {
        findings.problem(
            &list.index(MAX_GATES),
            format!("{} gates, and the limit is {MAX_GATES}", drafts.len()),
        );
    }
    let mut gates: Vec<Gate> = vec![];
    for (i, draft) in drafts.iter().enumerate().take(MAX_GATES) {
        let at = list.index(i);
        let Some(gate) = one(&at, draft, findings) else {
            continue;
        };
        if gates.iter().any(|other| other.action == gate.action) {
            findings.problem(
                &at.key("action"),
                format!("there is a gate `{}` already", gate.action),
            );
        }
        gates.push(gate);
    }
    gates
}

fn one(at: &Path, draft: &GateDraft, findings: &mut Findings) -> Option<Gate> {
    let action = findings.required(&at.key("action"), draft.action.as_deref());
    let interval = findings.span(
        &at.key("interval"),
        draft.interval,
        INTERVAL,
        SHORTEST,
        HOUR,
    );
    let timeout = findings.span(
        &at.key("timeout"),
        draft.timeout,
        TIMEOUT,
        SHORTEST,
        Duration::from_mins(1),
    );
    if draft.max_lag.is_some_and(|limit| limit < interval * 2) {
        let problem = findings.problem(&at.key("max_lag"), "in an outage, the time since the last check counts as lag, so a healthy standby could fail this gate");
        problem.hint = Some(format!(
            "allow at least \"{}\", or lower `interval`",
            file_duration(interval * 2)
        ));
        problem.because = vec![at.key("interval")];
    }
    Some(Gate {
        action: action?,
        max_lag: draft.max_lag,
        interval,
        timeout,
    })
}
