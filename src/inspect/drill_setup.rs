//! The part of a drill that asks whether visitors would be served after the switch.

use super::NodeAnswer;
use super::drill::DrillFinding;
use quorate_providers::Finding;
use quorate_rules::{RuleOutcome, ServiceState, SetupCheck, SetupFinding, SetupOutcome};

/// The findings on which the voters agree. `None` if none of them has made the checks.
pub(super) fn agreed<'a>(
    service: &ServiceState,
    answers: &'a [NodeAnswer],
) -> Option<Vec<&'a SetupFinding>> {
    let voters = answers.iter().filter(|answer| answer.voter);
    let results: Vec<_> = voters
        .filter_map(|answer| answer.found.as_ref().ok()?.setup.as_deref())
        .collect();
    let mut agreed = SetupFinding::agreed(&results);
    agreed.retain(|finding| finding.concerns(service.only_active()));
    let all = results.iter().copied().flatten();
    agreed.extend(all.filter(|finding| finding.is_of_leader()));
    (!results.is_empty()).then_some(agreed)
}

/// At least one line for each check but `write`, which most providers do not need.
pub(super) fn findings(service: &ServiceState, agreed: &[&SetupFinding]) -> Vec<DrillFinding> {
    let mut findings = vec![];
    for check in SetupCheck::ALL {
        let (word, before) = (check.word(), findings.len());
        let found = agreed.iter().filter(|it| it.check == check);
        findings.extend(found.map(|found| Finding {
            outcome: match found.outcome {
                SetupOutcome::Unknown => RuleOutcome::Unknown,
                SetupOutcome::Expiring => RuleOutcome::Pass,
                SetupOutcome::Failed => RuleOutcome::Fail,
            },
            ..Finding::fail(word, &found.detail, &found.hint)
        }));
        if service.config().policy.waived_checks.contains(&check) {
            let detail = format!("`{word}` is waived: nobody checks that {}", check.claim());
            findings.push(Finding {
                hint: format!("to end the waiver, take `{word}` out of `waive`"),
                ..Finding::pass("waiver", detail)
            });
        } else if findings.len() == before && check != SetupCheck::Write {
            findings.push(Finding::pass(word, check.claim()));
        }
    }
    findings.into_iter().map(DrillFinding::of_cluster).collect()
}

/// Whether it is about what follows a switch, which would still happen.
pub(super) fn is_about_setup(finding: &DrillFinding) -> bool {
    let mut checks = SetupCheck::ALL.into_iter();
    finding.seen_from.is_none() && checks.any(|check| finding.finding.subject == check.word())
}
