//! CBOR, in which every format stores its states and commands.

use serde::{Serialize, de::DeserializeOwned};

use super::UpgradeError;
use crate::bounded::read_cbor;
pub(super) use crate::cbor::encode;

/// `what` names the value in an error.
pub(super) fn decode<T: DeserializeOwned>(
    what: &'static str,
    bytes: &[u8],
) -> Result<T, UpgradeError> {
    read_cbor(bytes).map_err(|error| UpgradeError::Unknown {
        what,
        why: error.to_string(),
    })
}

/// The value, if `bytes` are exactly its encoding: a type that lacks a field, or has one more, does not fit.
pub(super) fn decode_exactly<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let value = read_cbor(bytes).ok()?;
    (encode(&value) == bytes).then_some(value)
}
