//! `type = "rfc2136"`: a server that takes dynamic updates (RFC 2136) signed with TSIG (RFC 8945).

use data_encoding::BASE64;

use super::secret::secret;
use crate::config::reader::Table;
use crate::core::DomainName;
use crate::dns::tsig::Algorithm;
use crate::providers::config::ProviderSettings;
use crate::providers::rfc2136::Rfc2136Config;
use crate::secret::{Environment, Secret};

pub(super) fn read(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> Option<ProviderSettings> {
    let server = table.need("server").and_then(|value| value.parse());
    let key = table
        .need("key")
        .and_then(|value| value.table(|table| tsig_key(table, environment)))
        .flatten();
    let (server, (key_name, algorithm, secret)) = (server?, key?);
    Some(ProviderSettings::Rfc2136(Rfc2136Config {
        server,
        key_name,
        algorithm,
        secret,
        timeout: Rfc2136Config::TIMEOUT,
    }))
}

/// A TSIG key: its name, its algorithm and its secret.
fn tsig_key(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> Option<(DomainName, Algorithm, Secret)> {
    let name = table.need("name").and_then(|value| value.parse());
    let algorithm = table
        .get("algorithm")
        .map_or(Some(Algorithm::HmacSha256), |value| value.parse());
    let secret = secret(table, "secret", environment);
    if secret.as_ref().is_some_and(|secret| {
        !BASE64
            .decode(secret.expose().as_bytes())
            .is_ok_and(|key| !key.is_empty())
    }) {
        table.refuse(
            "the secret of this key is not base64",
            Some("copy what stands behind `secret` in the key file"),
        );
        return None;
    }
    Some((name?, algorithm?, secret?))
}
