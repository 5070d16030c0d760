//! Checks without changing anything what a token may do, and says how to limit one.

use serde_json::json;

use super::api::{Api, UNPROTECT, is_stale, set_action};
use super::{Found, LEAST_TTL};
use crate::cloud::{self, SetKey};
use crate::{Finding, Grant, inspect, subject};
use quorate_core::Record;

/// Changes the TTL of a set that does not exist.
pub(super) async fn check(api: &Api, record: &Record, found: Found) -> Finding {
    if found.set.is_protected() {
        return Finding::fail(
            subject::RECORD,
            format!("{record} is protected against changes"),
            UNPROTECT,
        );
    }
    let absent = SetKey {
        name: "_permissions._quorate".to_owned(),
        rtype: "TXT".to_owned(),
    };
    let request = set_action(
        &record.zone,
        &absent,
        "change_ttl",
        json!({ "ttl": LEAST_TTL }),
    )
    .impossible();
    cloud::impossible_write(record, api.client.send(&request).await, is_stale)
}

/// A token cannot be limited, but its project can.
pub(super) fn policy(records: &[Record]) -> Vec<Grant> {
    let zones: Vec<_> = inspect::zones(records)
        .into_iter()
        .map(ToString::to_string)
        .collect();
    vec![Grant {
        place: "Hetzner Console: the project, Security, API tokens, Generate API token".to_owned(),
        text: format!(
            "Permissions   Read & Write\n\
             Project       one that holds only {}: a token may change or delete all of its project, servers too\n",
            zones.join(", ")
        ),
    }]
}
