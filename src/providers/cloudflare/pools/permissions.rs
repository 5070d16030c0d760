//! Checks without changing anything what a token may do with load balancers, and prints the permissions that it needs.

use reqwest::Method;
use serde_json::json;

use super::super::permissions::{IMPOSSIBLE_ID, token_finding, token_policy, unproven};
use super::{BalancerState, CallError, CallKind, CloudflarePools, no_balancer};
use crate::{Finding, Grant, subject};
use quorate_rules::{Record, RegionName, RrSet, excerpt};

/// The subject of the finding on the account's pools.
const POOLS: &str = "pools";
/// The subject of the finding on traffic that bypasses the default pools.
const STEERING: &str = "steering";

impl CloudflarePools {
    /// The findings of [`Provider::check_permissions`](crate::Provider::check_permissions).
    pub(super) async fn permission_findings(&self, record: &Record) -> Vec<Finding> {
        let found = match self.find(record).await {
            Ok(found) => found,
            Err(error) => return vec![Finding::from_error(subject::ZONE, &error)],
        };
        let mut findings = vec![token_finding(&self.client).await];
        findings.push(Finding::pass(
            subject::ZONE,
            format!(
                "Cloudflare shows the load balancers of {} to this token",
                record.zone
            ),
        ));
        findings.push(if self.configured.is_some() {
            Finding::unknown(
                POOLS,
                format!("pool_ids names {}", found.pools.in_words()),
                "compare the ids with the dashboard: without the permission to list pools, the check cannot see whether they are enabled",
            )
        } else {
            Finding::pass(POOLS, format!("the account has {}", found.pools.in_words()))
        });
        findings.push(self.may_edit(record, &found.zone).await);
        if found.balancer.is_none() {
            findings.push(Finding::from_error(subject::RECORD, &no_balancer(record)));
        }
        findings.extend(steering(&found));
        findings
    }

    /// The findings of [`Provider::check_region_values`](crate::Provider::check_region_values).
    pub(super) async fn region_value_findings(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        let BalancerState {
            balancer, pools, ..
        } = match self.find(record).await {
            Ok(found) => found,
            Err(error) if error.retryable() => {
                return vec![Finding::from_error(subject::VALUES, &error)];
            }
            // The permission check meets a permanent error too, and reports it.
            Err(_) => return vec![],
        };
        let Some(balancer) = balancer else {
            return vec![];
        };
        let (mut known, mut findings) = (vec![], vec![]);
        for (region, rrset) in regions {
            match balancer.select(&pools, record, rrset) {
                Ok(_) => known.push(region.as_str()),
                Err(error) => {
                    let finding = Finding::from_error(subject::VALUES, &error);
                    findings.push(Finding {
                        detail: format!("of region {region}: {}", finding.detail),
                        ..finding
                    });
                }
            }
        }
        if known.is_empty() {
            return findings;
        }
        let known = known.join(", ");
        findings.push(if self.configured.is_some() {
            Finding::unknown(
                subject::VALUES,
                format!("pool_ids has each pool of {known}; only a write shows whether Cloudflare has them"),
                "compare the ids with the dashboard",
            )
        } else {
            Finding::pass(subject::VALUES, format!("each pool of {known} is known"))
        });
        findings
    }

    /// Checks whether the token may change load balancers, with an impossible id.
    async fn may_edit(&self, record: &Record, zone: &str) -> Finding {
        let path = format!("/zones/{zone}/load_balancers/{IMPOSSIBLE_ID}");
        let change = json!({ "description": "" });
        match self.client.try_write(Method::PATCH, &path, &change).await {
            Err(CallError::Refused(refusal)) if refusal.is_about_the_token() => Finding::fail(
                subject::PERMISSIONS,
                format!(
                    "the token may not edit load balancers of {}: {refusal}",
                    record.zone
                ),
                "give it Zone / Load Balancers / Edit for this zone: `quoratectl provider policy cloudflare-pools --zone ZONE --record NAME:POOL`",
            ),
            Err(CallError::Refused(refusal)) if refusal.is_balancer_gone() => Finding::pass(
                subject::PERMISSIONS,
                format!(
                    "the token may edit load balancers of {}, pools and marker in one call",
                    record.zone
                ),
            ),
            Err(CallError::Refused(refusal)) if refusal.is_final() => unproven(&refusal),
            Err(error) => Finding::from_error(
                subject::PERMISSIONS,
                &error.into_provider_error(CallKind::Read),
            ),
            Ok(()) => Finding::bug(
                subject::PERMISSIONS,
                "Cloudflare accepted a change of a load balancer that does not exist",
            ),
        }
    }
}

/// Warns if a switch cannot move all traffic.
fn steering(found: &BalancerState) -> Option<Finding> {
    let balancer = found.balancer.as_ref()?;
    if balancer.enabled == Some(false) {
        return Some(Finding::fail(
            STEERING,
            format!(
                "the load balancer {} is disabled: its pools get no traffic",
                excerpt(&balancer.id)
            ),
            "enable it in the dashboard",
        ));
    }
    let bypasses = balancer.bypasses();
    if bypasses.is_empty() {
        return Some(Finding::pass(
            STEERING,
            "all traffic goes to the default pools",
        ));
    }
    Some(Finding::unknown(
        STEERING,
        format!(
            "{} send traffic to pools of their own, which no switch changes",
            bypasses.join(", ")
        ),
        "check in the dashboard that they name no region's pool, or remove them",
    ))
}

/// What to choose in the dashboard.
pub fn policy(records: &[Record]) -> Vec<Grant> {
    let permissions = [
        "Zone / Load Balancers / Edit",
        "Account / Load Balancing: Monitors and Pools / Read    (not with pool_ids in node.toml)",
        "Zone / Zone / Read    (not with zone_ids and pool_ids)",
    ];
    token_policy(
        &permissions,
        Some("Include / the account of the zones    (not with pool_ids)"),
        records,
    )
}
