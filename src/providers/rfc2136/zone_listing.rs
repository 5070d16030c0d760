//! Lists the names of a zone with a signed transfer (RFC 5936).

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::RecordType as WireType;

use super::Rfc2136;
use crate::zone_listing::too_large;
use crate::{ProviderError, Result, ZoneListing};
use quorate_base::dns::wire;
use quorate_rules::DomainName;

const RECORDS_LIMIT: usize = 100_000;

impl Rfc2136 {
    /// Only the signature of the first message is verified. That is enough for a listing, on which no write relies.
    pub(super) async fn list_names(&self, zone: &DomainName) -> Result<ZoneListing> {
        let failed = |error: String| self.transient(&error);
        let name = wire::wire_name(zone).map_err(ProviderError::bug)?;
        let (bytes, mac) = self.sign(&mut wire::question(name, WireType::AXFR, false))?;
        let (permit, mut connection) = self.connect().await?;
        let first = connection.ask(&bytes).await.map_err(failed)?;
        drop(permit);
        let reply = self.key.verify(&first, &mac).map_err(failed)?;
        if !reply.authentic {
            return Err(self.no_transfer(zone));
        }

        let mut listing = ZoneListing::new(zone);
        let mut message = reply.message;
        let (mut records, mut soa_records) = (0, 0);
        loop {
            if message.metadata.response_code != ResponseCode::NoError {
                return Err(self.no_transfer(zone));
            }
            for record in &message.answers {
                let rtype = record.record_type();
                soa_records += usize::from(rtype == WireType::SOA);
                if let Ok(value) = wire::read_value(&record.data) {
                    listing.add(
                        &record.name.to_ascii(),
                        &rtype.to_string(),
                        &value.to_string(),
                    );
                }
            }

            // A transfer begins and ends with the SOA record.
            if soa_records >= 2 {
                return Ok(listing);
            }
            records += message.answers.len();
            if records > RECORDS_LIMIT {
                return Err(too_large(zone));
            }
            let bytes = connection.receive().await.map_err(failed)?;
            message = Message::from_vec(&bytes).map_err(|error| failed(error.to_string()))?;
        }
    }

    fn no_transfer(&self, zone: &DomainName) -> ProviderError {
        let key = self.key.name();
        ProviderError::permanent(
            format!("{} does not transfer {zone} to the key {key}", self.server),
            format!("at BIND, `allow-transfer {{ key {key}; }};` would allow that"),
        )
    }
}
