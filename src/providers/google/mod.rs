//! Google Cloud DNS. Grade A: a change is atomic, its deletions must match exactly, and its additions must not exist.
//!
//! A write deletes the record and its fence as they were read, and adds the new ones. Records of a zone that are written at the same
//! time share a change.

pub(super) mod api;
mod credentials;
mod kind;
mod permissions;
pub(super) mod sets;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::budget::{Budget, CheckPrice, Price, Prices};
use super::cloud::{self, Listing, SetKey};
use super::conditional_write::{require_dns, require_fence};
use super::http::BaseUrl;
use super::scratch::require_unchanged;
use super::shared_calls::{Gathering, ZoneCalls, in_batches};
use super::{
    ConditionalWrite, Finding, Grade, Grant, HeldWrite, Provider, Reading, Receipt, Result,
    Scratch, ZoneListing,
};
use api::Api;
pub use credentials::{Credentials, FileError};
pub(crate) use kind::KIND;
use quorate_rules::{DomainName, FencingToken, Record};
use sets::{Change, Found};

/// For how long Google may still carry out a request after its connection was lost: an assumption.
const LONGEST_REQUEST: Duration = Duration::from_mins(2);
/// Records in one change, which takes 1,000 sets each way and 100,000 bytes of values (cloud.google.com/dns/quotas).
const BATCH: usize = 100;

/// How to reach a project.
#[derive(Debug, Clone)]
pub struct GoogleConfig {
    pub base_url: BaseUrl,
    pub project: String,
    pub credentials: Credentials,
    /// Google's names of zones. Others are looked up, which needs one more permission.
    pub managed_zones: BTreeMap<DomainName, String>,
    /// How long each request may take.
    pub timeout: Duration,
}

/// The zones of one project.
#[derive(Debug)]
struct Google {
    api: Api,
    listing: Listing,
    writes: ZoneCalls<Change, Result<Receipt>>,
}

impl Google {
    fn new(config: &GoogleConfig, budget: Budget) -> Result<Self, String> {
        Ok(Self {
            api: Api::new(config, budget)?,
            listing: Listing::default(),
            writes: ZoneCalls::new(Gathering::BRIEF),
        })
    }

    async fn find(&self, record: &Record) -> Result<Found> {
        require_dns(record)?;
        let read = |key| self.listing.read(&self.api, &record.zone, key);
        let (values, fence) = tokio::join!(
            read(SetKey::absolute(&record.name, record.rtype)),
            read(SetKey::absolute(&record.fence_name(), "TXT"))
        );
        Found::new(record, values?, fence?)
    }

    async fn send_write(&self, write: &ConditionalWrite, found: Found) -> Result<Receipt> {
        let together = |changes: Vec<Change>| async move {
            in_batches(&changes, BATCH, |batch| self.api.change(batch)).await
        };
        self.writes
            .of(&write.record.zone)
            .write(Change::replacement(write, found), together)
            .await
    }
}

#[async_trait]
impl Provider for Google {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn grade(&self) -> Grade {
        Grade::A
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    fn budget(&self) -> Option<&Budget> {
        Some(self.api.client.budget())
    }

    async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        cloud::zone_listing::google(&self.api, zone).await
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        Ok(self.find(record).await?.reading)
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        self.hold_write(change).await?.await
    }

    fn deletes_fence(&self, _: &Record) -> bool {
        true
    }

    async fn delete_fence(&self, record: &Record, expected: &FencingToken) -> Result<()> {
        let found = self.find(record).await?;
        require_fence(record, expected, &found.reading.fence)?;
        let only_fence = Found {
            values: None,
            ..found
        };
        self.api
            .change(&[Change::removal(record, only_fence)])
            .await
            .map(drop)
    }

    fn scratch(self: Arc<Self>) -> Option<Arc<dyn Scratch>> {
        Some(self)
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        match self.find(record).await {
            Ok(found) => cloud::findings(
                &api::DIALECT,
                record,
                permissions::check(&self.api, record, found).await,
            ),
            Err(error) => {
                cloud::unreadable(
                    &self.api,
                    record,
                    SetKey::absolute(&record.name, record.rtype),
                    &error,
                )
                .await
            }
        }
    }

    fn prices(&self, record: &Record) -> Prices {
        let read = self.listing.calls(&record.zone);
        Prices {
            read: Price {
                per_zone: read,
                per_record: 0,
            },
            switch: Price {
                per_zone: 3 * read + 1,
                per_record: 0,
            },
        }
    }

    fn check_price(&self, record: &Record) -> CheckPrice {
        // In a zone of several pages, the record and its fence are each read by name.
        let read = self.listing.calls(&record.zone).min(2);
        CheckPrice {
            read,
            rights: read + 1,
            refused_writes: 1,
        }
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        let finds_zones = records
            .iter()
            .any(|record| !self.api.configured_zones.contains_key(&record.zone));
        permissions::policy(&self.api.project, finds_zones, records)
    }
}

#[async_trait]
impl Scratch for Google {
    async fn hold_write<'a>(&'a self, change: &'a ConditionalWrite) -> Result<HeldWrite<'a>> {
        change.check()?;
        let found = self.find(&change.record).await?;
        change.require_condition(&found.reading)?;
        Ok(Box::pin(self.send_write(change, found)))
    }

    async fn remove(&self, record: &Record, expected: &Reading) -> Result<()> {
        if expected.is_empty() {
            return Ok(());
        }
        let found = self.find(record).await?;
        require_unchanged(record, expected, &found.reading)?;
        self.api
            .change(&[Change::removal(record, found)])
            .await
            .map(drop)
    }
}
