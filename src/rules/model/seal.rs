//! Sealed evidence: each ended switch, bound to the one before it by a hash.
//!
//! A switch ends when it is observed or superseded, and never changes after that. Its bundle is the switch as JSON, with the
//! service's name and the hash of the bundle before it (`previous`; `null` for the first). From format 2 on it also names the
//! rules that decided it (`rules_version`).
//!
//! ```text
//! sum(leaf)  = SHA-256(the leaf as JSON, without blanks, keys sorted)     a leaf: a value three levels deep, or that ends above
//! hash       = SHA-256(the sums by JSON pointer, as JSON in the same form)
//! ```
//! So a reader who has a bundle finds the part that was changed, and the last hash covers everything before it. The hashes follow
//! from the state alone and are the same on every node. The state keeps only the hash of the last bundle that it dropped
//! (`anchor`): the chain survives the bounded history and the removal of the service.
//!
//! The form must never change: a new field of a switch or its evidence is left out while it is empty, or every older bundle
//! would get another hash. It is JSON so that a few lines of any language can check it.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::model::names::ServiceName;

/// How deep the leaves lie.
const DEPTH: usize = 3;

/// SHA-256 in lower-case hex.
pub type Hash = String;

/// An ended switch and its hash.
#[derive(Debug, Clone)]
pub struct Sealed {
    /// The switch as JSON, with `service` and `previous`.
    pub bundle: Value,
    /// The sum of each leaf, by JSON pointer (RFC 6901).
    pub sums: BTreeMap<String, Hash>,
    /// The next bundle names this hash as its `previous`.
    pub hash: Hash,
}

/// Seals a switch. It takes any serialisable value, so that this file stays below the types that it seals.
pub fn seal(service: &ServiceName, previous: Option<&Hash>, switch: &impl Serialize) -> Sealed {
    let mut bundle = serde_json::to_value(switch).unwrap_or_default();
    if let Value::Object(fields) = &mut bundle {
        fields.insert("service".to_owned(), Value::from(service.as_str()));
        fields.insert(
            "previous".to_owned(),
            previous.map_or(Value::Null, |hash| Value::from(hash.as_str())),
        );
    }
    let sums = sums(&bundle);
    let hash = digest(&json(&sums));
    Sealed { bundle, sums, hash }
}

/// Seals a switch that is JSON already.
pub fn seal_json(service: &ServiceName, previous: Option<&Hash>, switch: &str) -> Sealed {
    seal(
        service,
        previous,
        &serde_json::from_str::<Value>(switch).unwrap_or_default(),
    )
}

pub(crate) fn sha256(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

/// The SHA-256 of a text.
pub fn digest(text: &[u8]) -> Hash {
    let mut digits = [0; 64];
    // `hex::encode` goes character by character, and a switch has about a hundred sums.
    hex::encode_to_slice(sha256(text), &mut digits).expect("two digits a byte");
    String::from_utf8_lossy(&digits).into_owned()
}

/// The SHA-256 of a value as JSON, without blanks, keys sorted.
pub fn hash(value: &impl Serialize) -> Hash {
    digest(
        &serde_json::to_value(value)
            .map(|sorted| json(&sorted))
            .unwrap_or_default(),
    )
}

/// The sum of an array that is a leaf. Its items need not be in memory at the same time.
pub fn array_sum(items: impl Iterator<Item = Value>) -> Hash {
    let mut text = Sha256::new_with_prefix("[");
    for (i, item) in items.enumerate() {
        text.update(if i == 0 { "" } else { "," });
        text.update(json(&item));
    }
    text.update("]");
    hex::encode(text.finalize())
}

/// The sum of each leaf of a document.
pub fn sums(document: &Value) -> BTreeMap<String, Hash> {
    let mut sums = BTreeMap::new();
    collect_sums(document, String::new(), 0, &mut sums);
    sums
}

fn collect_sums(value: &Value, pointer: String, depth: usize, sums: &mut BTreeMap<String, Hash>) {
    match value {
        Value::Object(fields) if depth < DEPTH && !fields.is_empty() => {
            for (key, field) in fields {
                let pointer = if key.contains(['~', '/']) {
                    format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"))
                } else {
                    [&pointer, "/", key].concat()
                };
                collect_sums(field, pointer, depth + 1, sums);
            }
        }
        Value::Array(items) if depth < DEPTH && !items.is_empty() => {
            for (i, item) in items.iter().enumerate() {
                collect_sums(item, format!("{pointer}/{i}"), depth + 1, sums);
            }
        }
        leaf => {
            sums.insert(pointer, digest(&json(leaf)));
        }
    }
}

/// JSON without blanks, of a value whose keys are sorted. It cannot fail: everything that is sealed has texts and numbers as keys.
fn json(sorted: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(sorted).unwrap_or_default()
}
