//! `[provider.NAME]`: the keys that all types share. Each type's own keys are in its folder in `providers`.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::dns::wire::ServerAddress;
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, Value};
use quorate_providers::KINDS;
use quorate_providers::budget::{Limit, Schedule};
use quorate_providers::config::ProviderConfig;
use quorate_rules::ProviderName;

/// All valid providers.
pub(super) fn all(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> BTreeMap<ProviderName, ProviderConfig> {
    let mut providers = BTreeMap::new();
    for (key, value) in table.entries() {
        let name = key
            .parse::<ProviderName>()
            .map_err(|error| value.refuse(error.to_string(), None))
            .ok();
        let config = value.table(|table| one(table, environment)).flatten();
        if let (Some(name), Some(config)) = (name, config) {
            providers.insert(name, config);
        }
    }
    providers
}

/// # Node file: `provider.NAME`
///
/// Records refer to a provider by NAME. Every node needs it under the same name, because any node can become the leader.
/// [Providers](providers.md) shows how to create the credentials.
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `type` | `"rfc2136"`, `"route53"`, `"ovh"`, `"cloudflare"`, `"cloudflare-pools"`, `"global-accelerator"`, `"google"`, `"azure"`, `"hetzner"`, `"powerdns"`, `"webhook"` or `"exec"` | required | see each type's keys below |
/// | `nameservers` | list of `HOST[:PORT]` | the zone's NS records | the servers that must confirm a write. Set this for a private zone |
/// | `account` | text | none | any label. Providers with the same API and label share one [rate limit](providers.md#rate-limits). Refused for `rfc2136` |
/// | `call_limit` | [table](#providernamecall_limit) | the [limit of the type](providers.md#rate-limits) | overrides the rate limit. If providers of one account differ, the lowest rate applies. Refused for `rfc2136` |
/// | `check_every` | 1 min to 24 h | `"6h"` | how often the node [checks its permissions](switching.md#protected-at-risk-not-protected) for each record |
fn one(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<ProviderConfig> {
    let kind = table.need("type");
    let text = kind.as_ref().and_then(Value::word);
    let known = text
        .as_ref()
        .and_then(|text| KINDS.iter().find(|kind| kind.name == text));
    let Some(known) = known else {
        // Without a type, any key may be right.
        table.ignore_rest();
        if let (Some(kind), Some(_)) = (kind, text) {
            kind.refuse(
                "there is no provider of this type",
                Some(&format!("the types are {}", types())),
            );
        }
        return None;
    };
    let access = (known.read)(table, environment);
    let nameservers = nameservers(table);
    let account = table.text("account");
    let call_limit = table.table("call_limit", call_limit);
    let check_every = table
        .get("check_every")
        .map_or(Some(Schedule::CHECK_EVERY), |value| {
            value.duration_within(Schedule::READ_EVERY, Duration::from_hours(24))
        });

    let access = access?;
    if access.api().is_none() && (account.is_some() || call_limit.is_some()) {
        let message = format!(
            "providers of type `{}` do not count their calls",
            known.name
        );
        table.refuse(message, Some("remove `account` and `call_limit`"));
        return None;
    }
    Some(ProviderConfig {
        access,
        nameservers: nameservers?,
        account: account.unwrap_or_default(),
        call_limit: call_limit.map_or(Some(None), |read| read.map(Some))?,
        check_every: check_every?,
    })
}

/// `{ calls = 600, per = "5m" }`
///
/// # Node file: `provider.NAME.call_limit`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `calls` | 1 to 1,000,000 | required | the maximum number of calls in the window |
/// | `per` | 1 s to 1 h | required | the length of the sliding window |
fn call_limit(table: &Table<'_, '_>) -> Option<Limit> {
    let calls = table.need("calls").and_then(|value| {
        let calls = u32::try_from(value.integer()?).ok();
        let calls = calls.filter(|calls| (1..=1_000_000).contains(calls));
        if calls.is_none() {
            value.refuse("this is not a number from 1 to 1000000", None);
        }
        calls
    });
    let per = table
        .need("per")
        .and_then(|value| value.duration_within(Duration::from_secs(1), Duration::from_hours(1)));
    Some(Limit {
        calls: calls?,
        per: per?,
    })
}

/// `"a", "b" and "c"`
fn types() -> String {
    let quoted: Vec<_> = KINDS
        .iter()
        .map(|kind| format!("\"{}\"", kind.name))
        .collect();
    let (last, first) = quoted.split_last().expect("there are types");
    format!("{} and {last}", first.join(", "))
}

/// The servers to ask after a write. Empty: those of the zone.
fn nameservers(table: &Table<'_, '_>) -> Option<Vec<ServerAddress>> {
    let Some(list) = table.get("nameservers") else {
        return Some(Vec::new());
    };
    let items = list.items("a list of nameservers");
    let servers: Vec<_> = items.iter().map(Value::parse).collect();
    servers.into_iter().collect()
}
