//! From format 1b to format 2, which has the types of `core`.
//!
//! The two have the same fields, so a value passes through its CBOR. Only switches need more: their hashes are known outside
//! the cluster, and must not change.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{UpgradeError, cbor, format_1b};
use crate::core::{
    Command, Inherited, LogTime, Rule, RuleOutcome, RuleResult, ServiceState, State, Switch,
};

/// Converts a state. Its switches still need [`inherit`].
pub(super) fn state(earlier: &format_1b::State) -> Result<State, UpgradeError> {
    let state: State = cbor::decode("state", &cbor::encode(earlier))?;
    state.check().map_err(UpgradeError::Inconsistent)?;
    Ok(state)
}

pub(super) fn command(earlier: &format_1b::Command) -> Result<Command, UpgradeError> {
    cbor::decode("command", &cbor::encode(earlier))
}

/// Marks the switches of a converted service as those of an earlier release. `ended` and `open` are what that release had.
pub(super) fn inherit<'s, S: Serialize + 's>(
    service: &mut ServiceState,
    ended: impl IntoIterator<Item = &'s S>,
    open: Option<&S>,
) {
    for (switch, original) in service.history.iter_mut().zip(ended) {
        let original = to_json(original);
        let retired_rules = retired_rules(&original);
        // A copy takes as much room as the switch itself, and most are not needed.
        let sealed_json = (to_json::<Switch>(switch) != original).then(|| original.to_string());
        switch.inherited = Some(Inherited {
            sealed_json,
            retired_rules,
        });
    }
    if let (Some(switch), Some(original)) = (&mut service.open, open) {
        switch.inherited = Some(Inherited {
            sealed_json: None,
            retired_rules: retired_rules(&to_json(original)),
        });
    }
}

fn to_json<S: Serialize>(switch: &S) -> Value {
    serde_json::to_value(switch).expect("every release sealed its switches as JSON")
}

/// A rule's result in format 1a, the only one with rules that are gone.
#[derive(Deserialize)]
struct RuleReading {
    rule: String,
    outcome: RuleOutcome,
    figure: String,
    clears_at: Option<LogTime>,
    overridden: bool,
}

fn retired_rules(switch: &Value) -> Vec<RuleResult<String>> {
    let readings =
        Vec::<RuleReading>::deserialize(&switch["evidence"]["rules"]).unwrap_or_default();
    readings
        .into_iter()
        .filter(|reading| Rule::ALL.iter().all(|rule| rule.as_str() != reading.rule))
        .map(
            |RuleReading {
                 rule,
                 outcome,
                 figure,
                 clears_at,
                 overridden,
             }| RuleResult {
                rule,
                outcome,
                detail: figure.into(),
                clears_at,
                overridden,
            },
        )
        .collect()
}

/// serde drops a field that it does not know, and fills in one that has a default. So a field that `core` renames could lose
/// its value without an error. When `core` changes on purpose, convert the field above, and expect the difference here.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::upgrade::format_1b::tests::{STATES, Step, exactly, steps};

    #[test]
    fn a_converted_state_has_every_stored_field() {
        for earlier in STATES.iter() {
            let converted = state(earlier).unwrap();
            assert!(
                cbor::encode(&converted) == cbor::encode(earlier),
                "{earlier:#?}\nbecame\n{converted:#?}"
            );
        }
    }

    #[test]
    fn a_converted_command_has_every_stored_field() {
        for step in steps("7eae42b") {
            let Step::Entry { command: bytes, .. } = step else {
                continue;
            };
            let earlier = exactly(&bytes);
            let converted = command(&earlier).unwrap();
            assert!(
                cbor::encode(&converted) == cbor::encode(&earlier),
                "{earlier:?}\nbecame\n{converted:?}"
            );
        }
    }
}
