//! `type = "cloudflare"`: Cloudflare's DNS; `type = "cloudflare-pools"`: its load balancers.

use std::{collections::BTreeMap, str::FromStr};

use super::{base_url, secret::secret};
use crate::config::reader::{Table, Value};
use crate::providers::CALL_TIMEOUT;
use crate::providers::cloudflare::CloudflareConfig;
use crate::providers::cloudflare::pools::CloudflarePoolsConfig;
use crate::providers::config::ProviderSettings;
use crate::secret::Environment;

pub(super) fn dns(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<ProviderSettings> {
    read(table, environment).map(ProviderSettings::Cloudflare)
}

pub(super) fn pools(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> Option<ProviderSettings> {
    let access = read(table, environment);
    let pool_ids = table
        .get("pool_ids")
        .map_or(Some(BTreeMap::new()), |value| ids(value, "pool"))?;
    Some(ProviderSettings::CloudflarePools(CloudflarePoolsConfig {
        access: access?,
        pool_ids,
    }))
}

/// The common keys.
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<CloudflareConfig> {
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
fn ids<N: Ord + FromStr<Err: ToString>>(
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
