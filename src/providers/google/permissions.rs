//! Checks without changing anything what credentials may do, and prints what they need (cloud.google.com/dns/docs/access-control).

use std::collections::BTreeSet;

use super::api::{Api, is_stale};
use super::sets::{Change, Found, Set};
use crate::impossible_write::{example_value, unwritten_text};
use crate::{Finding, Grant, cloud, subject};
use quorate_rules::Record;

const PERMISSIONS: &str = "dns.changes.create,dns.resourceRecordSets.create,dns.resourceRecordSets.delete,\
    dns.resourceRecordSets.list,dns.resourceRecordSets.update";
/// IAM takes 12 logic operators in one condition (cloud.google.com/iam/quotas).
const SETS_OF_A_CONDITION: usize = 10;
/// IAM takes so many bindings with the same role and principal.
const BINDINGS_LIMIT: usize = 20;

/// Sends a change that would modify the record and its fence, as a switch does. It deletes a fence that does not exist, so Google refuses it.
///
/// `testIamPermissions` cannot replace this: it asks about the zone, and the policy is about names.
pub(super) async fn check(api: &Api, record: &Record, found: Found) -> Finding {
    let unwritten_fence = || Set::of_fence(record, 1, &unwritten_text());
    let example = || Set::of_record(record, 1, vec![example_value(record.rtype).to_owned()]);
    let additions = vec![
        found
            .values
            .as_ref()
            .map_or_else(example, Set::slightly_changed),
        found
            .fence
            .as_ref()
            .map_or_else(unwritten_fence, Set::slightly_changed),
    ];
    let change = Change {
        record: record.clone(),
        deletions: found
            .values
            .into_iter()
            .chain([unwritten_fence()])
            .collect(),
        additions,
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

/// Which record sets a policy allows.
#[derive(Clone, Copy)]
enum Scope {
    Names,
    Zones,
    Project,
}

impl Scope {
    /// The narrowest that IAM takes.
    fn of(records: &[Record]) -> Self {
        let fits =
            |scope: &Self| scope.endings(records).len() <= BINDINGS_LIMIT * SETS_OF_A_CONDITION;
        [Self::Names, Self::Zones]
            .into_iter()
            .find(fits)
            .unwrap_or(Self::Project)
    }

    /// How IAM's names of the allowed sets end.
    fn endings(self, records: &[Record]) -> BTreeSet<String> {
        let of_record = |record: &Record| {
            let sets = [
                (record.name.clone(), record.rtype.to_string()),
                (record.fence_name(), "TXT".to_owned()),
            ];
            sets.map(|(name, rtype)| match self {
                Self::Zones if name != record.zone => format!(".{}./{rtype}", record.zone),
                Self::Names | Self::Zones => format!("/rrsets/{name}./{rtype}"),
                Self::Project => format!("./{rtype}"),
            })
        };
        records.iter().flat_map(of_record).collect()
    }

    fn warning(self) -> &'static str {
        match self {
            Self::Names => "",
            Self::Zones => {
                "# IAM cannot list so many names. This allows all record sets of these types in these zones.\n"
            }
            Self::Project => {
                "# IAM cannot list so many zones. This allows all record sets of these types in the project.\n"
            }
        }
    }
}

/// A role, and its bindings for these records.
pub(super) fn policy(project: &str, finds_zones: bool, records: &[Record]) -> Vec<Grant> {
    let to_find_zones = if finds_zones {
        ",dns.managedZones.list"
    } else {
        ""
    };
    let mut text = format!(
        "gcloud iam roles create quorate --project={project} \\\n  --permissions={PERMISSIONS}{to_find_zones}\n"
    );
    let scope = Scope::of(records);
    text += scope.warning();
    let tests: Vec<_> = scope
        .endings(records)
        .iter()
        .map(|ending| format!(" || resource.name.endsWith(\"{ending}\")"))
        .collect();
    for tests in tests.chunks(SETS_OF_A_CONDITION) {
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
