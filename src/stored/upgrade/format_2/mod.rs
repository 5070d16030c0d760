//! From format 1b to format 2, which has the types of `rules`.
//!
//! Most fields are the same, so a value passes through its CBOR. `service` converts the others. Switches need more too: their
//! hashes are known outside the cluster, and must not change.

mod service;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{UpgradeError, cbor, format_1b};
use quorate_rules::{Command, Inherited, LogTime, Rule, RuleOutcome, RuleResult, State, Switch};

/// Converts a state. Its switches still need [`inherit`].
pub(super) fn state(earlier: &format_1b::State) -> Result<State, UpgradeError> {
    let mut value: ciborium::Value = cbor::decode("state", &cbor::encode(earlier))?;
    services(&mut value).try_for_each(service::convert)?;
    let state: State = cbor::decode("state", &cbor::encode(&value))?;
    state.check().map_err(UpgradeError::Inconsistent)?;
    Ok(state)
}

fn services(state: &mut ciborium::Value) -> impl Iterator<Item = &mut ciborium::Value> {
    let fields = state.as_map_mut().into_iter().flatten();
    fields
        .filter(|(key, _)| key.as_text() == Some("services"))
        .filter_map(|(_, services)| services.as_map_mut())
        .flatten()
        .map(|(_, service)| service)
}

pub(super) fn command(earlier: &format_1b::Command) -> Result<Command, UpgradeError> {
    cbor::decode("command", &cbor::encode(earlier))
}

/// Marks the switches of a converted service as those of an earlier release. `ended` and `open` are what that release had.
pub(super) fn inherit<'s, S: Serialize + 's>(
    state: &mut State,
    service: &str,
    ended: impl IntoIterator<Item = &'s S>,
    open: Option<&'s S>,
) {
    let ended: Vec<&S> = ended.into_iter().collect();
    state.inherit_switches(service, |place, switch| {
        let is_sealed = place < ended.len();
        let original = to_json(ended.get(place).copied().or(open)?);
        // A copy takes as much room as the switch itself, and most are not needed.
        let needs_copy = is_sealed && to_json::<Switch>(switch) != original;
        Some(Inherited {
            sealed_json: needs_copy.then(|| original.to_string()),
            retired_rules: retired_rules(&original),
        })
    });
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

/// serde drops a field that it does not know, and fills in one that has a default. So a field that `rules` renames could lose
/// its value without an error. When `rules` changes on purpose, convert the field above, and expect the difference here.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::upgrade::format_1b::tests::{STATES, Step, exactly, steps};

    /// The CBOR of a state without some fields of its services.
    fn without(state: &impl Serialize, fields: &[&str]) -> ciborium::Value {
        let mut value: ciborium::Value = cbor::decode("state", &cbor::encode(state)).unwrap();
        // `EarlierState::notices` hands them on as they are.
        value
            .as_map_mut()
            .unwrap()
            .retain(|(key, _)| key.as_text() != Some("notices"));
        for service in services(&mut value) {
            let is_kept = |key: &ciborium::Value| !fields.contains(&key.as_text().unwrap());
            service
                .as_map_mut()
                .unwrap()
                .retain(|(key, _)| is_kept(key));
        }
        value
    }

    #[test]
    fn a_converted_state_has_every_stored_field() {
        for earlier in STATES.iter() {
            let converted = state(earlier).unwrap();
            assert!(
                without(&converted, &service::ADDED) == without(earlier, &service::REPLACED),
                "{earlier:#?}\nbecame\n{converted:#?}"
            );
        }
    }

    #[test]
    fn the_replaced_fields_keep_their_meaning() {
        let mut open_switches = 0;
        for earlier in STATES.iter() {
            let converted = state(earlier).unwrap();
            for (new, old) in converted.services().values().zip(earlier.services.values()) {
                let old = to_json(old);
                let open = &old["open"];
                let decided = |of_switch: &str, of_service: &str| {
                    if open.is_null() {
                        &old[of_service]
                    } else {
                        &open[of_switch]
                    }
                };
                assert_eq!(&to_json(&new.primary()), decided("to", "active"));
                assert_eq!(&to_json(&new.share()), decided("share", "share"));
                assert_eq!(to_json(&new.drift()), old["drift"]);
                assert_eq!(new.error().is_none(), old["stalled"].is_null());
                assert_eq!(
                    new.has_foreign_values(),
                    old["has_foreign_values"] == true && new.has_drift()
                );
                let written = to_json(new)["values"].get("written").cloned();
                assert_eq!(
                    written.unwrap_or_else(|| Value::Array(vec![])),
                    old["written"]
                );

                let is_delivered = new.primary().is_some() && !new.is_only_observed();
                let records = if is_delivered {
                    new.config().records.len()
                } else {
                    0
                };
                assert_eq!(new.delivery().records().len(), records);
                if !open.is_null() {
                    assert_eq!(
                        new.lease_holder(converted.log_time()),
                        None,
                        "the old region may have one"
                    );
                    open_switches += 1;
                }
            }
        }
        assert!(open_switches > 0);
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
