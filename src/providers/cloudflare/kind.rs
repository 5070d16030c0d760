//! `type = "cloudflare"`: Cloudflare's DNS.

use std::{collections::BTreeMap, str::FromStr, sync::Arc, time::Duration};

use super::{Cloudflare, CloudflareConfig};
use crate::budget::{Api, Budget, Limit};
use crate::kind::{PolicyOptions, Question, Setup, base_url, require_dns_records};
use crate::{CALL_TIMEOUT, Grant, Kind, Provider, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, Value, secret::secret};
use quorate_rules::Record;

pub const KIND: Kind = Kind {
    name: "cloudflare",
    read,
    setup: Some(Setup {
        description: "Cloudflare",
        questions: &[Question::secret("token", "API token")],
    }),
    policy: Some(policy),
    api_region: None,
};

/// For all tokens of a user together. One call more blocks every call for five minutes
/// (developers.cloudflare.com/fundamentals/api/reference/limits).
pub(super) const LIMIT: Limit = Limit {
    calls: 1_200,
    per: Duration::from_mins(5),
};

impl Settings for CloudflareConfig {
    fn api(&self) -> Option<Api> {
        Some(Api::limited(&self.base_url, LIMIT))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(Cloudflare::new(self)?.with_budget(budget)))
    }
}

fn policy(_: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    require_dns_records(KIND.name, records)?;
    Ok(super::policy(records))
}

/// # Node file: `provider.NAME` of type `cloudflare`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `token_file`, `token_env` | secret | required | an API token |
/// | `zone_ids` | table of zones and their ids | found by name, which needs Zone / Zone / Read | `{ "example.com" = "023e105f4ecef8ad9ca31a8372d0c353" }` |
/// | `base_url` | API URL | `"https://api.cloudflare.com/client/v4"` | the API |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    Some(Arc::new(access(table, environment)?))
}

/// The keys that DNS and load balancers share.
pub(super) fn access(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> Option<CloudflareConfig> {
    let token = secret(table, "token", environment);
    let base_url = base_url(table, CloudflareConfig::BASE_URL);
    let zone_ids = table
        .get("zone_ids")
        .map_or(Some(BTreeMap::new()), |value| ids(value, "zone"));
    Some(CloudflareConfig {
        base_url: base_url?,
        token: token?,
        zone_ids: zone_ids?,
        timeout: CALL_TIMEOUT,
    })
}

/// Names and ids: `"example.com" = "023e105f4ecef8ad9ca31a8372d0c353"`
pub(super) fn ids<N: Ord + FromStr<Err: ToString>>(
    value: Value<'_, '_>,
    kind: &str,
) -> Option<BTreeMap<N, String>> {
    let one = |(key, value): (String, Value<'_, '_>)| {
        let name = key
            .parse::<N>()
            .map_err(|error| value.refuse(error.to_string(), None))
            .ok();
        let id = value.read(|text| {
            let fits = text.len() == 32 && text.bytes().all(|c| c.is_ascii_hexdigit());
            if fits {
                Ok(text.to_owned())
            } else {
                Err(format!("a {kind}'s id is 32 digits of 0-9 and a-f"))
            }
        });
        Some((name?, id?))
    };
    let table = |table: &Table<'_, '_>| -> Option<BTreeMap<N, String>> {
        let read: Vec<_> = table.entries().into_iter().map(one).collect();
        read.into_iter().collect()
    };
    value.table(table).flatten()
}
