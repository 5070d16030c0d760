//! Rules of earlier releases, which a manual switch may still name as overrides.
//!
//! People type them during an outage, from a runbook. So an old name must never be the reason for which a switch is refused.

use tracing::warn;

use quorate_rules::Rule;

/// Each rule, and the one that does its work today.
const OUTDATED_RULES: [(&str, Option<Rule>); 5] = [
    ("cooldown", Some(Rule::Steady)),
    ("budget", Some(Rule::Steady)),
    ("dwell", Some(Rule::Steady)),
    ("breaker", None),
    ("shared-dependency", None),
];

/// Today's name for an override. `None` if its rule is gone without a successor, so that there is nothing to override.
///
/// It warns in the node's log, because a client of gRPC has no stderr that Quorate writes to.
pub fn current_name(name: &str) -> Option<&str> {
    let Some((_, successor)) = OUTDATED_RULES
        .iter()
        .find(|(outdated, _)| *outdated == name)
    else {
        return Some(name);
    };
    warn!("{}", describe(name, *successor));
    successor.map(Rule::as_str)
}

/// The warning for an override, if it names an outdated rule.
pub fn warning(name: &str) -> Option<String> {
    let (_, successor) = OUTDATED_RULES
        .iter()
        .find(|(outdated, _)| *outdated == name)?;
    Some(describe(name, *successor))
}

fn describe(name: &str, successor: Option<Rule>) -> String {
    match successor {
        Some(successor) => format!("the override `{name}` is outdated: use `{successor}`"),
        None => format!(
            "the override `{name}` is outdated: leave it out, because that rule blocks no switch any more"
        ),
    }
}
