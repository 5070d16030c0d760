//! Checks of an HTTP body in JSON: the expected values, the region that answers, and its failing dependencies.

use serde_json::Value;

use super::answer::{Failure, quote};
use crate::core::{HttpCheck, RegionName, Scalar};

/// The statuses of a working dependency, in lower case.
const HEALTHY: [&str; 9] = ["up", "ok", "healthy", "pass", "passing", "active", "available", "connected", "true"];

/// The first mismatch: the body names another region than the probed one, or a value is not as configured.
pub(super) fn mismatch(json: &Value, check: &HttpCheck, region: Option<&RegionName>) -> Option<Failure> {
    wrong_region(json, region)
        .or_else(|| check.json.iter().find_map(|(pointer, wanted)| value_mismatch(json, pointer, wanted)))
}

fn value_mismatch(json: &Value, pointer: &str, wanted: &Scalar) -> Option<Failure> {
    let Some(found) = json.pointer(pointer) else { return Some(Failure::JsonMissing(pointer.to_owned())) };
    let wanted = match wanted {
        Scalar::Bool(wanted) if found != wanted => wanted.to_string(),
        Scalar::Integer(wanted) if found != wanted => wanted.to_string(),
        Scalar::Text(wanted) if found != wanted => format!("{wanted:?}"),
        _ => return None,
    };
    Some(Failure::Json { pointer: pointer.to_owned(), wanted })
}

fn wrong_region(json: &Value, region: Option<&RegionName>) -> Option<Failure> {
    let (region, named) = (region?, json.get("region")?.as_str()?);
    let wrong = !named.is_empty() && !named.eq_ignore_ascii_case(region.as_str());
    // A reason repeats nothing of a body but a valid region name.
    wrong.then(|| {
        Failure::WrongRegion(named.parse::<RegionName>().map_or("with an invalid name".to_owned(), String::from))
    })
}

/// The dependencies that the body reports as failing.
///
/// `dependencies` is an object with their names as keys, or a list of objects with a `name`. Each status is a text, a bool,
/// or an object with a `status`, `healthy` or `ok`. Anything else, such as null or a number, does not count as failing.
pub(super) fn failing_dependencies(json: &Value) -> Vec<String> {
    let failing = |state: &Value| is_healthy(state) == Some(false);
    match json.get("dependencies") {
        Some(Value::Object(by_name)) => {
            by_name.iter().filter(|(_, state)| failing(state)).map(|(name, _)| quote(name)).collect()
        }
        Some(Value::Array(list)) => {
            let names = list.iter().filter(|state| failing(state)).filter_map(|state| state.get("name")?.as_str());
            names.map(quote).collect()
        }
        _ => Vec::new(),
    }
}

/// `None` if the value says nothing about health.
fn is_healthy(state: &Value) -> Option<bool> {
    match state {
        Value::Bool(is_healthy) => Some(*is_healthy),
        Value::String(word) => Some(HEALTHY.contains(&word.to_ascii_lowercase().as_str())),
        Value::Object(fields) => {
            ["status", "healthy", "ok"].iter().find_map(|key| fields.get(*key)).and_then(|state| match state {
                Value::Bool(_) | Value::String(_) => is_healthy(state),
                _ => None,
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_dependencies_in_every_shape() {
        let cases = [
            ("{}", vec![]),
            (r#"{"dependencies": null}"#, vec![]),
            (r#"{"dependencies": "DOWN"}"#, vec![]),
            (r#"{"dependencies": {"db": "UP", "cache": "ok", "queue": true}}"#, vec![]),
            (r#"{"dependencies": {"db": "DOWN", "cache": false, "queue": null, "disk": 3}}"#, vec!["cache", "db"]),
            (
                r#"{"dependencies": {"db": {"status": "DOWN"}, "cache": {"status": "Up"}, "x": {"latency": 3}}}"#,
                vec!["db"],
            ),
            (r#"{"dependencies": {"db": {"healthy": false}, "cache": {"ok": true}}}"#, vec!["db"]),
            (r#"{"dependencies": [{"name": "db", "status": "ERROR"}, {"name": "s3", "status": "UP"}]}"#, vec!["db"]),
            (r#"{"dependencies": ["db", 1, {"status": "DOWN"}, null]}"#, vec![]),
        ];
        for (body, expected) in cases {
            assert_eq!(failing_dependencies(&serde_json::from_str(body).unwrap()), expected, "{body}");
        }
    }

    #[test]
    fn a_body_names_its_region_or_says_nothing() {
        let region: RegionName = "eu-west-3".parse().unwrap();
        let wrong = |body: &str| {
            wrong_region(&serde_json::from_str(body).unwrap(), Some(&region)).map(|failure| failure.to_string())
        };
        for right in ["{}", r#"{"region": "eu-west-3"}"#, r#"{"region": "EU-WEST-3"}"#, r#"{"region": ""}"#, "[]"] {
            assert_eq!(wrong(right), None, "{right}");
        }
        assert_eq!(wrong(r#"{"region": 3}"#), None);
        assert_eq!(
            wrong(r#"{"region": "us-east-1"}"#).as_deref(),
            Some("answers for region us-east-1 (wrong backend)")
        );
        assert_eq!(
            wrong(r#"{"region": "<script>"}"#).as_deref(),
            Some("answers for region with an invalid name (wrong backend)")
        );
    }
}
