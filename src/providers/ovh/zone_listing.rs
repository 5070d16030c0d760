//! Lists the names of a zone.

use super::Ovh;
use crate::zone_listing::CALLS_LIMIT;
use crate::{ProviderError, Result, ZoneListing};
use quorate_rules::DomainName;

impl Ovh {
    pub(super) async fn list_names(&self, zone: &DomainName) -> Result<ZoneListing> {
        let entries = self.all_entries(zone, CALLS_LIMIT).await?.ok_or_else(|| {
            ProviderError::transient(format!(
                "{zone} has too many records, or this key may only read them one by one"
            ))
        })?;
        let mut listing = ZoneListing::new(zone);
        for entry in entries {
            let name = entry.sub_domain.unwrap_or_default();
            listing.add_relative(&name, &entry.field_type, &entry.target);
        }
        Ok(listing)
    }
}
