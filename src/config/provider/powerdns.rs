//! `type = "powerdns"`: the HTTP API of a `PowerDNS` server.

use super::secret::secret;
use crate::config::reader::Table;
use crate::providers::CALL_TIMEOUT;
use crate::providers::config::ProviderSettings;
use crate::providers::powerdns::PowerDnsConfig;
use crate::secret::Environment;

pub(super) fn read(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> Option<ProviderSettings> {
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
    Some(ProviderSettings::PowerDns(PowerDnsConfig {
        base_url: base_url?,
        server: server?,
        api_key: api_key?,
        timeout: CALL_TIMEOUT,
    }))
}
