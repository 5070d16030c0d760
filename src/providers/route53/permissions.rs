//! Checks without changing anything what the credentials may do at Route 53, and prints the least that they need.

use aws_sdk_route53::types::{ChangeAction, ChangeBatch, ResourceRecordSet};
use serde_json::json;

use super::{Partition, Route53, entry, errors::batch_error};
use crate::aws::{access_findings, paid};
use crate::{Finding, Grant, ProviderError, Result, inspect, subject};
use quorate_core::{DomainName, Epoch, Fence, Record};

impl Route53 {
    /// The findings of [`Provider::check_permissions`](crate::Provider::check_permissions).
    pub(super) async fn permission_findings(&self, record: &Record) -> Vec<Finding> {
        let zone = match self.zone_id(&record.zone).await {
            Ok(zone) => zone,
            Err(error) => return access_findings(&self.clock, Some(&error)),
        };
        let found = match self.find(record).await {
            Ok(found) => found,
            Err(error) => return access_findings(&self.clock, Some(&error)),
        };
        let mut findings = access_findings(&self.clock, None);
        findings.push(Finding::pass(
            subject::ZONE,
            format!("hosted zone {zone} serves {}", record.zone),
        ));
        let what = format!(
            "{} {} and {} TXT in one batch",
            record.name,
            record.rtype,
            record.fence_name()
        );
        findings.push(
            match self
                .send_impossible_batch(record, &zone, &found.sets, &found.sets)
                .await
            {
                Err(ProviderError::Stale(_)) => Finding::pass(
                    subject::PERMISSIONS,
                    format!("the access key may change {what}"),
                ),
                Err(error) => Finding::from_error(subject::PERMISSIONS, &error),
                Ok(()) => Finding::bug(
                    subject::PERMISSIONS,
                    "Route 53 accepted a batch that it must refuse",
                ),
            },
        );
        findings
    }

    /// Sends a batch that would replace the `old` sets by the `new` ones, and changes nothing: it also deletes a random text that does
    /// not exist. Route 53 checks the permissions first, and then lists every fault, so its error tells whether the rest would work.
    pub(super) async fn send_impossible_batch(
        &self,
        record: &Record,
        zone: &str,
        old: &[ResourceRecordSet],
        new: &[ResourceRecordSet],
    ) -> Result<()> {
        let cluster = format!("check-{:016x}", rand::random::<u64>());
        let cluster = cluster
            .parse()
            .map_err(|error| ProviderError::bug(format!("{error}")))?;
        let mut batch =
            ChangeBatch::builder().comment("quorate: a check of permissions that changes nothing");
        let fence = entry::fence(
            record,
            &Fence {
                cluster,
                epoch: Epoch(0),
            },
            1,
        )?;
        for (action, sets) in [
            (ChangeAction::Delete, old),
            (ChangeAction::Create, new),
            (ChangeAction::Delete, std::slice::from_ref(&fence)),
            (ChangeAction::Create, std::slice::from_ref(&fence)),
        ] {
            for set in sets {
                batch = batch.changes(entry::change(action.clone(), set)?);
            }
        }
        let batch = batch.build()?;
        let call = self
            .client()
            .await
            .change_resource_record_sets()
            .hosted_zone_id(zone)
            .change_batch(batch);
        paid(&self.budget, call.send())
            .await?
            .map(drop)
            .map_err(|error| batch_error(&error))
    }
}

/// An IAM policy for these records. `zone_id` returns the id of a zone if it is known.
///
/// The condition keys are Route 53's. They want names in lower case, without the trailing dot.
pub fn policy(
    partition: Partition,
    zone_id: &dyn Fn(&DomainName) -> Option<String>,
    reads_health_checks: bool,
    records: &[Record],
) -> Vec<Grant> {
    let zones = inspect::zones(records);
    if zones.is_empty() {
        return vec![];
    }
    let arn = format!("arn:{}:route53:::", partition.name);
    let mut statements = vec![
        json!({ "Effect": "Allow", "Action": "route53:ListHostedZonesByName", "Resource": "*" }),
        json!({ "Effect": "Allow", "Action": "route53:GetChange", "Resource": format!("{arn}change/*") }),
    ];
    if reads_health_checks {
        statements.push(json!({ "Effect": "Allow", "Action": "route53:GetHealthCheck", "Resource": format!("{arn}healthcheck/*") }));
    }
    let mut unknown = vec![];
    for zone in zones {
        let id = zone_id(zone).unwrap_or_else(|| {
            unknown.push(zone.to_string());
            format!("ID-OF-{zone}")
        });
        let resource = format!("{arn}hostedzone/{id}");
        let of_zone = records
            .iter()
            .filter(|record| record.zone == *zone && record.rtype.is_in_dns());
        let (mut names, mut types) = (vec![], vec!["TXT".to_owned()]);
        for record in of_zone {
            names.extend([&record.name, &record.fence_name()].map(entry::spelling));
            types.push(record.rtype.to_string());
        }
        for list in [&mut names, &mut types] {
            list.sort();
            list.dedup();
        }
        statements.push(json!({
            "Effect": "Allow", "Action": "route53:ListResourceRecordSets", "Resource": resource,
        }));
        statements.push(json!({
            "Effect": "Allow",
            "Action": "route53:ChangeResourceRecordSets",
            "Resource": resource,
            "Condition": { "ForAllValues:StringEquals": {
                "route53:ChangeResourceRecordSetsNormalizedRecordNames": names,
                "route53:ChangeResourceRecordSetsRecordTypes": types,
                "route53:ChangeResourceRecordSetsActions": ["CREATE", "DELETE"],
            } },
        }));
    }
    let policy = json!({ "Version": "2012-10-17", "Statement": statements });
    let place = if unknown.is_empty() {
        "AWS IAM: a policy of the user or role".to_owned()
    } else {
        format!(
            "AWS IAM: a policy of the user or role; insert the hosted zone's id of {}",
            unknown.join(", ")
        )
    };
    vec![Grant {
        place,
        text: format!("{policy:#}\n"),
    }]
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_core::RecordType;

    #[test]
    fn the_policy_names_record_and_fence_and_nothing_else() {
        let record = |zone: &str, rtype| Record {
            provider: "aws".parse().unwrap(),
            zone: zone.parse().unwrap(),
            name: format!("app.{zone}").parse().unwrap(),
            rtype,
            ttl: 60,
        };
        let records = [
            record("example.com", RecordType::A),
            record("example.com", RecordType::Aaaa),
        ];
        let grants = policy(
            Partition::AWS,
            &|_| Some("Z123".to_owned()),
            false,
            &records,
        );
        let policy: serde_json::Value = serde_json::from_str(&grants[0].text).unwrap();
        let change = &policy["Statement"][3];
        assert_eq!(change["Resource"], "arn:aws:route53:::hostedzone/Z123");
        let condition = &change["Condition"]["ForAllValues:StringEquals"];
        assert_eq!(
            condition["route53:ChangeResourceRecordSetsNormalizedRecordNames"],
            json!(["_quorate.app.example.com", "app.example.com"])
        );
        assert_eq!(
            condition["route53:ChangeResourceRecordSetsRecordTypes"],
            json!(["A", "AAAA", "TXT"])
        );
        assert_eq!(
            condition["route53:ChangeResourceRecordSetsActions"],
            json!(["CREATE", "DELETE"])
        );
        let unknown = super::policy(Partition::AWS, &|_| None, false, &records);
        assert!(
            unknown[0].place.contains("example.com")
                && unknown[0].text.contains("ID-OF-example.com")
        );
    }
}
