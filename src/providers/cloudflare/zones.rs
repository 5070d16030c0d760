//! The ids of zones and of their accounts. They never change, so each is looked up once.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Deserialize;

use super::client::Client;
use super::entry::is_name;
use crate::{ProviderError, Result};
use quorate_rules::DomainName;

/// The known ids.
#[derive(Debug)]
pub(super) struct Zones(Mutex<BTreeMap<DomainName, Known>>);

#[derive(Debug, Clone)]
struct Known {
    id: String,
    account: Option<String>,
}

/// `GET /zones` and `GET /zones/{id}`
#[derive(Deserialize)]
struct Zone {
    id: String,
    name: String,
    #[serde(default)]
    account: Option<Account>,
}

#[derive(Deserialize)]
struct Account {
    id: String,
}

impl Zones {
    /// Begins with the configured ids.
    pub(super) fn new(ids: &BTreeMap<DomainName, String>) -> Self {
        let known = |(name, id): (&DomainName, &String)| {
            (
                name.clone(),
                Known {
                    id: id.clone(),
                    account: None,
                },
            )
        };
        Self(Mutex::new(ids.iter().map(known).collect()))
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<DomainName, Known>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn learn(&self, name: &DomainName, zone: Zone) -> Known {
        let known = Known {
            id: zone.id,
            account: zone.account.map(|account| account.id),
        };
        self.known().insert(name.clone(), known.clone());
        known
    }

    /// Cloudflare's id of the zone.
    pub(super) async fn id(&self, client: &Client, zone: &DomainName) -> Result<String> {
        if let Some(known) = self.known().get(zone).cloned() {
            return Ok(known.id);
        }
        let zones: Vec<Zone> = client.read("/zones", &[("name", zone.as_str())]).await?;
        let Some(found) = zones.into_iter().find(|found| is_name(&found.name, zone)) else {
            return Err(ProviderError::permanent(
                format!("Cloudflare shows this token no zone {zone}"),
                "give the token Zone / Zone / Read for this zone, or write its id into zone_ids",
            ));
        };
        Ok(self.learn(zone, found).id)
    }

    /// The id of the account that the zone belongs to.
    pub(super) async fn account(&self, client: &Client, zone: &DomainName) -> Result<String> {
        let id = self.id(client, zone).await?;
        let known = self
            .known()
            .get(zone)
            .and_then(|known| known.account.clone());
        if let Some(account) = known {
            return Ok(account);
        }
        let found: Zone = client.read(&format!("/zones/{id}"), &[]).await?;
        self.learn(zone, found).account.ok_or_else(|| {
            let message = format!("Cloudflare does not say which account {zone} belongs to");
            ProviderError::permanent(message, "write the ids of the pools into pool_ids")
        })
    }
}
