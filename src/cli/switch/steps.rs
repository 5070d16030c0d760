//! The steps of a switch, for people.

use super::show::lost_writes;
use crate::explain::rules;
use quorate_client::output::{ms, printable, table};
use quorate_proto::rfc3339;
use quorate_proto::v1::{LostWrites, RuleResult, Step, StepPlan, StepProgress, StepStatus, Switch};

/// Each step with its time, and the approval. Empty without steps.
pub fn describe(switch: &Switch) -> String {
    let row = |step: &Step| {
        [
            step.phase.clone(),
            step.name.clone(),
            status(step),
            step.started_at
                .as_ref()
                .and_then(rfc3339)
                .unwrap_or_default(),
            step.took_ms.map(ms).unwrap_or_default(),
            step.detail.clone(),
        ]
    };
    let mut text = table(
        ["PHASE", "STEP", "STATUS", "STARTED", "TOOK", "DETAIL"],
        switch.steps.iter().map(row),
    );
    text.extend(
        switch
            .warnings
            .iter()
            .map(|warning| format!("warning: {}\n", printable(warning))),
    );
    if let Some(approval) = &switch.approval {
        let at = approval.at.as_ref().and_then(rfc3339).unwrap_or_default();
        text += &format!("approved by {} at {at}\n", printable(&approval.by));
    }
    text
}

/// The steps of a switch that is under way, and what is at stake now.
pub fn describe_progress(progress: &StepProgress) -> String {
    let steps = progress.switch.as_ref().map(describe).unwrap_or_default();
    steps + &stakes(&progress.gates, progress.lost_writes.as_ref())
}

/// What `switch start` would run.
pub fn describe_plan(plan: &StepPlan) -> String {
    let row = |step: &Step| {
        let remark = match step.status() {
            StepStatus::Skipped => &step.detail,
            _ if step.may_fail => "may fail",
            _ => "must succeed",
        };
        [
            step.phase.clone(),
            step.name.clone(),
            step.timeout_ms.map(ms).unwrap_or_default(),
            remark.to_owned(),
        ]
    };
    format!(
        "steps of {}\n{}{}",
        if plan.is_planned {
            "a planned switch"
        } else {
            "a switch in an outage"
        },
        table(
            ["PHASE", "STEP", "TIMEOUT", "REMARK"],
            plan.steps.iter().map(row)
        ),
        stakes(&plan.gates, plan.lost_writes.as_ref())
    )
}

fn stakes(gates: &[RuleResult], lost: Option<&LostWrites>) -> String {
    let text = rules(gates) + &lost.map(lost_writes).unwrap_or_default();
    if text.is_empty() {
        text
    } else {
        format!("\n{text}")
    }
}

/// `fence step stop-writes: done after 120 ms: west is read-only`
pub(super) fn line(step: &Step) -> String {
    let mut text = format!("{} step {}: {}", step.phase, step.name, status(step));
    match (step.took_ms, step.timeout_ms) {
        (Some(took), _) => text += &format!(" after {}", ms(took)),
        (None, Some(timeout)) if step.status() == StepStatus::Running => {
            text += &format!(", for {} at most", ms(timeout))
        }
        (None, _) => {}
    }
    if !step.detail.is_empty() {
        text += &format!(": {}", step.detail);
    }
    text
}

/// `done (attempt 2)`
pub fn status(step: &Step) -> String {
    match step.status() {
        StepStatus::Failed if step.may_fail => "failed (allowed)".to_owned(),
        status if step.attempts > 1 => format!("{status} (attempt {})", step.attempts),
        status => status.to_string(),
    }
}
