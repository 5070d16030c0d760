//! Lists the names of a zone.

use super::{PowerDns, Zone, undocumented};
use crate::{Result, ZoneListing, json};
use quorate_rules::DomainName;

impl PowerDns {
    pub(super) async fn list_names(&self, zone: &DomainName) -> Result<ZoneListing> {
        let path = self.path(zone);
        let call = format!("GET {path}");
        let url = self.config.base_url.join(&path, &[]);
        let answer = self.send(&call, url, None).await?;
        let whole: Zone =
            json::decode(&answer.body).map_err(|error| undocumented(&call, &error))?;

        let mut listing = ZoneListing::new(zone);
        for set in &whole.rrsets {
            for value in set.records.iter().filter(|value| !value.disabled) {
                listing.add(&set.name, &set.rtype, &value.content);
            }
        }
        Ok(listing)
    }
}
