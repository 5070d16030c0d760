//! Checks without changing anything what the credentials may do at Global Accelerator, and prints the least that they
//! need.

use serde_json::json;

use super::Accelerator;
use super::errors::NO_GROUP;
use super::pool::{self, ListenerIds, OPEN};
use crate::aws::access_findings;
use crate::{Finding, Grant, ProviderError, subject};
use quorate_rules::{Record, RegionName, RrSet};

impl Accelerator {
    /// The findings of [`Provider::check_permissions`](crate::Provider::check_permissions).
    pub(super) async fn permission_findings(&self, record: &Record) -> Vec<Finding> {
        let arns = match self.client.find_listener(record).await {
            Ok(arns) => arns,
            Err(error) => return access_findings(&self.client.clock, Some(&error)),
        };
        if let Err(error) = self.client.fence(&arns).await {
            return access_findings(&self.client.clock, Some(&error));
        }
        let groups = match self.client.groups(&arns).await {
            Ok(groups) => groups,
            // The accelerator's other listeners may be in order.
            Err(error) => return vec![Finding::from_error(subject::RECORD, &error)],
        };
        let regions: Vec<_> = groups.iter().map(|group| group.region.as_str()).collect();
        let mut findings = access_findings(&self.client.clock, None);
        let groups = format!(
            "{} has endpoint groups in {}",
            arns.listener,
            regions.join(", ")
        );
        findings.push(Finding::pass(subject::ZONE, groups));
        // No group has this random name. AWS checks the permissions before it looks for the group.
        let no_group = format!(
            "{}/endpoint-group/quorate{:016x}",
            arns.listener,
            rand::random::<u64>()
        );
        findings.push(match self.client.set_dial(&no_group, OPEN).await {
            Err(ProviderError::Permanent { hint, .. }) if hint == NO_GROUP => Finding::pass(
                subject::PERMISSIONS,
                format!("the access key may change the dials of {record}"),
            ),
            // Nothing is in doubt without an answer.
            Err(ProviderError::Indeterminate(why)) => {
                Finding::inconclusive(subject::PERMISSIONS, why)
            }
            Err(error) => Finding::from_error(subject::PERMISSIONS, &error),
            Ok(()) => Finding::inconclusive(
                subject::PERMISSIONS,
                "a change of a group that does not exist was answered with success",
            ),
        });
        findings.push(match self.client.is_deployed(&arns).await {
            Ok(_) => Finding::pass(
                subject::PERMISSIONS,
                "the access key may see whether a change is deployed",
            ),
            Err(error) => Finding::from_error(subject::PERMISSIONS, &error),
        });
        findings.push(Finding::unknown(
            subject::PERMISSIONS,
            format!(
                "only a write can show whether the access key may write the tag {}",
                arns.tag
            ),
            "compare what was granted with `quoratectl provider policy global-accelerator --zone ACCELERATOR --record LISTENER:POOL`",
        ));
        findings
    }

    /// The findings of [`Provider::check_region_values`](crate::Provider::check_region_values).
    pub(super) async fn value_findings(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        if regions.is_empty() {
            return vec![];
        }
        let groups = async {
            self.client
                .groups(&self.client.find_listener(record).await?)
                .await
        };
        let groups = match groups.await {
            Ok(groups) => groups,
            Err(error) if error.retryable() => {
                return vec![Finding::from_error(subject::VALUES, &error)];
            }
            // Other findings say why the listener cannot be read.
            Err(_) => return vec![],
        };
        let finding = |(region, rrset): &(RegionName, RrSet)| match pool::dial_changes(
            record, &groups, rrset,
        ) {
            Ok(_) => Finding::pass(
                subject::VALUES,
                format!("{region}: the listener has its endpoint groups"),
            ),
            Err(error) => Finding::from_error(subject::VALUES, &error),
        };
        regions.iter().map(finding).collect()
    }
}

/// An IAM policy for these records. `arn` returns the ARN of an accelerator if it is known.
///
/// Resources and condition keys are those of AWS' Service Authorization Reference for Global Accelerator.
pub fn policy(arn: &dyn Fn(&str) -> Option<String>, records: &[Record]) -> Vec<Grant> {
    let mut ids: Vec<ListenerIds<'_>> = records
        .iter()
        .filter_map(|record| ListenerIds::parse(record).ok())
        .collect();
    ids.sort_by_key(|ids| (ids.accelerator, ids.listener));
    ids.dedup();
    if ids.is_empty() {
        return vec![];
    }
    let (mut statements, mut unknown) = (vec![], false);
    for listeners in ids.chunk_by(|a, b| a.accelerator == b.accelerator) {
        let accelerator = arn(listeners[0].accelerator).unwrap_or_else(|| {
            unknown = true;
            pool::arn("ACCOUNT", listeners[0].accelerator)
        });
        let arns: Vec<_> = listeners
            .iter()
            .map(|ids| ids.arns(accelerator.clone()))
            .collect();
        let listeners: Vec<_> = arns.iter().map(|arns| &arns.listener).collect();
        let groups: Vec<_> = listeners
            .iter()
            .map(|listener| format!("{listener}/endpoint-group/*"))
            .collect();
        let tags: Vec<_> = arns.iter().map(|arns| &arns.tag).collect();
        statements.extend([
            json!({
                "Effect": "Allow",
                "Action": ["globalaccelerator:DescribeAccelerator", "globalaccelerator:ListTagsForResource"],
                "Resource": accelerator,
            }),
            json!({ "Effect": "Allow", "Action": "globalaccelerator:ListEndpointGroups", "Resource": listeners }),
            json!({ "Effect": "Allow", "Action": "globalaccelerator:UpdateEndpointGroup", "Resource": groups }),
            json!({
                "Effect": "Allow",
                "Action": "globalaccelerator:TagResource",
                "Resource": accelerator,
                "Condition": {
                    "ForAllValues:StringEquals": { "aws:TagKeys": tags },
                    "Null": { "aws:TagKeys": "false" },
                },
            }),
        ]);
    }
    let mut place = "AWS IAM: a policy of the user or role".to_owned();
    if unknown {
        statements.push(json!({ "Effect": "Allow", "Action": "globalaccelerator:ListAccelerators", "Resource": "*" }));
        place += "; replace ACCOUNT with the account's number, and remove ListAccelerators if the provider has an \
                  `account_id`";
    }
    let policy = json!({ "Version": "2012-10-17", "Statement": statements });
    vec![Grant {
        place,
        text: format!("{policy:#}\n"),
    }]
}

/// As [`policy`], before there is a cluster.
pub fn policy_of_account(account: Option<&str>, records: &[Record]) -> Result<Vec<Grant>, String> {
    if let Some(account) = account.filter(|account| !pool::is_account(account)) {
        return Err(format!(
            "`{account}` is no number of an AWS account, which has 12 digits"
        ));
    }
    for record in records {
        ListenerIds::parse(record).map_err(|error| error.to_string())?;
    }
    Ok(policy(
        &|accelerator| account.map(|account| pool::arn(account, accelerator)),
        records,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rules::RecordType;

    fn record(listener: &str, accelerator: &str) -> Record {
        Record {
            provider: "ga".parse().unwrap(),
            zone: accelerator.parse().unwrap(),
            name: format!("{listener}.{accelerator}").parse().unwrap(),
            rtype: RecordType::Pool,
            ttl: 0,
        }
    }

    #[test]
    fn the_policy_names_listeners_groups_and_tags_and_nothing_else() {
        let records = [record("l2", "a1"), record("l1", "a1"), record("l1", "a1")];
        let grants = policy(&|id| Some(pool::arn("123456789012", id)), &records);
        let policy: serde_json::Value = serde_json::from_str(&grants[0].text).unwrap();
        let arn = "arn:aws:globalaccelerator::123456789012:accelerator/a1";
        let statements = policy["Statement"].as_array().unwrap();
        assert_eq!(statements.len(), 4, "{policy:#}");
        assert_eq!(
            statements[1]["Resource"],
            json!([format!("{arn}/listener/l1"), format!("{arn}/listener/l2")])
        );
        let groups = [
            format!("{arn}/listener/l1/endpoint-group/*"),
            format!("{arn}/listener/l2/endpoint-group/*"),
        ];
        assert_eq!(statements[2]["Resource"], json!(groups));
        assert_eq!(
            (&statements[3]["Action"], &statements[3]["Resource"]),
            (&json!("globalaccelerator:TagResource"), &json!(arn))
        );
        let condition = &statements[3]["Condition"]["ForAllValues:StringEquals"]["aws:TagKeys"];
        assert_eq!(*condition, json!(["quorate:l1", "quorate:l2"]));
        assert!(!grants[0].text.contains("ListAccelerators"));
        let unknown = super::policy(&|_| None, &records);
        assert!(
            unknown[0].text.contains("::ACCOUNT:") && unknown[0].text.contains("ListAccelerators")
        );
        assert!(super::policy(&|_| None, &[]).is_empty());
    }
}
