//! Cloudflare's DNS. Grade B: Cloudflare refuses a stale write because the ids in it no longer exist.
//!
//! One `POST dns_records/batch` has the whole change. Cloudflare executes it in a single database transaction, all or
//! nothing. If the batch names an id that no longer exists, it fails as a whole. Therefore:
//!
//! * The fence is never edited, but deleted by its id and created again. Each epoch's fence has an id of its own, so a
//!   late write names one that no longer exists.
//! * The values are changed in place (patches). Cloudflare says that the *propagation* of a batch is not atomic, but
//!   record by record. Deleting the only value and creating another could therefore show clients an empty record for a
//!   moment (invariant 5). Patches also keep the ids that other tools remember, and proxy status, comment, tags and
//!   settings.
//! * When a record is adopted, it has no fence yet. Then its values are deleted and created again with all their
//!   settings, and their ids are the condition.
//! * If there is no record either, there is no condition. Two clusters that create the same record at the same moment
//!   leave two fences, which both then refuse to overwrite.
//!
//! Cloudflare does not refuse a batch after somebody edited a value in place, because the value's id stays the same.
//!
//! A record behind Cloudflare's proxy answers with Cloudflare's addresses and TTL, whatever its values are. So its
//! nameservers cannot show whether they know the new values.
//!
//! It never sends a batch twice, and never changes whether a record is proxied.

mod client;
mod entry;
#[cfg(feature = "testing")]
#[path = "../../../tests/fuzz/targets/cloudflare.rs"]
pub(crate) mod fuzz;
mod permissions;
pub mod pools;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join;
use reqwest::Method;
use serde::Deserialize;

use super::conditional_write::require_dns;
use super::http::{BaseUrl, CallKind};
use super::{
    ConditionalWrite, Finding, Grade, Grant, Provider, ProviderError, Reading, Receipt, Result,
};
use crate::core::{DomainName, Record, RecordType, RrSet, excerpt};
use crate::secret::Secret;
use client::{CallError, Client};
use entry::{Batch, Entry};
pub use permissions::policy;
use zones::Zones;

/// The most records of one name and type that are read: more than any RRset that fails over has.
const ENTRIES_LIMIT: usize = 100;
/// For how long Cloudflare may still carry out a request after its connection was lost. Cloudflare promises no limit;
/// this is more than the timeout of its own gateway.
const LONGEST_REQUEST: Duration = Duration::from_mins(2);

/// How to reach an account.
#[derive(Debug, Clone)]
pub struct CloudflareConfig {
    pub base_url: BaseUrl,
    pub token: Secret,
    /// The ids of zones, by name. Others are looked up, which needs one more permission.
    pub zone_ids: BTreeMap<DomainName, String>,
    /// How long each request may take.
    pub timeout: Duration,
}

impl CloudflareConfig {
    /// The default of `base_url`.
    pub const BASE_URL: &str = "https://api.cloudflare.com/client/v4";
}

/// The zones that one token can change.
#[derive(Debug)]
pub struct Cloudflare {
    client: Client,
    zones: Zones,
    /// The records that were proxied when they were last read.
    proxied: Mutex<BTreeSet<Record>>,
}

/// A record and its fence, with Cloudflare's ids.
struct CurrentRecords {
    zone: String,
    reading: Reading,
    entries: Vec<Entry>,
    fence_entries: Vec<Entry>,
}

/// The answer to a batch: the records that it created.
#[derive(Deserialize)]
struct BatchResult {
    #[serde(default)]
    posts: Option<Vec<Entry>>,
}

impl Cloudflare {
    /// Checks the token's format. Does not connect.
    pub fn new(config: &CloudflareConfig) -> Result<Self, String> {
        let client = Client::new(
            config.base_url.clone(),
            config.token.clone(),
            config.timeout,
        )?;
        Ok(Self {
            client,
            zones: Zones::new(&config.zone_ids),
            proxied: Mutex::default(),
        })
    }

    /// Reads the records of one name and type.
    async fn entries(&self, zone: &str, name: &DomainName, rtype: &str) -> Result<Vec<Entry>> {
        let limit = ENTRIES_LIMIT.to_string();
        let query = [
            ("type", rtype),
            ("name.exact", name.as_str()),
            ("per_page", limit.as_str()),
        ];
        let found: Vec<Entry> = self
            .client
            .read(&format!("/zones/{zone}/dns_records"), &query)
            .await?;
        if found.len() >= ENTRIES_LIMIT {
            return Err(ProviderError::permanent(
                format!(
                    "{name} has {} records of type {rtype} at Cloudflare",
                    found.len()
                ),
                format!("remove all but a few; {ENTRIES_LIMIT} and more are not read"),
            ));
        }
        Ok(found
            .into_iter()
            .filter(|entry| entry.is_at(name.as_str(), rtype))
            .collect())
    }

    fn proxied(&self) -> MutexGuard<'_, BTreeSet<Record>> {
        self.proxied.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn find(&self, record: &Record) -> Result<CurrentRecords> {
        require_dns(record)?;
        let zone = self.zones.id(&self.client, &record.zone).await?;
        let (rtype, fence) = (record.rtype.to_string(), record.fence_name());
        let both = join(
            self.entries(&zone, &record.name, &rtype),
            self.entries(&zone, &fence, "TXT"),
        );
        let (entries, fence_entries) = both.await;
        let (entries, fence_entries) = (entries?, fence_entries?);
        if entries.iter().any(Entry::proxied) {
            self.proxied().insert(record.clone());
        } else {
            self.proxied().remove(record);
        }
        let rrset = entry::rrset(record, &entries)
            .map_err(|error| ProviderError::unwritable(record, &error))?;
        let reading = Reading {
            rrset,
            fence: entry::fence(&fence_entries),
        };
        Ok(CurrentRecords {
            zone,
            reading,
            entries,
            fence_entries,
        })
    }
}

#[async_trait]
impl Provider for Cloudflare {
    fn kind(&self) -> &'static str {
        "cloudflare"
    }

    fn grade(&self) -> Grade {
        Grade::B
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    fn normalize(&self, wanted: &RrSet) -> RrSet {
        RrSet {
            ttl: entry::publishable_ttl(wanted.ttl),
            values: wanted.values.clone(),
        }
    }

    fn publishes_values(&self, record: &Record) -> bool {
        // Cloudflare answers a CNAME at the apex with its target's addresses, and a proxied record with its own.
        let is_flattened = record.rtype == RecordType::Cname && record.name == record.zone;
        !is_flattened && !self.proxied().contains(record)
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        Ok(self.find(record).await?.reading)
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        change.check()?;
        let record = &change.record;
        let wanted = self.normalize(&change.rrset);
        let before = self.find(record).await?;
        change.require_condition(&before.reading)?;
        let batch = Batch::new(
            record,
            &before.entries,
            &before.fence_entries,
            &wanted,
            &change.fence,
        );
        let body = serde_json::json!(batch);
        let path = format!("/zones/{}/dns_records/batch", before.zone);
        let done = self
            .client
            .call::<BatchResult>(Method::POST, &path, &[], Some(&body))
            .await;
        let (done, ray) = done.map_err(|error| match error {
            CallError::Refused(refusal) if refusal.is_gone() || refusal.is_duplicate() => {
                ProviderError::Stale(format!("{record} was written since it was read: {refusal}"))
            }
            other => other.into_provider_error(CallKind::Write),
        })?;
        let fence = done
            .posts
            .unwrap_or_default()
            .into_iter()
            .find(|entry| entry.rtype == "TXT");
        let id = fence.map_or("unknown".to_owned(), |fence| excerpt(&fence.id));
        let proxied = if before.entries.iter().any(Entry::proxied) {
            ", proxied"
        } else {
            ""
        };
        let ttl = if wanted.ttl == change.rrset.ttl {
            String::new()
        } else {
            format!(", TTL {} changed to {}", change.rrset.ttl, wanted.ttl)
        };
        Ok(Receipt(format!(
            "Cloudflare took one batch: fence {id}, CF-RAY {ray}{proxied}{ttl}"
        )))
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        self.permission_findings(record).await
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        policy(records)
    }
}
