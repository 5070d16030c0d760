//! Checks without changing anything whether Route 53 would answer each region's values.

use aws_sdk_route53::types::{HealthCheckConfig, ResourceRecordSet};

use super::errors::ROUTE53;
use super::{CurrentSets, Route53, entry};
use crate::http::CallKind;
use crate::{Finding, Result, subject};
use quorate_rules::{Record, RecordValue, RegionName, RrSet, excerpt};

const FOLLOW_THE_RECORD: &str =
    "remove the health check from the record set, or let it watch a name that follows the switch";

impl Route53 {
    /// The findings of [`Provider::check_region_values`](crate::Provider::check_region_values).
    pub(super) async fn value_findings(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        let is_alias = |rrset: &RrSet| matches!(rrset.values.first(), Some(RecordValue::Alias(_)));
        if self.config.set_identifier.is_none() && !regions.iter().any(|(_, rrset)| is_alias(rrset))
        {
            return vec![];
        }
        let found = match self.find(record).await {
            Ok(found) => found,
            Err(error) if error.retryable() => {
                return vec![Finding::from_error(subject::VALUES, &error)];
            }
            // Other findings say why the record cannot be read.
            Err(_) => return vec![],
        };

        let mut findings = vec![];
        for (region, rrset) in regions.iter().filter(|(_, rrset)| is_alias(rrset)) {
            let mut finding = match self.try_alias(record, &found, rrset).await {
                Ok(()) => Finding::pass(subject::VALUES, "Route 53 names no fault of the alias"),
                Err(error) => Finding::from_error(subject::VALUES, &error),
            };
            finding.detail = format!("{region}: {}", finding.detail);
            findings.push(finding);
        }
        if let Some(id) = found
            .sets
            .iter()
            .find_map(ResourceRecordSet::health_check_id)
            && !regions.is_empty()
        {
            findings.push(self.health_check_finding(id, regions).await);
        }
        findings
    }

    async fn try_alias(&self, record: &Record, found: &CurrentSets, alias: &RrSet) -> Result<()> {
        let new = entry::sets(
            record,
            alias,
            found.sets.first(),
            self.config.set_identifier.as_deref(),
        )?;
        self.try_batch(record, found, &new).await
    }

    /// A switch keeps the set's health check. If that watches the dead region, Route 53 stops answering with the set.
    async fn health_check_finding(&self, id: &str, regions: &[(RegionName, RrSet)]) -> Finding {
        let call = self.client().await.get_health_check().health_check_id(id);
        let answer = ROUTE53
            .call(&self.budget, "GetHealthCheck", CallKind::Read, call.send())
            .await;
        let kept = format!("a switch keeps health check {}", excerpt(id));
        let config = answer
            .as_ref()
            .ok()
            .and_then(|answer| answer.health_check()?.health_check_config());
        let Some(watched) = config.and_then(watched_host) else {
            let detail = match &answer {
                Err(error) if error.retryable() => {
                    return Finding::from_error(subject::VALUES, error);
                }
                Err(error) => format!("{kept}, which cannot be read: {error}"),
                Ok(_) => format!("{kept}, and Route 53 does not show what it watches"),
            };
            let hint = format!(
                "if it watches one region, {FOLLOW_THE_RECORD}; reading it needs route53:GetHealthCheck"
            );
            return Finding::unknown(subject::VALUES, detail, hint);
        };

        let is_watched = |value: &RecordValue| match value {
            RecordValue::Alias(alias) => entry::is_name(watched, &alias.name),
            RecordValue::Cname(name) => entry::is_name(watched, name),
            other => other.to_string() == watched,
        };
        let is_address = watched.parse::<std::net::IpAddr>().is_ok();
        let is_fixed = is_address
            || regions
                .iter()
                .any(|(_, rrset)| rrset.values.iter().any(is_watched));
        let unwatched = regions
            .iter()
            .find(|(_, rrset)| !rrset.values.iter().any(is_watched));
        let detail = format!("{kept}, which watches {}", excerpt(watched));
        match unwatched {
            None => Finding::pass(subject::VALUES, detail),
            Some((region, _)) if is_fixed => Finding::fail(
                subject::VALUES,
                format!(
                    "{detail}: while that is down, Route 53 calls the record set unhealthy, also after a switch to {region}"
                ),
                FOLLOW_THE_RECORD,
            ),
            Some(_) => Finding::unknown(
                subject::VALUES,
                detail,
                format!("if that is one region, {FOLLOW_THE_RECORD}"),
            ),
        }
    }
}

/// With an address, the name is only sent as `Host`.
fn watched_host(check: &HealthCheckConfig) -> Option<&str> {
    check.ip_address().or(check.fully_qualified_domain_name())
}
