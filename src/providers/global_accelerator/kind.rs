//! `type = "global-accelerator"`: AWS Global Accelerator.

use std::sync::Arc;

use super::{Accelerator, AcceleratorConfig, policy_of_account};
use crate::budget::{Api, Budget};
use crate::kind::{ApiRegion, PolicyOptions, require_pools};
use crate::{CALL_TIMEOUT, Grant, Kind, Provider, Settings};
use quorate_aws::settings::aws;
use quorate_base::secret::Environment;
use quorate_base::settings::Table;
use quorate_rules::Record;

pub const KIND: Kind = Kind {
    name: "global-accelerator",
    read,
    setup: None,
    policy: Some(policy),
    api_region: Some(ApiRegion {
        api: "Global Accelerator",
        aws_region: "us-west-2",
        other_spellings: &[],
        remedy: "run the service in other regions, or let a DNS provider's health checks ask the nodes: see `quoratectl help \
                 service health-checks`",
    }),
};

impl Settings for AcceleratorConfig {
    fn api(&self) -> Option<Api> {
        let endpoint = self.aws.endpoint_url.as_deref().unwrap_or_default();
        Some(Api::unlimited(format!("global-accelerator {endpoint}")))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(Accelerator::new(self).with_budget(budget)))
    }
}

fn policy(options: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    require_pools(KIND.name, records)?;
    policy_of_account(options.account.as_deref(), records)
}

/// # Node file: `provider.NAME` of type `global-accelerator`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `account_id` | 12 digits, in quotes | accelerators are looked up, which needs one more permission | the AWS account of the accelerators |
/// | `access_key_id_file`, `access_key_id_env`, `secret_access_key_file`, `secret_access_key_env`, `session_token_file`, `session_token_env`, `profile`, `endpoint_url`, `endpoints` | | | access to AWS, as in [`dynamodb`](#dynamodb) |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let account = table.get("account_id").map(|value| value.read(account_id));
    let aws = aws(table, environment);
    Some(Arc::new(AcceleratorConfig {
        aws: aws?,
        account_id: account.map_or(Some(None), |read| read.map(Some))?,
        timeout: CALL_TIMEOUT,
        deployed_within: AcceleratorConfig::DEPLOYED_WITHIN,
    }))
}

/// A text, as the number may begin with zeros.
fn account_id(text: &str) -> Result<String, String> {
    if text.len() == 12 && text.bytes().all(|c| c.is_ascii_digit()) {
        Ok(text.to_owned())
    } else {
        Err("this is not the number of an AWS account: 12 digits, in quotes".to_owned())
    }
}
