//! Checks without changing anything what an identity may do, and prints what it needs
//! (learn.microsoft.com/azure/dns/dns-protect-zones-recordsets).

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::json;

use super::api::{Api, is_stale, zone_path};
use super::sets::Found;
use crate::cloud::{self, Refusal, SetKey};
use crate::{Finding, Grant, inspect};
use quorate_rules::{DomainName, Record, RecordType};

/// No set has this etag, because etags are random.
const IMPOSSIBLE_ETAG: &str = "00000000-0000-0000-0000-000000000000";

/// Sends the set as it is, on a condition that cannot hold.
pub(super) async fn check(api: &Api, record: &Record, found: Found) -> Finding {
    let request = api
        .conditional(Method::PUT, record, Some(IMPOSSIBLE_ETAG))
        .body(found.unchanged())
        .impossible();
    // "Not found" proves nothing about a set that was just read.
    let expected =
        |refusal: &Refusal| is_stale(refusal) && (refusal.status == 412 || found.etag.is_none());
    cloud::impossible_write(record, api.client.send(&request).await, expected)
}

pub(super) fn policy(group_path: &str, records: &[Record]) -> Vec<Grant> {
    let grant = |zone| Grant {
        place: format!("a shell with az, for {zone}; replace the words in capitals"),
        text: commands(group_path, zone, records),
    };
    inspect::zones(records).into_iter().map(grant).collect()
}

/// One role to read the zone, and one to write these record sets.
fn commands(group_path: &str, zone: &DomainName, records: &[Record]) -> String {
    let (mut writes, mut scopes) = (BTreeSet::new(), BTreeSet::new());
    for record in records.iter().filter(|record| record.zone == *zone) {
        let SetKey { name, rtype } = SetKey::relative(record);
        writes.insert(format!("{rtype}/write"));
        // `provider test` must be able to remove what it can create. A write can empty a set anyway.
        writes.extend((record.rtype == RecordType::A).then(|| "A/delete".to_owned()));
        scopes.insert(format!("/{rtype}/{name}"));
    }
    let reads = ["all/read", "A/read", "AAAA/read", "CNAME/read"]
        .map(str::to_owned)
        .into();

    let mut text = format!(
        "# A record set that does not exist yet, such as that of `provider test`, needs --scope \"$zone\".\nzone='{}'\n",
        zone_path(group_path, zone)
    );
    if scopes.iter().any(|scope| scope.contains('*')) {
        text +=
            "# Azure documents no scope for a wildcard, so this allows writes to the whole zone.\n";
        scopes = [String::new()].into();
    }
    for (verb, actions, scopes) in [
        ("reads", reads, [String::new()].into()),
        ("writes", writes, scopes),
    ] {
        let name = format!("Quorate {verb} {zone}");
        let actions: Vec<_> = actions
            .iter()
            .map(|action| format!("Microsoft.Network/dnszones/{action}"))
            .collect();
        let role = json!({ "Name": name, "Description": name, "Actions": actions, "AssignableScopes": [group_path] });
        text += &format!("az role definition create --role-definition '{role:#}'\n");
        for scope in scopes {
            text += &format!(
                "az role assignment create --assignee CLIENT_ID --role '{name}' --scope \"$zone{scope}\"\n"
            );
        }
    }
    text
}
