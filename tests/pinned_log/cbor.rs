//! CBOR without the product's types: bytes, and how to show and compare them.

use ciborium::Value;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Stored as a byte string, where a `Vec<u8>` would be an array of numbers.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub struct Bytes(pub Vec<u8>);

impl From<Bytes> for Value {
    fn from(bytes: Bytes) -> Self {
        Self::Bytes(bytes.0)
    }
}

impl TryFrom<Value> for Bytes {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        value.into_bytes().map(Self).or(Err("not a byte string"))
    }
}

impl Bytes {
    pub fn encode(value: &impl Serialize) -> Self {
        let mut bytes = vec![];
        ciborium::into_writer(value, &mut bytes).unwrap();
        Self(bytes)
    }

    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, String> {
        ciborium::from_reader(&self.0[..]).map_err(|why| format!("does not decode: {why}"))
    }

    /// Decodes a value, which must encode to the same bytes again.
    pub fn decode_exactly<T: Serialize + DeserializeOwned>(&self) -> Result<T, String> {
        let value = self.decode()?;
        let again = Self::encode(&value);
        if again != *self {
            return Err(format!(
                "encodes to other bytes at {}",
                self.difference(&again)
            ));
        }
        Ok(value)
    }

    pub fn to_value(&self) -> Value {
        ciborium::from_reader(&self.0[..]).unwrap()
    }

    /// The path to the first value that differs, with both values.
    pub fn difference(&self, living: &Self) -> String {
        describe_difference("$", &self.to_value(), &living.to_value())
    }
}

fn describe_difference(path: &str, pinned: &Value, living: &Value) -> String {
    let (pinned_keys, pinned_values): (Vec<_>, Vec<_>) = children(pinned).into_iter().unzip();
    let (living_keys, living_values): (Vec<_>, Vec<_>) = children(living).into_iter().unzip();
    if pinned_keys == living_keys {
        for ((key, pinned), living) in pinned_keys.iter().zip(pinned_values).zip(living_values) {
            if pinned != living {
                return describe_difference(&format!("{path}.{key}"), pinned, living);
            }
        }
    } else if pinned_keys.len() > 1 && living_keys.len() > 1 {
        return format!("{path}\n  pinned keys: {pinned_keys:?}\n  living keys: {living_keys:?}");
    }
    format!(
        "{path}\n  pinned: {}\n  living: {}",
        show(pinned),
        show(living)
    )
}

fn children(value: &Value) -> Vec<(String, &Value)> {
    match value {
        Value::Map(fields) => fields
            .iter()
            .map(|(key, field)| (show(key).replace('"', ""), field))
            .collect(),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .map(|(i, item)| (i.to_string(), item))
            .collect(),
        _ => vec![],
    }
}

/// The beginning of a value, as JSON if JSON can express it.
pub fn show(value: &Value) -> String {
    let text = serde_json::to_string(value).unwrap_or_else(|_| format!("{value:?}"));
    text.chars().take(1_500).collect()
}
