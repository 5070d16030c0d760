//! The JSON Schema of service files, for editors and the manual. Tests hold its keys and defaults against the reader.
//!
//! Its keys of `[policy]` are generated from [`crate::validate::POLICY_KEYS`].

use std::sync::LazyLock;

use serde_json::Value;

pub const SCHEMA: &str = include_str!("../../deploy/service.schema.json");

static PARSED: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(SCHEMA).expect("the schema is JSON"));

/// What the schema says of a key, such as `["region", "probe", "interval"]`. Lists are no step of the path.
pub fn describe(path: &[&str]) -> Option<&'static Value> {
    path.iter()
        .try_fold(&*PARSED, |table, key| property(table, key))
}

fn property(table: &'static Value, key: &str) -> Option<&'static Value> {
    if let Some(found) = table["properties"].get(key) {
        return Some(found);
    }
    let referred = table["$ref"]
        .as_str()
        .and_then(|it| PARSED.pointer(it.trim_start_matches('#')));
    let forms = ["allOf", "anyOf"]
        .into_iter()
        .filter_map(|word| table[word].as_array());
    let mut others = referred
        .into_iter()
        .chain(table.get("items"))
        .chain(forms.flatten());
    others.find_map(|other| property(other, key))
}

/// The header of the one table that has this key.
pub(super) fn home_of(key: &str) -> Option<&'static str> {
    let tables: [(&[&str], _); 7] = [
        (&["policy", key], "[policy]"),
        (&["record", key], "[[record]]"),
        (&["region", key], "[[region]]"),
        (&["region", "probe", key], "[[region.probe]]"),
        (&["guard", key], "[[guard]]"),
        (&["gate", key], "[[gate]]"),
        (&["step", key], "[[step]]"),
    ];
    let mut homes = tables
        .into_iter()
        .filter(|(path, _)| describe(path).is_some());
    let (_, header) = homes.next()?;
    homes.next().is_none().then_some(header)
}
