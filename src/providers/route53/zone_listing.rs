//! Lists the names of a hosted zone.

use super::errors::ROUTE53;
use super::{Route53, entry};
use crate::http::CallKind;
use crate::zone_listing::{CALLS_LIMIT, too_large};
use crate::{Result, ZoneListing};
use quorate_rules::DomainName;

impl Route53 {
    pub(super) async fn list_names(&self, zone: &DomainName) -> Result<ZoneListing> {
        let id = self.zone_id(zone).await?;
        let mut listing = ZoneListing::new(zone);
        let (mut name, mut rtype, mut identifier) = (None, None, None);
        for _ in 0..CALLS_LIMIT {
            let call = self.client().await.list_resource_record_sets();
            let call = call
                .hosted_zone_id(&id)
                .set_start_record_name(name)
                .set_start_record_type(rtype)
                .set_start_record_identifier(identifier);
            let action = "ListResourceRecordSets";
            let page = ROUTE53
                .call(&self.budget, action, CallKind::Read, call.send())
                .await?;

            // Route 53 itself chooses among sets with an identifier.
            let sets = page.resource_record_sets().iter();
            for set in sets.filter(|set| set.set_identifier().is_none()) {
                let Some(name) = entry::name(set.name()) else {
                    continue;
                };
                for record in set.resource_records() {
                    listing.add(name.as_str(), set.r#type().as_str(), record.value());
                }
            }
            if !page.is_truncated() {
                return Ok(listing);
            }
            (name, rtype, identifier) = (
                page.next_record_name,
                page.next_record_type,
                page.next_record_identifier,
            );
        }
        Err(too_large(zone))
    }
}
