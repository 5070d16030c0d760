//! The rules for `mode`: whether Quorate writes a service's records, only reads them, or has none.

use super::fields::Draft;
use super::findings::Findings;
use super::policy::key::Need;
use super::policy::keys::POLICY_KEYS;
use quorate_base::problem::Path;
use quorate_rules::clip;

/// What Quorate does with its decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// It writes the records.
    Switch,
    /// It only reports them.
    Observe,
    /// The service has no records. The provider's health checks ask the nodes.
    Answer,
}

pub(super) fn validate(draft: &Draft, findings: &mut Findings) -> Mode {
    match draft.mode.as_deref() {
        None | Some("switch") => Mode::Switch,
        Some("observe") => Mode::Observe,
        Some("answer") => {
            refuse_keys_of_records(draft, findings);
            Mode::Answer
        }
        Some(other) => {
            let message = format!("`{}` is not a mode", clip(other, 40));
            findings.problem(&Path::default().key("mode"), message).hint =
                Some("use \"switch\", \"observe\" or \"answer\"".to_owned());
            Mode::Switch
        }
    }
}

/// A key that is ignored would promise something: that a new address reaches DNS, or that a late nameserver raises an alarm.
fn refuse_keys_of_records(draft: &Draft, findings: &mut Findings) {
    let root = Path::default();
    let mut refuse = |path: Path, why: &str, hint: &str| {
        let problem = findings.problem(&path, format!("with mode = \"answer\", {why}"));
        problem.hint = Some(hint.to_owned());
    };

    if !draft.records.is_empty() {
        refuse(
            root.key("record").index(0),
            "Quorate writes no record",
            "remove every [[record]], or remove `mode`",
        );
    }
    for (i, region) in draft.regions.iter().enumerate() {
        if !region.values.is_empty() {
            refuse(
                root.key("region").index(i).key("values"),
                "no record gets these values",
                "move them to `values` in the [dns] table",
            );
        }
    }

    for key in POLICY_KEYS {
        let needs_records = key.needs.iter().any(|need| matches!(need, Need::Records));
        if needs_records && draft.policy.has(key.name) {
            refuse(
                root.key("policy").key(key.name),
                "Quorate reads no record, and no switch waits for a nameserver",
                "remove this key",
            );
        }
    }
}
