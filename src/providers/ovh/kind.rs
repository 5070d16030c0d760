//! `type = "ovh"`: OVH's API.

use std::sync::Arc;
use std::time::Duration;

use super::{Endpoint, EndpointError, Ovh, OvhConfig, OvhOAuth2Config, permissions};
use crate::budget::{Api, Budget, Limit};
use crate::kind::{PolicyOptions, Question, Setup};
use crate::{CALL_TIMEOUT, Grant, Kind, Provider, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::Table;
use quorate_base::settings::secret::{is_written, secret};
use quorate_rules::Record;

pub const KIND: Kind = Kind {
    name: "ovh",
    read,
    setup: Some(Setup {
        description: "OVH",
        questions: &[
            Question::plain("endpoint", "Endpoint: ovh-eu, ovh-ca or ovh-us"),
            Question::secret("application_key", "Application key"),
            Question::secret("application_secret", "Application secret"),
            Question::secret("consumer_key", "Consumer key"),
        ],
    }),
    policy: Some(policy),
    api_region: None,
};

/// OVH publishes no limit. external-dns keeps to 20 calls a second (its OVH tutorial), and this is that rate for a minute.
const LIMIT: Limit = Limit {
    calls: 1_200,
    per: Duration::from_mins(1),
};

impl Settings for OvhConfig {
    fn api(&self) -> Option<Api> {
        Some(Api::limited(&self.endpoint, LIMIT))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        let ovh = Ovh::new(self).map_err(|error| error.to_string())?;
        Ok(Arc::new(ovh.with_budget(budget)))
    }
}

impl Settings for OvhOAuth2Config {
    fn api(&self) -> Option<Api> {
        Some(Api::limited(&self.endpoint, LIMIT))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        let ovh = Ovh::with_oauth2(self).map_err(|error| error.to_string())?;
        Ok(Arc::new(ovh.with_budget(budget)))
    }
}

/// Nothing says yet how the account signs in, so this has the rules of a key and the actions of a service account.
fn policy(options: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    let endpoint = options
        .endpoint
        .parse()
        .map_err(|error: EndpointError| error.to_string())?;
    permissions::check(records)?;
    let mut grants = permissions::policy(&endpoint, records);
    grants.extend(permissions::iam_policy(records));
    Ok(grants)
}

/// # Node file: `provider.NAME` of type `ovh`
///
/// Give either the three keys of an application, or the two of a service account.
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `endpoint` | `"ovh-eu"`, `"ovh-ca"` or `"ovh-us"` | required, unless there is a `base_url` | the API |
/// | `base_url` | API URL | none | another API, in place of `endpoint` |
/// | `application_key_file`, `application_key_env` | secret | | the application key |
/// | `application_secret_file`, `application_secret_env` | secret | | the application secret |
/// | `consumer_key_file`, `consumer_key_env` | secret | | the consumer key |
/// | `client_id_file`, `client_id_env` | secret | | the id of a service account |
/// | `client_secret_file`, `client_secret_env` | secret | | its secret |
/// | `token_url` | API URL | set by `endpoint`; required for another API | the token endpoint for a service account |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let endpoint = endpoint(table);
    if is_written(table, "client_id") {
        return oauth2(table, environment, endpoint);
    }
    let application_key = secret(table, "application_key", environment);
    let application_secret = secret(table, "application_secret", environment);
    let consumer_key = secret(table, "consumer_key", environment);
    Some(Arc::new(OvhConfig {
        endpoint: endpoint?,
        application_key: application_key?,
        application_secret: application_secret?,
        consumer_key: consumer_key?,
        timeout: CALL_TIMEOUT,
    }))
}

/// A service account in place of the three keys.
fn oauth2(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
    endpoint: Option<Endpoint>,
) -> Option<Arc<dyn Settings>> {
    let client_id = secret(table, "client_id", environment);
    let client_secret = secret(table, "client_secret", environment);
    let token_url = table
        .get("token_url")
        .map_or(Some(None), |value| value.parse().map(Some));
    Some(Arc::new(OvhOAuth2Config {
        endpoint: endpoint?,
        token_url: token_url?,
        client_id: client_id?,
        client_secret: client_secret?,
        timeout: CALL_TIMEOUT,
    }))
}

/// One of the endpoints that OVH's own clients know, or a base URL.
fn endpoint(table: &Table<'_, '_>) -> Option<Endpoint> {
    match (table.get("endpoint"), table.get("base_url")) {
        (Some(value), None) | (None, Some(value)) => value.parse(),
        (Some(_), Some(base)) => {
            base.refuse("give either `endpoint` or `base_url`", None);
            None
        }
        (None, None) => {
            let hint = "the endpoints are \"ovh-eu\", \"ovh-ca\" and \"ovh-us\"";
            table.need_one_of(
                &["endpoint", "base_url"],
                "`endpoint` is missing",
                Some(hint),
            );
            None
        }
    }
}
