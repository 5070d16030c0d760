//! The dependencies that a health answer in JSON reports as failing.
//!
//! Only their names leave this file. The texts beside them quote exceptions, and those quote passwords.

use serde_json::Value;

use crate::answer::quote;

/// The statuses of a working dependency, in lower case.
const HEALTHY: [&str; 9] = [
    "up",
    "ok",
    "healthy",
    "pass",
    "passing",
    "active",
    "available",
    "connected",
    "true",
];

/// The statuses of a failing one. Outside `dependencies` a text may be anything, such as a version, so only these count.
const FAILING: [&str; 17] = [
    "down",
    "out_of_service",
    "unhealthy",
    "fail",
    "failed",
    "failing",
    "failure",
    "error",
    "critical",
    "crashed",
    "unavailable",
    "unreachable",
    "disconnected",
    "offline",
    "timeout",
    "ko",
    "nok",
];

/// The fields that hold the status of an object.
const STATUS_FIELDS: [&str; 5] = ["status", "healthy", "ok", "state", "success"];

/// Further fields that describe the answer as a whole.
const SUMMARY_FIELDS: [&str; 12] = [
    "health", "overall", "outcome", "result", "message", "error", "code", "reason", "title",
    "detail", "type", "level",
];

/// The fields in which frameworks list their checks.
const LISTS: [&str; 7] = [
    "components",
    "details",
    "entries",
    "results",
    "checks",
    "checkResults",
    "services",
];

/// Those in the field `dependencies`, where every status but a healthy one counts.
pub(super) fn declared(json: &Value) -> Vec<String> {
    let all = json.get("dependencies").into_iter().flat_map(members);
    all.filter(|(_, state)| fails(state, |word| !is_among(word, &HEALTHY)))
        .filter_map(|(name, _)| safe_name(name))
        .collect()
}

/// Those in the shapes of other frameworks, and in flat JSON.
pub(super) fn recognised(json: &Value) -> Vec<String> {
    let lists = LISTS.iter().filter_map(|list| field(json, list));
    // At the top, `"maintenance": false` is no failure.
    let flat = members(json).into_iter().filter(|(name, state)| {
        let reserved = [&STATUS_FIELDS[..], &SUMMARY_FIELDS, &LISTS];
        !state.is_boolean()
            && !state.is_array()
            && !reserved.iter().any(|words| is_among(name, words))
    });
    // An explanation may follow: `unavailable: no route to host`.
    let is_failure = |text: &str| is_among(text.split(':').next().unwrap_or(text), &FAILING);
    let all = lists.flat_map(members).chain(flat);
    all.filter(|(_, state)| fails(state, is_failure))
        .filter_map(|(name, _)| safe_name(name))
        .collect()
}

/// The fields of an object, or the items of a list that have a name.
fn members(list: &Value) -> Vec<(&str, &Value)> {
    let named = |item| {
        let name = ["name", "key", "component"]
            .iter()
            .find_map(|key| field(item, key)?.as_str())?;
        Some((name, item))
    };
    match list {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, state)| (name.as_str(), state))
            .collect(),
        Value::Array(items) => items.iter().filter_map(named).collect(),
        _ => Vec::new(),
    }
}

/// A state is a text, a bool, an object with a status, or a list of such objects. Null and numbers say nothing.
fn fails(state: &Value, is_failure: fn(&str) -> bool) -> bool {
    match state {
        Value::Bool(is_healthy) => !is_healthy,
        Value::String(text) => is_failure(text),
        Value::Object(_) => STATUS_FIELDS
            .iter()
            .find_map(|key| field(state, key))
            .is_some_and(|status| fails(status, is_failure)),
        Value::Array(items) => items
            .iter()
            .any(|item| item.is_object() && fails(item, is_failure)),
        Value::Null | Value::Number(_) => false,
    }
}

/// .NET may write `Status` and `Entries`.
fn field<'j>(object: &'j Value, name: &str) -> Option<&'j Value> {
    let mut fields = object.as_object()?.iter();
    fields.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
}

fn is_among(word: &str, words: &[&str]) -> bool {
    words.iter().any(|known| known.eq_ignore_ascii_case(word))
}

/// Some applications name a check by its URL or connection string. Only the first word of that is safe to repeat.
fn safe_name(name: &str) -> Option<String> {
    let name = if name.contains("://") || name.contains(['@', '=']) {
        name.split(|c: char| !c.is_alphanumeric())
            .find(|word| !word.is_empty())?
    } else {
        name.trim()
    };
    (!name.is_empty()).then(|| quote(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_dependencies_in_every_shape() {
        let cases = [
            ("{}", vec![]),
            (r#"{"dependencies": null}"#, vec![]),
            (r#"{"dependencies": "DOWN"}"#, vec![]),
            (
                r#"{"dependencies": {"db": "UP", "cache": "ok", "queue": true}}"#,
                vec![],
            ),
            (
                r#"{"dependencies": {"db": "DOWN", "cache": false, "queue": null, "disk": 3}}"#,
                vec!["cache", "db"],
            ),
            (
                r#"{"dependencies": {"db": {"status": "DOWN"}, "cache": {"status": "Up"}, "x": {"latency": 3}}}"#,
                vec!["db"],
            ),
            (
                r#"{"dependencies": {"db": {"healthy": false}, "cache": {"ok": true}}}"#,
                vec!["db"],
            ),
            (
                r#"{"dependencies": [{"name": "db", "status": "ERROR"}, {"name": "s3", "status": "UP"}]}"#,
                vec!["db"],
            ),
            (
                r#"{"dependencies": ["db", 1, {"status": "DOWN"}, null]}"#,
                vec![],
            ),
        ];
        for (body, expected) in cases {
            assert_eq!(
                declared(&serde_json::from_str(body).unwrap()),
                expected,
                "{body}"
            );
        }
    }
}
