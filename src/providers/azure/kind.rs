//! `type = "azure"`: Azure DNS.

use std::sync::Arc;
use std::time::Duration;

use super::api::group_path;
use super::credentials::{Cloud, Identity};
use super::{Azure, AzureConfig};
use crate::budget::{Api, Budget, Limit};
use crate::kind::{PolicyOptions, Question, Setup, base_url, require_dns_records};
use crate::{CALL_TIMEOUT, Grant, Kind, Provider, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::secret::{is_written, secret};
use quorate_base::settings::{Table, Value};
use quorate_rules::Record;

pub const KIND: Kind = Kind {
    name: "azure",
    read,
    setup: Some(Setup {
        description: "Azure DNS",
        questions: &[
            Question::plain("subscription_id", "Subscription id"),
            Question::plain("resource_group", "Resource group of the zone"),
            Question::plain("tenant_id", "Directory (tenant) id"),
            Question::plain("client_id", "Application (client) id"),
            Question::secret("client_secret", "Client secret"),
        ],
    }),
    policy: Some(policy),
    api_region: None,
};

/// A zone takes 200 writes a minute (learn.microsoft.com/azure/dns/dns-zones-records#limits). Quorate counts all calls against that.
const LIMIT: Limit = Limit {
    calls: 200,
    per: Duration::from_mins(1),
};

impl Settings for AzureConfig {
    fn api(&self) -> Option<Api> {
        Some(Api::limited(
            format!("{} {}", self.base_url, self.subscription_id),
            LIMIT,
        ))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(Azure::new(self, budget)?))
    }
}

fn policy(_: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    require_dns_records(KIND.name, records)?;
    Ok(super::permissions::policy(
        &group_path("SUBSCRIPTION_ID", "RESOURCE_GROUP"),
        records,
    ))
}

/// # Node file: `provider.NAME` of type `azure`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `subscription_id`, `resource_group` | text | required | where the zones are |
/// | `managed_identity` | boolean | `false` | `true` uses the identity of the machine |
/// | `tenant_id` | text | required without a managed identity | the directory of the application |
/// | `client_id` | text | required without a managed identity | the application, or a user-assigned identity |
/// | `client_secret_file`, `client_secret_env` | secret | required without a managed identity | the value of the application's secret |
/// | `cloud` | `"public"`, `"china"` or `"us-government"` | `"public"` | which of Azure's clouds |
/// | `base_url` | API URL | set by `cloud` | Azure Resource Manager |
/// | `token_url` | API URL | set by `cloud` and tenant, or by the managed identity | the full URL of the token endpoint |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let subscription_id = table.need("subscription_id").and_then(guid);
    let resource_group = table
        .need("resource_group")
        .and_then(|value| value.read(group_name));
    let cloud = table
        .get("cloud")
        .map_or(Some(Cloud::Public), |value| value.parse());
    let base_url = base_url(table, cloud.unwrap_or(Cloud::Public).management_url());
    let token_url = table
        .get("token_url")
        .map_or(Some(None), |value| value.parse().map(Some));
    let identity = identity(table, environment);
    Some(Arc::new(AzureConfig {
        base_url: base_url?,
        subscription_id: subscription_id?,
        resource_group: resource_group?,
        cloud: cloud?,
        identity: identity?,
        token_url: token_url?,
        timeout: CALL_TIMEOUT,
    }))
}

fn identity(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Identity> {
    if table.boolean("managed_identity") != Some(true) {
        let (tenant_id, client_id) = (
            table.need("tenant_id").and_then(guid),
            table.need("client_id").and_then(guid),
        );
        let secret = secret(table, "client_secret", environment);
        if secret
            .as_ref()
            .is_some_and(|secret| secret.expose().starts_with('{'))
        {
            table.refuse(
                "the client secret is JSON",
                Some("store its value alone, which `az` calls `password`"),
            );
        }
        return Some(Identity::Application {
            tenant_id: tenant_id?,
            client_id: client_id?,
            secret: secret?,
        });
    }
    let client_id = table
        .get("client_id")
        .map_or(Some(None), |value| guid(value).map(Some));
    let has_tenant = table.get("tenant_id").is_some();
    if is_written(table, "client_secret") || has_tenant {
        table.refuse(
            "a managed identity has no `tenant_id` and no client secret",
            Some("remove these, or `managed_identity`"),
        );
        return None;
    }
    Some(Identity::Managed {
        client_id: client_id?,
    })
}

fn guid(value: Value<'_, '_>) -> Option<String> {
    // The portal shows the secret beside the ids, and people mix them up.
    value.conceal();
    value.read(|text| {
        let text = text.trim().to_ascii_lowercase();
        let is_hex = text.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
        if is_hex && text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) {
            Ok(text)
        } else {
            Err(
                "this is not an id of Azure, such as 0a1b2c3d-1111-2222-3333-444455556666"
                    .to_owned(),
            )
        }
    })
}

fn group_name(text: &str) -> Result<String, String> {
    let text = text.trim();
    let fits = text
        .chars()
        .all(|c| c.is_alphanumeric() || "-_.()".contains(c));
    if fits && !text.is_empty() && !text.ends_with('.') {
        Ok(text.to_owned())
    } else {
        Err("this is not the name of a resource group, such as dns-prod".to_owned())
    }
}
