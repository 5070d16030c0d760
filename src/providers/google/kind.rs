//! `type = "google"`: Google Cloud DNS.

use std::sync::Arc;
use std::time::Duration;

use super::Credentials;
use super::api::id;
use super::{Google, GoogleConfig};
use crate::budget::{Api, Budget, Limit};
use crate::kind::{PolicyOptions, Question, Setup, base_url, require_dns_records};
use crate::{CALL_TIMEOUT, Grant, Kind, Provider, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::secret::{is_written, secret_text};
use quorate_base::settings::{Table, Value};
use quorate_rules::{DomainName, Record};

pub const KIND: Kind = Kind {
    name: "google",
    read,
    setup: Some(Setup {
        description: "Google Cloud DNS",
        questions: &[
            Question::plain("project", "Id of the project that has the zone"),
            Question::secret("credentials", "Key of a service account, in JSON"),
        ],
    }),
    policy: Some(policy),
    api_region: None,
};

/// Google limits the calls of a project in each minute, and its documents name no figure. This one is Quorate's own.
const LIMIT: Limit = Limit {
    calls: 300,
    per: Duration::from_mins(1),
};

impl Settings for GoogleConfig {
    fn api(&self) -> Option<Api> {
        Some(Api::limited(
            format!("{} {}", self.base_url, self.project),
            LIMIT,
        ))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(Google::new(self, budget)?))
    }
}

fn policy(_: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    require_dns_records(KIND.name, records)?;
    Ok(super::permissions::policy("PROJECT", true, records))
}

/// # Node file: `provider.NAME` of type `google`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `project` | text | required | the id of the project that has the zones |
/// | `credentials_file`, `credentials_env` | secret | `GOOGLE_APPLICATION_CREDENTIALS`, gcloud's file, or the machine's account | Google's JSON, such as the key of a service account |
/// | `managed_zones` | table of zones and their names at Google | found by domain, which needs `dns.managedZones.list` | `{ "example.com" = "example-com" }` |
/// | `base_url` | API URL | `"https://dns.googleapis.com/dns/v1"` | the API |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let project = table.need("project").and_then(|value| {
        value.read(|text| {
            id(text)
                .ok_or_else(|| "this is not the id of a project, such as shop-123456".to_owned())
        })
    });
    let credentials = if is_written(table, "credentials") {
        secret_text(table, "credentials", environment).and_then(|text| {
            let hint = "use the file from `gcloud iam service-accounts keys create`, unchanged";
            Credentials::from_file(text)
                .map_err(|why| table.refuse(why.to_string(), Some(hint)))
                .ok()
        })
    } else {
        Some(Credentials::standard_chain())
    };
    let managed_zones = table.table("managed_zones", |zones| {
        zones
            .entries()
            .into_iter()
            .map(managed_zone)
            .collect::<Vec<_>>()
    });
    let base_url = base_url(table, "https://dns.googleapis.com/dns/v1");
    Some(Arc::new(GoogleConfig {
        base_url: base_url?,
        project: project?,
        credentials: credentials?,
        managed_zones: managed_zones.into_iter().flatten().collect::<Option<_>>()?,
        timeout: CALL_TIMEOUT,
    }))
}

fn managed_zone((zone, name): (String, Value<'_, '_>)) -> Option<(DomainName, String)> {
    let zone = zone
        .parse::<DomainName>()
        .map_err(|error| name.refuse(error.to_string(), None));
    let name = name.read(|text| {
        let name = id(text).filter(|name| !name.contains('.'));
        name.ok_or_else(|| "this is not the name of a managed zone, such as example-com".to_owned())
    });
    Some((zone.ok()?, name?))
}
