//! Checks without changing anything what a token may do, and says how to limit one.

use serde_json::json;

use super::api::{Api, UNPROTECT, lacks_set, may_lack_set, set_action};
use super::{Found, LEAST_TTL};
use crate::cloud::{self, Failure, SetKey};
use crate::impossible_write::unwritten_text;
use crate::{Finding, Grant, inspect, subject};
use quorate_rules::Record;

/// Changes the TTL of a set that does not exist. The API has no conditions, so only a random name is safe.
pub(super) async fn check(api: &Api, record: &Record, found: Found) -> Finding {
    if found.set.is_protected() {
        return Finding::fail(
            subject::RECORD,
            format!("{record} is protected against changes"),
            UNPROTECT,
        );
    }
    let absent = SetKey {
        name: unwritten_text(),
        rtype: "TXT".to_owned(),
    };
    let request = set_action(
        &record.zone,
        &absent,
        "change_ttl",
        json!({ "ttl": LEAST_TTL }),
    )
    .impossible();
    match api.client.send(&request).await {
        // Hetzner documents its codes, and not its words. So other words are no proof, and no fault either.
        Err(Failure::Refused(refusal)) if may_lack_set(&refusal) && !lacks_set(&refusal) => {
            Finding::unknown(
                subject::PERMISSIONS,
                format!("only a write can show them: {refusal}"),
                "run `quoratectl provider test NAME --zone ZONE`",
            )
        }
        answer => cloud::impossible_write(record, answer, lacks_set),
    }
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
