//! Checks without changing anything what credentials may do, and prints what they need (cloud.google.com/dns/docs/access-control).

use std::collections::BTreeSet;

use super::api::{Api, is_stale};
use super::sets::{Change, Found, Set};
use crate::{Finding, Grant, cloud, subject};
use quorate_core::{Record, RecordType};

const PERMISSIONS: &str = "dns.changes.create,dns.resourceRecordSets.create,dns.resourceRecordSets.delete,\
    dns.resourceRecordSets.list,dns.resourceRecordSets.update";
/// IAM limits the operators in one condition.
const SETS_OF_A_CONDITION: usize = 10;

/// Sends a change that deletes a fence which nobody writes. It adds just what it deletes, so it would be harmless anyway.
///
/// `testIamPermissions` cannot replace this: it asks about the zone, and the policy is about names.
pub(super) async fn check(api: &Api, record: &Record, found: Found) -> Finding {
    let any_value = match record.rtype {
        RecordType::Aaaa => "2001:db8::1",
        RecordType::Cname => "example.invalid.",
        _ => "192.0.2.1",
    };
    let sets = vec![
        found
            .values
            .unwrap_or_else(|| Set::of_record(record, 1, vec![any_value.to_owned()])),
        Set::of_fence(record, 1, "Quorate checks its permissions"),
    ];
    let change = Change {
        record: record.clone(),
        deletions: sets.clone(),
        additions: sets,
    };
    match api.change_request(&record.zone, &[change]).await {
        Ok(request) => cloud::impossible_write(
            record,
            api.client.send(&request.impossible()).await,
            is_stale,
        ),
        Err(error) => Finding::from_error(subject::PERMISSIONS, &error),
    }
}

/// A role, and its bindings for these names alone.
pub(super) fn policy(project: &str, finds_zones: bool, records: &[Record]) -> Vec<Grant> {
    let to_find_zones = if finds_zones {
        ",dns.managedZones.list"
    } else {
        ""
    };
    let mut text = format!(
        "gcloud iam roles create quorate --project={project} \\\n  --permissions={PERMISSIONS}{to_find_zones}\n"
    );
    let sets = records.iter().flat_map(|record| {
        [
            format!("{}./{}", record.name, record.rtype),
            format!("{}./TXT", record.fence_name()),
        ]
    });
    let tests: BTreeSet<_> = sets
        .map(|set| format!(" || resource.name.endsWith(\"/rrsets/{set}\")"))
        .collect();
    for tests in Vec::from_iter(tests).chunks(SETS_OF_A_CONDITION) {
        text += &format!(
            "gcloud projects add-iam-policy-binding {project} \\\n  \
             --member=serviceAccount:EMAIL --role=projects/{project}/roles/quorate \\\n  \
             --condition='title=quorate,expression=resource.type != \"dns.googleapis.com/ResourceRecordSet\"{}'\n",
            tests.concat()
        );
    }
    vec![Grant {
        place: "a shell with gcloud; replace the words in capitals".to_owned(),
        text,
    }]
}
