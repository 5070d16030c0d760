//! Lists the names of a zone, page by page.

use serde_json::Value;

use super::listing::{Page, SetKey, Zones};
use crate::zone_listing::{CALLS_LIMIT, too_large};
use crate::{Result, ZoneListing};
use quorate_rules::DomainName;

/// Adds the values of one record set, as its API spells them.
type AddSet = fn(&mut ZoneListing, &SetKey, &Value);

pub async fn google(api: &dyn Zones, zone: &DomainName) -> Result<ZoneListing> {
    list(api, zone, |listing, key, set| {
        for value in items(&set["rrdatas"]).filter_map(Value::as_str) {
            listing.add(&key.name, &key.rtype, value);
        }
    })
    .await
}

pub async fn hetzner(api: &dyn Zones, zone: &DomainName) -> Result<ZoneListing> {
    list(api, zone, |listing, key, set| {
        for value in items(&set["records"]).filter_map(|record| record["value"].as_str()) {
            listing.add_relative(&key.name, &key.rtype, value);
        }
    })
    .await
}

pub async fn azure(api: &dyn Zones, zone: &DomainName) -> Result<ZoneListing> {
    list(api, zone, |listing, key, set| {
        let properties = &set["properties"];
        let ipv4 = items(&properties["ARecords"]).map(|record| &record["ipv4Address"]);
        let ipv6 = items(&properties["AAAARecords"]).map(|record| &record["ipv6Address"]);
        let values = ipv4
            .chain(ipv6)
            .chain([&properties["CNAMERecord"]["cname"]]);
        let name = listing.whole_name(&key.name);
        for value in values.filter_map(Value::as_str) {
            listing.add(&name, &key.rtype, value);
        }
    })
    .await
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

async fn list(api: &dyn Zones, zone: &DomainName, add: AddSet) -> Result<ZoneListing> {
    let mut listing = ZoneListing::new(zone);
    let mut cursor = None;
    for _ in 0..CALLS_LIMIT {
        let Page { sets, next } = api.page(zone, cursor).await?;
        for set in &sets {
            if let Some(key) = SetKey::of(set) {
                add(&mut listing, &key, set);
            }
        }
        cursor = next.filter(|next| !next.is_empty());
        if cursor.is_none() {
            return Ok(listing);
        }
    }
    Err(too_large(zone))
}
