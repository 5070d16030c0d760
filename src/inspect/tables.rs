//! Inspects the `DynamoDB` tables of a service's regions from this node.
//!
//! Any node may become leader. If a leader may not read or write there, both gates are unknown. Nothing is written: the write
//! that is tried has a condition that cannot hold.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use serde_json::json;

use super::{InspectedServices, RecordFindings};
use crate::aws::dynamodb::status::explain_status;
use crate::aws::dynamodb::{DynamoDb, HeartbeatKey, Tables};
use crate::aws::{AwsError, CLOCK_LIMIT, SET_THE_CLOCK};
use crate::core::{Check, ClusterId, Scalar, Table};
use crate::providers::inspect::subject;
use crate::providers::{Finding, Grant};

/// What the findings about a table itself are called.
const TABLE: &str = "table";
const CREDENTIALS_HINT: &str = "give this node credentials for DynamoDB: `[dynamodb]` of its configuration, or AWS's own chain (environment, ~/.aws, role)";
const RIGHTS_HINT: &str = "`quoratectl provider check --policy` prints the policy to paste";
const AWAY_HINT: &str = "if other nodes reach it, check this node's network; if none does, the region is failing";

/// Inspects every table of these services at once.
pub(super) async fn inspect(
    dynamodb: &DynamoDb,
    cluster: &ClusterId,
    services: &InspectedServices,
) -> Vec<RecordFindings> {
    let tables: BTreeSet<&Table> = services.regions().filter_map(|region| region.dynamodb.as_ref()).collect();
    let inspections = tables.into_iter().map(async |table| {
        let record = format!("{} in {}", table.table, table.region);
        RecordFindings { service: None, record, findings: inspect_table(dynamodb, cluster, table).await }
    });
    join_all(inspections).await
}

async fn inspect_table(dynamodb: &DynamoDb, cluster: &ClusterId, table: &Table) -> Vec<Finding> {
    let description = match dynamodb.describe(table).await {
        Ok(description) => description,
        Err(fault) => {
            return [vec![of_fault(table, "DescribeTable", &fault)], clock(dynamodb).into_iter().collect()].concat();
        }
    };
    let mut findings = vec![Finding::pass(subject::CREDENTIALS, "AWS knows the access key")];
    findings.extend(clock(dynamodb));
    let status = description.replicas.get(&table.region).map_or(&description.status, |replica| &replica.status);
    let meaning = explain_status(status);
    let detail = format!("is {status}: {}", meaning.means);
    findings.push(if meaning.usable {
        Finding::pass(TABLE, detail)
    } else {
        Finding::fail(TABLE, detail, meaning.advice)
    });
    let key = HeartbeatKey::new(&description.keys, cluster, &table.region);
    let (read, written) = futures::join!(dynamodb.read_heartbeat(table, &key), dynamodb.may_write(table, &key));
    for (call, result) in [("GetItem", read.map(drop)), ("PutItem", written)] {
        findings.push(match result {
            Ok(()) => Finding::pass(subject::PERMISSIONS, format!("{call} of the heartbeat is allowed")),
            Err(fault) => of_fault(table, call, &fault),
        });
    }
    findings
}

fn clock(dynamodb: &DynamoDb) -> Option<Finding> {
    let seconds_ahead = dynamodb.clock().seconds_ahead()?;
    Some(Finding::clock("AWS", seconds_ahead, CLOCK_LIMIT, SET_THE_CLOCK))
}

fn of_fault(table: &Table, call: &str, fault: &AwsError) -> Finding {
    let detail = format!("{call}: {fault}");
    match fault {
        AwsError::Unavailable(_) => Finding::unknown(TABLE, detail, AWAY_HINT),
        AwsError::NotSent(_) => Finding::fail(subject::CREDENTIALS, detail, CREDENTIALS_HINT),
        _ if fault.is("AccessDeniedException") => Finding::fail(subject::PERMISSIONS, detail, RIGHTS_HINT),
        _ if fault.is_about_credentials() => Finding::fail(subject::CREDENTIALS, detail, CREDENTIALS_HINT),
        _ if fault.is("ResourceNotFoundException") => Finding::fail(
            TABLE,
            "there is no such table",
            format!(
                "`quoratectl dynamodb replicate {} --to {}` makes a replica, or correct the service file",
                table.table, table.region
            ),
        ),
        AwsError::Refused { .. } => Finding::unknown(TABLE, detail, "look at the table in AWS's console"),
    }
}

/// An IAM policy for these tables' heartbeats, and for the items that probes read.
pub(super) fn policy(cluster: &ClusterId, services: &InspectedServices) -> Vec<Grant> {
    let mut keys: BTreeMap<&Table, BTreeSet<String>> = BTreeMap::new();
    for region in services.regions() {
        if let Some(table) = &region.dynamodb {
            keys.entry(table).or_default().insert(HeartbeatKey::all(cluster));
        }
        for probe in &region.probes {
            let Check::Dynamodb(check) = &*probe.check else { continue };
            let texts = check.key.values().filter_map(|value| match value {
                Scalar::Text(text) => Some(text.clone()),
                Scalar::Integer(_) | Scalar::Bool(_) => None,
            });
            keys.entry(&check.table).or_default().extend(texts);
        }
    }
    if keys.is_empty() {
        return vec![];
    }
    let arn = |table: &Table| format!("arn:aws:dynamodb:{}:ACCOUNT:table/{}", table.region, table.table);
    let all: Vec<_> = keys.keys().map(|table| arn(table)).collect();
    let mut statements = vec![json!({ "Effect": "Allow", "Action": "dynamodb:DescribeTable", "Resource": all })];
    statements.extend(keys.iter().map(|(table, keys)| {
        json!({
            "Effect": "Allow",
            "Action": ["dynamodb:GetItem", "dynamodb:PutItem"],
            "Resource": arn(table),
            "Condition": { "ForAllValues:StringLike": { "dynamodb:LeadingKeys": keys } },
        })
    }));
    let policy = json!({ "Version": "2012-10-17", "Statement": statements });
    let place = "AWS IAM: a policy of the user or role; put in the account's number, and leave out the Condition of a table \
                 whose partition key is not a text";
    vec![Grant { place: place.to_owned(), text: format!("{policy:#}\n") }]
}
