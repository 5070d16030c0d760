//! `type = "ovh"`: OVH's API.

use super::secret::{is_written, secret};
use crate::config::reader::Table;
use crate::providers::CALL_TIMEOUT;
use crate::providers::config::ProviderSettings;
use crate::providers::ovh::{Endpoint, OvhConfig, OvhOAuth2Config};
use crate::secret::Environment;

pub(super) fn read(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> Option<ProviderSettings> {
    let endpoint = endpoint(table);
    if is_written(table, "client_id") {
        return oauth2(table, environment, endpoint);
    }
    let application_key = secret(table, "application_key", environment);
    let application_secret = secret(table, "application_secret", environment);
    let consumer_key = secret(table, "consumer_key", environment);
    Some(ProviderSettings::Ovh(OvhConfig {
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
) -> Option<ProviderSettings> {
    let client_id = secret(table, "client_id", environment);
    let client_secret = secret(table, "client_secret", environment);
    let token_url = table
        .get("token_url")
        .map_or(Some(None), |value| value.parse().map(Some));
    Some(ProviderSettings::OvhOAuth2(OvhOAuth2Config {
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
