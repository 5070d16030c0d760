//! Whether the content of a document matches its sums, and the sums its hash.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize as _;
use serde_json::{Map, Value};

use super::Fault;
use quorate_rules::{Hash, hash, sums};

const SEAL: [&str; 2] = ["sums", "hash"];

/// The fields of a document without its sums and its hash.
pub(super) fn content(document: &Map<String, Value>) -> Value {
    let fields = document
        .iter()
        .filter(|(name, _)| !SEAL.contains(&name.as_str()));
    Value::Object(
        fields
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect(),
    )
}

/// The content of a document, and all that has changed since it was sealed.
pub(super) fn unseal(mut document: Map<String, Value>) -> (Value, Vec<Fault>) {
    let seal = SEAL
        .into_iter()
        .filter_map(|name| document.remove_entry(name));
    let seal: Map<_, _> = seal.collect();
    let content = Value::Object(document);
    let faults = compare(&seal, &sums(&content));
    (content, faults)
}

/// The changes by JSON pointer, if the content has these sums.
pub(super) fn compare(
    document: &Map<String, Value>,
    computed: &BTreeMap<String, Hash>,
) -> Vec<Fault> {
    let Ok(stored) =
        BTreeMap::<String, Hash>::deserialize(document.get("sums").unwrap_or(&Value::Null))
    else {
        return vec![Fault::new("/sums", "not a table of sums")];
    };
    let stored_hash = document.get("hash").and_then(Value::as_str);
    // If the content still matches the hash, any difference comes from a changed sum.
    let content_is_intact = stored_hash == Some(&hash(computed));
    let pointers: BTreeSet<&String> = stored.keys().chain(computed.keys()).collect();
    let mut faults = vec![];
    for pointer in pointers {
        let what = match (stored.get(pointer), computed.get(pointer)) {
            (Some(stored), Some(computed)) if stored == computed => continue,
            (Some(_), Some(_)) if content_is_intact => "the sum was changed",
            (Some(_), Some(_)) => "the content was changed after it was sealed",
            (Some(_), None) if content_is_intact => "a sum without content was added",
            (Some(_), None) => "the content is missing",
            (None, _) if content_is_intact => "the sum is missing",
            (None, _) => "the content was added after the rest was sealed",
        };
        faults.push(Fault::new(pointer, what));
    }
    if faults.is_empty() && !content_is_intact {
        faults.push(Fault::new("/hash", "not the hash of the sums"));
    }
    faults
}
