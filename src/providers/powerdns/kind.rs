//! `type = "powerdns"`: the HTTP API of a `PowerDNS` server.

use std::sync::Arc;

use super::{PowerDns, PowerDnsConfig};
use crate::budget::{Api, Budget};
use crate::kind::{PolicyOptions, Question, Setup, require_dns_records};
use crate::{CALL_TIMEOUT, Grant, Kind, Provider, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, secret::secret};
use quorate_rules::Record;

pub const KIND: Kind = Kind {
    name: "powerdns",
    read,
    setup: Some(Setup {
        description: "the HTTP API of PowerDNS",
        questions: &[
            Question::plain("base_url", "URL of the API"),
            Question::secret("api_key", "API key"),
        ],
    }),
    policy: Some(policy),
    api_region: None,
};

impl Settings for PowerDnsConfig {
    fn api(&self) -> Option<Api> {
        // The server limits nothing, but a proxy before it may.
        Some(Api::unlimited(&self.base_url))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(PowerDns::new(self)?.with_budget(budget)))
    }
}

fn policy(_: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    require_dns_records(KIND.name, records)?;
    Ok(super::policy(records))
}

/// # Node file: `provider.NAME` of type `powerdns`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `base_url` | API URL | required | such as `"http://127.0.0.1:8081"` |
/// | `api_key_file`, `api_key_env` | secret | required | the API key |
/// | `server` | text | `"localhost"` | the server's name in the API |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let base_url = table.need("base_url").and_then(|value| value.parse());
    let server = table
        .get("server")
        .map_or(Some(PowerDnsConfig::SERVER.to_owned()), |value| {
            value.read(|text| {
                let word = |c: u8| c.is_ascii_alphanumeric() || b"-_.".contains(&c);
                let fits = !text.is_empty() && text.bytes().all(word);
                if fits {
                    Ok(text.to_owned())
                } else {
                    Err("a server's name in the API is usually `localhost`".to_owned())
                }
            })
        });
    let api_key = secret(table, "api_key", environment);
    Some(Arc::new(PowerDnsConfig {
        base_url: base_url?,
        server: server?,
        api_key: api_key?,
        timeout: CALL_TIMEOUT,
    }))
}
