//! Reads the keys that earlier releases had in a service file.

use quorate_base::settings::Table;
use quorate_base::settings::earlier::{self, ValueType};

/// Accepts the outdated keys of `[policy]`.
pub(super) fn accept_policy(table: &Table<'_, '_>) {
    for (key, value_type) in earlier::POLICY_KEYS {
        let Some(value) = table.get_outdated(key) else {
            continue;
        };
        let is_valid = match value_type {
            ValueType::Duration => value.duration().is_some(),
            ValueType::Integer => value.integer().is_some(),
        };
        if is_valid {
            value.warn_outdated(earlier::policy_warning(key));
        }
    }
}
