//! Whether the content of a document matches its sums, and the sums its hash.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize as _;
use serde_json::{Map, Value};

use super::Fault;
use quorate_rules::{Hash, hash, sums};

/// The fields of a document without its sums and its hash.
pub(super) fn content(document: &Map<String, Value>) -> Value {
    let fields = document
        .iter()
        .filter(|(name, _)| !["sums", "hash"].contains(&name.as_str()));
    Value::Object(
        fields
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect(),
    )
}

/// Everything that changed since the document was sealed, by JSON pointer.
pub(super) fn check(document: &Map<String, Value>) -> Vec<Fault> {
    compare(document, &sums(&content(document)))
}

/// The same, with the sums of the content already computed.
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
