//! What a preview says about a service without records. The provider follows the nodes' answers, so their beginning and their end
//! move traffic as a write does.

use super::preview::change;
use quorate_core::{RuleOutcome, Service, ServiceName, ServiceState};
use quorate_inspect::{NodeAnswer, public_port};
use quorate_proto::v1::ServiceChange;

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
    if !was_answered && let Some(region) = new.target().or(first.as_ref()) {
        let detail = format!(
            "the nodes begin to answer that {region} is active; Quorate writes no record of {name}, and does not see what DNS answers"
        );
        let hint =
            "`quoratectl service health-checks` prints what the DNS provider needs to ask them";
        changes.push(change("mode", None, detail, hint, old.is_some()));
    }
    if let Some(old) = old.filter(|_| was_answered) {
        let is_kept = old.regions.iter().map(|region| &region.name);
        if !is_kept.eq(new.config().regions.iter().map(|region| &region.name)) {
            let detail = format!(
                "the regions of {name} change, and the health checks at the DNS provider stay as they are"
            );
            let hint = "run `quoratectl service health-checks` again: traffic cannot move to a region that the provider does not know";
            changes.push(change("mode", None, detail, hint, true));
        }
    }

    // The nodes are only asked when the file has something new for them.
    let port = public_port::finding(answers);
    if !answers.is_empty() && port.outcome != RuleOutcome::Pass {
        changes.push(change("node", None, port.detail, &port.hint, false));
    }
    changes
}

/// The public port forgets the service.
pub(super) fn end(name: &ServiceName) -> ServiceChange {
    let detail = format!(
        "the public port stops answering for {name}: health checks that ask it choose a region by themselves"
    );
    let hint = "replace their records at the DNS provider with plain ones first";
    change("mode", None, detail, hint, true)
}
