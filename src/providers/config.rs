//! Builds the providers that a node is configured for.
//!
//! `crate::config` parses the node's configuration into the values here, and loads the credentials.

use std::{collections::BTreeMap, sync::Arc};

use super::cloudflare::pools::{CloudflarePools, CloudflarePoolsConfig};
use super::cloudflare::{Cloudflare, CloudflareConfig};
use super::custom::exec::{Exec, ExecConfig};
use super::custom::webhook::{Webhook, WebhookConfig};
use super::global_accelerator::{Accelerator, AcceleratorConfig};
use super::ovh::{Ovh, OvhConfig, OvhOAuth2Config};
use super::powerdns::{PowerDns, PowerDnsConfig};
use super::rfc2136::{Rfc2136, Rfc2136Config};
use super::route53::{Route53, Route53Config};
use super::{Provider, Providers};
use crate::core::ProviderName;
use crate::dns::nameservers::NameserverClient;
use crate::dns::wire::ServerAddress;

/// One `[provider.<name>]`.
#[derive(Debug, Clone)]
pub struct ProviderConfig {
    /// Its type and settings.
    pub access: ProviderSettings,
    /// The nameservers of its zones; looked up if empty.
    pub nameservers: Vec<ServerAddress>,
}

/// The settings of a provider, one variant per `type`.
#[derive(Debug, Clone)]
pub enum ProviderSettings {
    /// `type = "rfc2136"`
    Rfc2136(Rfc2136Config),
    /// `type = "ovh"`
    Ovh(OvhConfig),
    /// `type = "route53"`
    Route53(Route53Config),
    /// `type = "global-accelerator"`
    GlobalAccelerator(AcceleratorConfig),
    /// `type = "ovh"` with a service account
    OvhOAuth2(OvhOAuth2Config),
    /// `type = "cloudflare"`
    Cloudflare(CloudflareConfig),
    /// `type = "cloudflare-pools"`
    CloudflarePools(CloudflarePoolsConfig),
    /// `type = "powerdns"`
    PowerDns(PowerDnsConfig),
    /// `type = "webhook"`
    Webhook(WebhookConfig),
    /// `type = "exec"`
    Exec(ExecConfig),
}

/// Why a provider cannot be built. Shows no credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("provider `{provider}`: {problem}")]
pub struct BuildError {
    pub provider: ProviderName,
    /// The problem, and what to do about it.
    pub problem: String,
}

/// What a node needs to read, write and check its records.
#[derive(Debug, Clone)]
pub struct Dns {
    pub providers: Providers,
    /// Asks the nameservers what clients get.
    pub nameservers: NameserverClient,
}

/// Builds all providers. Does not connect.
pub fn build(
    configs: &BTreeMap<ProviderName, ProviderConfig>,
    resolvers: Vec<ServerAddress>,
) -> Result<Dns, Vec<BuildError>> {
    let mut providers = BTreeMap::new();
    let mut errors = Vec::new();
    for (name, config) in configs {
        match build_provider(&config.access) {
            Ok(provider) => drop(providers.insert(name.clone(), provider)),
            Err(problem) => errors.push(BuildError {
                provider: name.clone(),
                problem,
            }),
        }
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    let nameservers = configs
        .iter()
        .map(|(name, config)| (name.clone(), config.nameservers.clone()))
        .collect();
    Ok(Dns {
        providers: Arc::new(providers),
        nameservers: NameserverClient::new(nameservers, resolvers),
    })
}

fn build_provider(settings: &ProviderSettings) -> Result<Arc<dyn Provider>, String> {
    Ok(match settings {
        ProviderSettings::Rfc2136(config) => {
            Arc::new(Rfc2136::new(config).map_err(|error| error.to_string())?)
        }
        ProviderSettings::Ovh(config) => {
            Arc::new(Ovh::new(config).map_err(|error| error.to_string())?)
        }
        ProviderSettings::OvhOAuth2(config) => {
            Arc::new(Ovh::with_oauth2(config).map_err(|error| error.to_string())?)
        }
        ProviderSettings::Route53(config) => Arc::new(Route53::new(config)),
        ProviderSettings::GlobalAccelerator(config) => Arc::new(Accelerator::new(config)),
        ProviderSettings::Cloudflare(config) => Arc::new(Cloudflare::new(config)?),
        ProviderSettings::CloudflarePools(config) => Arc::new(CloudflarePools::new(config)?),
        ProviderSettings::PowerDns(config) => Arc::new(PowerDns::new(config)?),
        ProviderSettings::Webhook(config) => Arc::new(Webhook::new(config)?),
        ProviderSettings::Exec(config) => Arc::new(Exec::new(config)?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{dns::tsig::Algorithm, secret::Secret};

    #[test]
    fn every_bad_provider_is_named_and_no_secret_is_shown() {
        let rfc2136 = |secret: &str| ProviderConfig {
            access: ProviderSettings::Rfc2136(Rfc2136Config {
                server: "192.0.2.53:53".parse().unwrap(),
                key_name: "quorate-key".parse().unwrap(),
                algorithm: Algorithm::HmacSha256,
                secret: Secret::new(secret),
                timeout: Rfc2136Config::TIMEOUT,
            }),
            nameservers: vec![],
        };
        let ovh = |endpoint: &str, secret: &str| ProviderConfig {
            access: ProviderSettings::Ovh(OvhConfig {
                endpoint: endpoint.parse().unwrap(),
                application_key: Secret::new("AK"),
                application_secret: Secret::new(secret),
                consumer_key: Secret::new("CK"),
                timeout: crate::providers::CALL_TIMEOUT,
            }),
            nameservers: vec![],
        };
        let configs =
            |entries: Vec<(&str, ProviderConfig)>| -> BTreeMap<ProviderName, ProviderConfig> {
                entries
                    .into_iter()
                    .map(|(name, config)| (name.parse().unwrap(), config))
                    .collect()
            };
        let bad = configs(vec![
            ("one", rfc2136("n0t-base64")),
            ("two", ovh("ovh-eu", " ")),
            ("good", ovh("ovh-ca", "s")),
        ]);
        let errors = build(&bad, vec![]).unwrap_err();
        let named: Vec<_> = errors.iter().map(|error| error.provider.as_str()).collect();
        assert_eq!(named, ["one", "two"]);
        assert!(!format!("{errors:?}{bad:?}").contains("n0t-base64"));

        let good = configs(vec![
            ("one", rfc2136("MDEyMzQ1Njc4OWFiY2RlZg==")),
            ("two", ovh("ovh-eu", "s")),
        ]);
        assert_eq!(build(&good, vec![]).unwrap().providers.len(), 2);
    }
}
