//! Lists the names of a zone. A name behind the proxy has the addresses of its own servers here.

use super::Cloudflare;
use super::entry::Entry;
use super::listing::PAGE;
use crate::zone_listing::too_large;
use crate::{Result, ZoneListing};
use quorate_rules::DomainName;

impl Cloudflare {
    pub(super) async fn list_names(&self, zone: &DomainName) -> Result<ZoneListing> {
        let id = self.zones.id(&self.client, zone).await?;
        let path = format!("/zones/{id}/dns_records");
        let entries: Option<Vec<Entry>> =
            self.client.read_whole(&path, &[("per_page", PAGE)]).await?;
        let mut listing = ZoneListing::new(zone);
        for entry in entries.ok_or_else(|| too_large(zone))? {
            if !entry.is_read_only() {
                listing.add(&entry.name, &entry.rtype, &entry.content);
            }
        }
        Ok(listing)
    }
}
