//! Checks without changing anything what the credentials may do at Route 53, and prints the least that they need.

use serde_json::json;

use super::impossible_batch::smallest_change;
use super::{CurrentSets, Partition, Route53, entry};
use crate::aws::access_findings;
use crate::{Finding, Grant, inspect, subject};
use quorate_rules::{DomainName, Record, RuleOutcome};

/// The most characters of a managed policy, without white space (IAM User Guide, "IAM and AWS STS quotas").
const POLICY_LIMIT: usize = 6_144;

impl Route53 {
    /// The findings of [`Provider::check_permissions`](crate::Provider::check_permissions).
    pub(super) async fn permission_findings(&self, record: &Record) -> Vec<Finding> {
        let zone = match self.zone_id(&record.zone).await {
            Ok(zone) => zone,
            Err(error) => return access_findings(&self.clock, Some(&error)),
        };
        let listed = match self.list(record).await {
            Ok(listed) => listed,
            Err(error) => return access_findings(&self.clock, Some(&error)),
        };
        let mut findings = access_findings(&self.clock, None);
        findings.push(Finding::pass(
            subject::ZONE,
            format!("hosted zone {zone} serves {}", record.zone),
        ));

        match self.select(record, listed) {
            Ok(found) => findings.extend(self.write_findings(record, &zone, &found).await),
            Err(error) => findings.push(Finding::from_error(subject::RECORD, &error)),
        }
        findings
    }

    async fn write_findings(
        &self,
        record: &Record,
        zone: &str,
        found: &CurrentSets,
    ) -> Vec<Finding> {
        let mut findings = self.protection_findings(record, zone).await;
        // The batch would be one more failed change, with the same result.
        if findings
            .iter()
            .any(|finding| finding.outcome == RuleOutcome::Fail)
        {
            return findings;
        }

        let tried = async {
            self.try_batch(record, found, &smallest_change(record, found)?)
                .await
        };
        findings.push(match tried.await {
            Ok(()) => Finding::pass(
                subject::PERMISSIONS,
                format!(
                    "the access key may change {} {} and {} TXT in one batch",
                    record.name,
                    record.rtype,
                    record.fence_name()
                ),
            ),
            Err(error) => Finding::from_error(subject::PERMISSIONS, &error),
        });
        findings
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
            "Effect": "Allow",
            "Action": ["route53:ListResourceRecordSets", "route53:ListResourceRecordSetProtections"],
            "Resource": resource,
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
    let mut place = if unknown.is_empty() {
        "AWS IAM: a policy of the user or role".to_owned()
    } else {
        format!(
            "AWS IAM: a policy of the user or role; insert the hosted zone's id of {}",
            unknown.join(", ")
        )
    };
    if policy.to_string().len() > POLICY_LIMIT {
        place += "; it is too long for one managed policy: make one for each zone, or remove the list of names to allow the whole zone";
    }
    vec![Grant {
        place,
        text: format!("{policy:#}\n"),
    }]
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rules::RecordType;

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
