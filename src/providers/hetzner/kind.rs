//! `type = "hetzner"`: Hetzner DNS.

use std::sync::Arc;
use std::time::Duration;

use super::{Hetzner, HetznerConfig};
use crate::budget::{Api, Budget, Limit};
use crate::kind::{PolicyOptions, Question, Setup, base_url, require_dns_records};
use crate::{CALL_TIMEOUT, Grant, Kind, Provider, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, secret::secret};
use quorate_rules::Record;

pub const KIND: Kind = Kind {
    name: "hetzner",
    read,
    setup: Some(Setup {
        description: "Hetzner DNS",
        questions: &[Question::secret("token", "API token of the project")],
    }),
    policy: Some(policy),
    api_region: None,
};

/// For all tokens of a project together (docs.hetzner.cloud, "Rate Limiting").
const LIMIT: Limit = Limit {
    calls: 3_600,
    per: Duration::from_hours(1),
};

impl Settings for HetznerConfig {
    fn api(&self) -> Option<Api> {
        Some(Api::limited(&self.base_url, LIMIT))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(Hetzner::new(self, budget)?))
    }
}

fn policy(_: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    require_dns_records(KIND.name, records)?;
    Ok(super::permissions::policy(records))
}

/// # Node file: `provider.NAME` of type `hetzner`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `token_file`, `token_env` | secret | required | a token of the Cloud API |
/// | `base_url` | API URL | `"https://api.hetzner.cloud/v1"` | the API |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let token = secret(table, "token", environment);
    // Another secret in its place must not be sent to Hetzner.
    if token
        .as_ref()
        .is_some_and(|token| !token.expose().chars().all(|c| c.is_ascii_alphanumeric()))
    {
        table.refuse(
            "a token of Hetzner has only letters and digits",
            Some("store the token alone, without a name or quotes"),
        );
    }
    let base_url = base_url(table, "https://api.hetzner.cloud/v1");
    Some(Arc::new(HetznerConfig {
        base_url: base_url?,
        token: token?,
        timeout: CALL_TIMEOUT,
    }))
}
