//! Inspects the `DynamoDB` tables of a service's regions from this node.
//!
//! Any node may become leader. If a leader may not read or write there, both gates are unknown. Nothing is written: the write
//! that is tried has a condition that cannot hold.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::time::Duration;

use futures::future::join_all;
use serde_json::json;
use tokio::time::timeout;

use super::{InspectedServices, RecordFindings};
use quorate_aws::dynamodb::status::explain_status;
use quorate_aws::dynamodb::{Description, HeartbeatKey, Tables};
use quorate_aws::{AwsError, CLOCK_LIMIT, SET_THE_CLOCK};
use quorate_providers::inspect::subject;
use quorate_providers::{Finding, Grant};
use quorate_rules::{Check, ClusterId, Scalar, Table};

/// What the findings about a table itself are called.
pub const TABLE: &str = "table";
const CREDENTIALS_HINT: &str = "give this node credentials for DynamoDB: `[dynamodb]` of its configuration, or AWS's own chain (environment, ~/.aws, role)";
const RIGHTS_HINT: &str = "`quoratectl provider check NAME --policy` prints the policy to paste";
const AWAY_HINT: &str =
    "if other nodes reach it, check this node's network; if none does, the region is failing";

/// Inspects these tables at once. Also returns those that are strongly consistent across regions.
pub(super) async fn inspect(
    dynamodb: &dyn Tables,
    cluster: &ClusterId,
    tables: BTreeSet<&Table>,
    time_limit: Duration,
) -> (Vec<RecordFindings>, BTreeSet<Table>) {
    let inspections = tables.into_iter().map(async |table| {
        let inspection = async {
            match dynamodb.describe(table).await {
                Ok(found) => (
                    inspect_table(dynamodb, cluster, table, &found).await,
                    found.is_strongly_consistent,
                ),
                Err(fault) => (
                    iter::once(of_fault(table, "DescribeTable", &fault))
                        .chain(clock(dynamodb))
                        .collect(),
                    false,
                ),
            }
        };
        // The calls have limits of their own, so only the credentials can take this long.
        let too_slow = |_| {
            (
                vec![Finding::unknown(
                    subject::CREDENTIALS,
                    "they are still being loaded",
                    "try again",
                )],
                false,
            )
        };
        let (findings, is_strong) = timeout(time_limit, inspection)
            .await
            .unwrap_or_else(too_slow);
        (
            RecordFindings {
                service: None,
                record: table.to_string(),
                findings,
            },
            is_strong.then(|| table.clone()),
        )
    });
    let (findings, strong): (_, Vec<_>) = join_all(inspections).await.into_iter().unzip();
    (findings, strong.into_iter().flatten().collect())
}

async fn inspect_table(
    dynamodb: &dyn Tables,
    cluster: &ClusterId,
    table: &Table,
    description: &Description,
) -> Vec<Finding> {
    let mut findings = vec![Finding::pass(
        subject::CREDENTIALS,
        "AWS knows the access key",
    )];
    findings.extend(clock(dynamodb));
    let status = description
        .replicas
        .get(&table.region)
        .map_or(&description.status, |replica| &replica.status);
    let meaning = explain_status(status);
    let detail = format!("is {status}: {}", meaning.means);
    findings.push(if meaning.usable {
        Finding::pass(TABLE, detail)
    } else {
        Finding::fail(TABLE, detail, meaning.advice)
    });
    if description.is_strongly_consistent {
        findings.push(Finding::pass(
            TABLE,
            "is strongly consistent across regions: it has no lag, and needs no heartbeat",
        ));
        return findings;
    }
    let key = HeartbeatKey::new(&description.keys, cluster, &table.region);
    let (read, written) = futures::join!(
        dynamodb.read_heartbeat(table, &key),
        dynamodb.may_write(table, &key)
    );
    for (call, result) in [("GetItem", read.map(drop)), ("PutItem", written)] {
        findings.push(match result {
            Ok(()) => Finding::pass(
                subject::PERMISSIONS,
                format!("{call} of the heartbeat is allowed"),
            ),
            Err(fault) => of_fault(table, call, &fault),
        });
    }
    findings
}

fn clock(dynamodb: &dyn Tables) -> Option<Finding> {
    let seconds_ahead = dynamodb.seconds_ahead()?;
    Some(Finding::clock(
        "AWS",
        seconds_ahead,
        CLOCK_LIMIT,
        SET_THE_CLOCK,
    ))
}

fn of_fault(table: &Table, call: &str, fault: &AwsError) -> Finding {
    let detail = format!("{call}: {fault}");
    match fault {
        AwsError::Unavailable(_) => Finding::unknown(TABLE, detail, AWAY_HINT),
        AwsError::NotSent(_) => Finding::fail(subject::CREDENTIALS, detail, CREDENTIALS_HINT),
        _ if fault.is_throttling() => {
            Finding::unknown(subject::PERMISSIONS, detail, "the table is busy: try again")
        }
        _ if fault.is("AccessDeniedException") => {
            Finding::fail(subject::PERMISSIONS, detail, RIGHTS_HINT)
        }
        _ if fault.is_about_credentials() => {
            Finding::fail(subject::CREDENTIALS, detail, CREDENTIALS_HINT)
        }
        _ if fault.is("ResourceNotFoundException") => Finding::fail(
            TABLE,
            "there is no such table",
            format!(
                "`quoratectl dynamodb replicate {} --region SOURCE --to {}` makes a replica, or correct the service file",
                table.table, table.region
            ),
        ),
        AwsError::Refused { .. } => {
            Finding::unknown(TABLE, detail, "look at the table in AWS's console")
        }
    }
}

/// An IAM policy for these tables' heartbeats, and for the items that probes read.
pub(super) fn policy(cluster: &ClusterId, services: &InspectedServices) -> Vec<Grant> {
    let mut keys: BTreeMap<&Table, BTreeSet<String>> = BTreeMap::new();
    for region in services.regions() {
        if let Some(table) = &region.dynamodb {
            keys.entry(table)
                .or_default()
                .insert(HeartbeatKey::all(cluster));
        }
        for probe in &region.probes {
            let Check::Dynamodb(check) = &*probe.check else {
                continue;
            };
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
    let arn = |table: &Table| {
        format!(
            "arn:aws:dynamodb:{}:ACCOUNT:table/{}",
            table.region, table.table
        )
    };
    let all: Vec<_> = keys.keys().map(|table| arn(table)).collect();
    let mut statements =
        vec![json!({ "Effect": "Allow", "Action": "dynamodb:DescribeTable", "Resource": all })];
    statements.extend(keys.iter().map(|(table, keys)| {
        json!({
            "Effect": "Allow",
            "Action": ["dynamodb:GetItem", "dynamodb:PutItem"],
            "Resource": arn(table),
            "Condition": { "ForAllValues:StringLike": { "dynamodb:LeadingKeys": keys } },
        })
    }));
    // Only this call names the replicas of a global table of version 2017.11.29.
    let global: BTreeSet<_> = keys
        .keys()
        .map(|table| format!("arn:aws:dynamodb::ACCOUNT:global-table/{}", table.table))
        .collect();
    statements.push(
        json!({ "Effect": "Allow", "Action": "dynamodb:DescribeGlobalTable", "Resource": global }),
    );
    let policy = json!({ "Version": "2012-10-17", "Statement": statements });
    let place = "AWS IAM: a policy of the user or role; put in the account's number, and leave out the Condition of a table \
                 whose partition key is not a text";
    vec![
        Grant {
            place: place.to_owned(),
            text: format!("{policy:#}\n"),
        },
        key_policy(keys.into_keys()),
    ]
}

/// DynamoDB decrypts a table's key with the caller's permissions, for reads and writes alike.
fn key_policy<'t>(tables: impl Iterator<Item = &'t Table>) -> Grant {
    let regions: BTreeSet<&str> = tables.map(|table| table.region.as_str()).collect();
    let keys: Vec<_> = regions
        .iter()
        .map(|region| format!("arn:aws:kms:{region}:ACCOUNT:key/KEY"))
        .collect();
    let services: Vec<_> = regions
        .iter()
        .map(|region| format!("dynamodb.{region}.amazonaws.com"))
        .collect();
    let statement = json!({
        "Effect": "Allow",
        "Action": "kms:Decrypt",
        "Resource": keys,
        "Condition": { "StringEquals": { "kms:ViaService": services } },
    });
    let policy = json!({ "Version": "2012-10-17", "Statement": [statement] });
    let place = "AWS IAM, only for tables with a customer-managed key: put in the account's number and each key's id";
    Grant {
        place: place.to_owned(),
        text: format!("{policy:#}\n"),
    }
}
