//! What a preview says about a service without records. The provider follows the nodes' answers, so their beginning and their end
//! move traffic as a write does.

use super::change::{ServiceChange, Subject, change};
use quorate_inspect::{NodeAnswer, public_port};
use quorate_rules::{RuleOutcome, Service, ServiceName, ServiceState};

/// What changes for the provider's health checks when `old` becomes `new`.
pub(super) fn changes(
    old: Option<&Service>,
    new: &ServiceState,
    answers: &[NodeAnswer],
) -> Vec<ServiceChange> {
    let name = &new.config().name;
    let was_answered = old.is_some_and(|old| !old.has_records());
    if new.config().has_records() {
        return Vec::from_iter(was_answered.then(|| end(name)));
    }

    let mut changes = vec![];
    let first = new.first_intent_without_records().map(|intent| intent.to);
    if !was_answered && let Some(region) = new.primary().or(first.as_ref()) {
        let detail = format!(
            "the nodes begin to answer that {region} is active; Quorate writes no record of {name}"
        );
        let hint = "`quoratectl service health-checks FILE --for PROVIDER --ask HOST:PORT` prints what the DNS provider needs to ask them";
        changes.push(change(Subject::Mode, None, detail, hint, old.is_some()));
    }
    if let Some(old) = old.filter(|_| was_answered) {
        let is_kept = old.regions.iter().map(|region| &region.name);
        if !is_kept.eq(new.config().regions.iter().map(|region| &region.name)) {
            let detail = format!(
                "the regions of {name} change, and the health checks at the DNS provider stay as they are"
            );
            let hint = "run `quoratectl service health-checks FILE --for PROVIDER --ask HOST:PORT` again: traffic cannot move to a region that the provider does not know";
            changes.push(change(Subject::Mode, None, detail, hint, true));
        }
    }

    if new.config().dns.is_none() && (!was_answered || old.is_some_and(|old| old.dns.is_some())) {
        let detail = format!(
            "{name} has no [dns] table, so Quorate does not see what DNS answers, and a broken name sends no alert"
        );
        let hint = "add the table that `quoratectl service health-checks FILE --for PROVIDER --ask HOST:PORT` prints";
        changes.push(change(Subject::Mode, None, detail, hint, false));
    }
    if let Some((before, after)) = old
        .and_then(|old| old.dns.as_ref())
        .zip(new.config().dns.as_ref())
        && (before.values != after.values || !after.names.is_subset(&before.names))
    {
        let detail = format!(
            "the nodes expect other answers for {name}, and the records at the DNS provider stay as they are"
        );
        let hint = "apply what `quoratectl service health-checks FILE --for PROVIDER --ask HOST:PORT` prints, or the nodes raise `wrong-answer`";
        changes.push(change(Subject::Mode, None, detail, hint, false));
    }

    // The nodes are only asked when the file has something new for them.
    let port = public_port::finding(answers);
    if !answers.is_empty() && port.outcome != RuleOutcome::Pass {
        changes.push(change(Subject::Node, None, port.detail, &port.hint, false));
    }
    changes
}

/// The public port forgets the service.
pub(super) fn end(name: &ServiceName) -> ServiceChange {
    let detail = format!(
        "the public port stops answering for {name}: health checks that ask it choose a region by themselves"
    );
    let hint = "replace their records at the DNS provider with plain ones first";
    change(Subject::Mode, None, detail, hint, true)
}
