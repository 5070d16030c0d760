//! `type = "route53"`: Amazon Route 53.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::{Partition, Route53, Route53Config};
use crate::budget::{Api, Budget, Limit};
use crate::kind::{ApiRegion, PolicyOptions, Question, Setup, require_dns_records};
use crate::{CALL_TIMEOUT, Grant, Kind, Provider, Settings};
use quorate_aws::settings::aws;
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, Value};
use quorate_rules::{DomainName, Record};

pub const KIND: Kind = Kind {
    name: "route53",
    read,
    setup: Some(Setup {
        description: "Amazon Route 53",
        questions: &[
            Question::secret("access_key_id", "Access key id"),
            Question::secret("secret_access_key", "Secret access key"),
        ],
    }),
    policy: Some(policy),
    api_region: Some(ApiRegion {
        api: "Route 53",
        aws_region: "us-east-1",
        other_spellings: &[".compute-1.amazonaws.com"],
        remedy: "let Route 53's health checks ask the nodes, which needs no API: see `quoratectl help service health-checks`",
    }),
};

/// For everything that an account does at Route 53 (Route 53 Developer Guide, "Throttling for Amazon Route 53 API requests").
///
/// Changes have a limit of their own: 100 a second after the first 1,500. Route 53 throttles a batch beyond that, and the leader tries again.
const LIMIT: Limit = Limit {
    calls: 10,
    per: Duration::from_secs(1),
};

impl Settings for Route53Config {
    fn api(&self) -> Option<Api> {
        let endpoint = self
            .aws
            .endpoint_url
            .as_deref()
            .unwrap_or(self.partition.name);
        Some(Api::limited(format!("route53 {endpoint}"), LIMIT))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(Route53::new(self).with_budget(budget)))
    }
}

fn policy(options: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    require_dns_records(KIND.name, records)?;
    Ok(super::policy(
        options.partition.parse()?,
        &|_| None,
        false,
        records,
    ))
}

/// # Node file: `provider.NAME` of type `route53`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `hosted_zones` | table of zones and their ids | found by name, which needs permission to list hosted zones | `{ "example.com" = "Z0123456789ABCDEFGHIJ" }` |
/// | `set_identifier` | 1 to 128 characters | none | the record set that fails over, for records with a routing policy |
/// | `partition` | `"aws"`, `"aws-cn"`, `"aws-us-gov"`, `"aws-eusc"`, `"aws-iso"`, `"aws-iso-b"`, `"aws-iso-e"` or `"aws-iso-f"` | `"aws"` | the account's partition |
/// | `access_key_id_file`, `access_key_id_env`, `secret_access_key_file`, `secret_access_key_env`, `session_token_file`, `session_token_env`, `profile`, `endpoint_url`, `endpoints` | | | access to AWS, as in [`dynamodb`](#dynamodb) |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let zones = table.table("hosted_zones", |zones| {
        let zone = |(name, id): (String, Value<'_, '_>)| {
            let name = name
                .parse::<DomainName>()
                .map_err(|error| id.refuse(error.to_string(), None))
                .ok();
            Some((name?, id.read(zone_id)?))
        };
        zones
            .entries()
            .into_iter()
            .map(zone)
            .collect::<Option<BTreeMap<_, _>>>()
    });
    let set_identifier = table
        .get("set_identifier")
        .map(|value| value.read(identifier));
    let partition = table
        .get("partition")
        .map_or(Some(Partition::AWS), |value| value.parse());
    let aws = aws(table, environment);
    Some(Arc::new(Route53Config {
        aws: aws?,
        partition: partition?,
        hosted_zones: zones.unwrap_or_else(|| Some(BTreeMap::new()))?,
        set_identifier: set_identifier.map_or(Some(None), |read| read.map(Some))?,
        timeout: CALL_TIMEOUT,
        insync_within: Route53Config::INSYNC_WITHIN,
    }))
}

/// `Z123`, or as the API spells it: `/hostedzone/Z123`.
fn zone_id(text: &str) -> Result<String, String> {
    let id = text.trim_start_matches("/hostedzone/");
    if (1..=32).contains(&id.len()) && id.bytes().all(|c| c.is_ascii_alphanumeric()) {
        Ok(id.to_owned())
    } else {
        Err("this is not the id of a hosted zone, such as Z0123456789ABCDEFGHIJ".to_owned())
    }
}

/// Route 53's `SetIdentifier`: 1 to 128 characters.
fn identifier(text: &str) -> Result<String, String> {
    if (1..=128).contains(&text.chars().count()) {
        Ok(text.to_owned())
    } else {
        Err("a set identifier has 1 to 128 characters".to_owned())
    }
}
