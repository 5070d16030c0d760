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
//! Records of a zone that are read at the same time share one call (`listing`).
//!
//! It never sends a batch twice, and never changes whether a record is proxied.

mod backoff;
pub(crate) mod client;
pub(crate) mod entry;
mod kind;
mod listing;
mod permissions;
pub mod pools;
mod scratch;
mod zone_listing;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use reqwest::Method;
use serde::Deserialize;
use time::OffsetDateTime;

use super::conditional_write::{require_dns, require_fence};
use super::http::{BaseUrl, CallKind};
use super::shared_calls::{Gathering, ZoneCalls};
use super::{
    ConditionalWrite, Finding, Grade, Grant, Provider, ProviderError, Reading, Receipt, Result,
    Scratch, ZoneListing,
};
use crate::budget::{Budget, CheckPrice, Price, Prices};
use client::{CallError, Client};
use entry::{Batch, Entry};
pub(crate) use kind::KIND;
pub use permissions::policy;
use quorate_base::secret::Secret;
use quorate_rules::{DomainName, FencingToken, Record, RecordType, RrSet, excerpt};
use zones::Zones;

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
    reads: ZoneCalls<Record, Result<CurrentRecords>>,
    notes: Mutex<Notes>,
}

/// What earlier reads have shown.
#[derive(Debug, Default)]
struct Notes {
    /// The records whose values no nameserver answers.
    hidden: BTreeSet<Record>,
    /// The zones that do not fit into one answer.
    large_zones: BTreeSet<DomainName>,
}

/// A record and its fence, with Cloudflare's ids.
#[derive(Debug)]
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
            reads: ZoneCalls::new(Gathering::BRIEF),
            notes: Mutex::default(),
        })
    }

    /// Pays its calls from this budget.
    #[must_use]
    pub fn with_budget(mut self, budget: Budget) -> Self {
        self.client.meter.budget = budget;
        self
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn find(&self, record: &Record) -> Result<CurrentRecords> {
        require_dns(record)?;
        let reads = self.reads.of(&record.zone);
        reads
            .read(record.clone(), |records| self.find_together(records))
            .await
    }

    /// Returns what the write replaces.
    async fn check_write(&self, change: &ConditionalWrite) -> Result<CurrentRecords> {
        change.check()?;
        let before = self.find(&change.record).await?;
        change.require_condition(&before.reading)?;
        Ok(before)
    }

    /// Sends a batch. Returns Cloudflare's answer and its `CF-RAY`.
    async fn send_batch(
        &self,
        record: &Record,
        zone: &str,
        batch: &Batch,
    ) -> Result<(BatchResult, String)> {
        let body = serde_json::json!(batch);
        let path = format!("/zones/{zone}/dns_records/batch");
        let done = self
            .client
            .call::<BatchResult>(Method::POST, &path, &[], Some(&body))
            .await;
        done.map_err(|error| match error {
            CallError::Refused(refusal) if refusal.is_conflict() => {
                ProviderError::Stale(format!("{record} was written since it was read: {refusal}"))
            }
            other => other.into_provider_error(CallKind::Write),
        })
    }

    async fn send_write(
        &self,
        change: &ConditionalWrite,
        before: CurrentRecords,
    ) -> Result<Receipt> {
        let record = &change.record;
        let wanted = self.normalize(&change.rrset);
        let batch = Batch::new(
            record,
            &before.entries,
            &before.fence_entries,
            &wanted,
            &change.fence,
        );
        let (done, ray) = self.send_batch(record, &before.zone, &batch).await?;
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
            "Cloudflare took one batch: marker {id}, CF-RAY {ray}{proxied}{ttl}"
        )))
    }
}

#[async_trait]
impl Provider for Cloudflare {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn budget(&self) -> Option<&Budget> {
        Some(&self.client.meter.budget)
    }

    fn prices(&self, record: &Record) -> Prices {
        if self.notes().large_zones.contains(&record.zone) {
            return Prices::unshared(2, 7);
        }
        Prices {
            read: Price {
                per_zone: 1,
                per_record: 0,
            },
            switch: Price {
                per_zone: 3,
                per_record: 1,
            },
        }
    }

    fn grants_whole_zones(&self) -> bool {
        true
    }

    fn check_price(&self, _: &Record) -> CheckPrice {
        CheckPrice {
            read: 1,
            rights: 2 + self.client.calls_for_token(),
            refused_writes: 1,
        }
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
        // Cloudflare answers a CNAME at the apex with its target's addresses, whatever its settings say.
        let is_flattened = record.rtype == RecordType::Cname && record.name == record.zone;
        !is_flattened && !self.notes().hidden.contains(record)
    }

    async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        self.list_names(zone).await
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        Ok(self.find(record).await?.reading)
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        let before = self.check_write(change).await?;
        self.send_write(change, before).await
    }

    fn deletes_fence(&self, _: &Record) -> bool {
        true
    }

    async fn delete_fence(&self, record: &Record, expected: &FencingToken) -> Result<()> {
        let found = self.find(record).await?;
        require_fence(record, expected, &found.reading.fence)?;
        let batch = Batch::deleting(&found.fence_entries);
        self.send_batch(record, &found.zone, &batch).await.map(drop)
    }

    fn scratch(self: Arc<Self>) -> Option<Arc<dyn Scratch>> {
        Some(self)
    }

    async fn credentials_end(&self) -> Option<OffsetDateTime> {
        permissions::token_end(&self.client).await
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        self.permission_findings(record).await
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        policy(records)
    }
}
