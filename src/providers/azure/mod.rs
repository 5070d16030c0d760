//! Azure DNS. Grade A: the fence is in the metadata of the record set, so one etag covers both, and a write names it in `If-Match`.
//!
//! Azure has no batches. A fence in a TXT record could not change together with the values.

pub(super) mod api;
mod credentials;
mod kind;
mod permissions;
pub(super) mod sets;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use reqwest::Method;

use super::budget::{Budget, CheckPrice, Price, Prices};
use super::cloud::{self, Listing, SetKey, Zones};
use super::conditional_write::require_dns;
use super::http::BaseUrl;
use super::scratch::require_unchanged;
use super::shared_calls::{Gathering, ZoneCalls};
use super::{
    ConditionalWrite, Finding, Grade, Grant, HeldWrite, Provider, Reading, Receipt, Result,
    Scratch, ZoneListing, subject,
};
use api::Api;
pub use credentials::{Cloud, Identity};
pub(crate) use kind::KIND;
use quorate_rules::{DomainName, Record, RegionName, RrSet, excerpt};
use sets::{FENCE_KEY, Found, Set};

/// For how long Azure may still carry out a request after its connection was lost: an assumption.
const LONGEST_REQUEST: Duration = Duration::from_mins(2);
/// The most values of a record set (learn.microsoft.com/azure/dns/dns-zones-records#limits).
const VALUES_LIMIT: usize = 20;

/// How to reach a resource group.
#[derive(Debug, Clone)]
pub struct AzureConfig {
    pub base_url: BaseUrl,
    pub subscription_id: String,
    pub resource_group: String,
    pub cloud: Cloud,
    pub identity: Identity,
    /// Replaces the address at which the identity gets its tokens.
    pub token_url: Option<BaseUrl>,
    /// How long each request may take.
    pub timeout: Duration,
}

/// The public zones of one resource group.
#[derive(Debug)]
struct Azure {
    api: Api,
    listing: Listing,
    /// Checks of the right to list a zone, which allows only 60 lists a minute.
    list_checks: ZoneCalls<(), Result<()>>,
}

impl Azure {
    fn new(config: &AzureConfig, budget: Budget) -> Result<Self, String> {
        Ok(Self {
            api: Api::new(config, budget)?,
            listing: Listing::default(),
            list_checks: ZoneCalls::new(Gathering::BRIEF),
        })
    }

    async fn find(&self, record: &Record) -> Result<Found> {
        require_dns(record)?;
        Found::new(
            record,
            self.listing
                .read(&self.api, &record.zone, SetKey::relative(record))
                .await?,
        )
    }

    async fn send_write(&self, change: &ConditionalWrite, found: Found) -> Result<Receipt> {
        let body = found.replacement(&change.rrset, &change.fence);
        let request = self
            .api
            .conditional(Method::PUT, &change.record, found.etag.as_deref());
        let answer = self.api.client.call(request.body(body)).await;
        let written: Set =
            answer.map_err(|failure| failure.of_write(&change.record, api::is_stale))?;
        Ok(Receipt(format!(
            "Azure took the record set: etag {}",
            excerpt(&written.etag)
        )))
    }
}

#[async_trait]
impl Provider for Azure {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn grade(&self) -> Grade {
        Grade::A
    }

    /// Usually within that time, says Microsoft.
    fn publication_time(&self, _: &Record) -> Option<Duration> {
        Some(Duration::from_mins(1))
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    fn budget(&self) -> Option<&Budget> {
        Some(self.api.client.budget())
    }

    async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        cloud::zone_listing::azure(&self.api, zone).await
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        Ok(self.find(record).await?.reading)
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        self.hold_write(change).await?.await
    }

    fn scratch(self: Arc<Self>) -> Option<Arc<dyn Scratch>> {
        Some(self)
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        // A record is read by its name or from the list, depending on what else waits. Each way has a permission of its own.
        let key = SetKey::relative(record);
        let by_name = async {
            require_dns(record)?;
            Found::new(record, self.api.look_up(&record.zone, &key).await?)
        };
        let found = match by_name.await {
            Ok(found) => found,
            Err(error) => return cloud::unreadable(&self.api, record, key, &error).await,
        };

        let list = || async { self.api.page(&record.zone, None).await.map(drop) };
        let writes = match self.list_checks.of(&record.zone).read_same(list).await {
            Ok(()) => permissions::check(&self.api, record, found).await,
            Err(error) => Finding::from_error(subject::PERMISSIONS, &error),
        };
        cloud::findings(&api::DIALECT, record, writes)
    }

    async fn check_region_values(
        &self,
        _: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        cloud::too_many_values(&api::DIALECT, VALUES_LIMIT, regions)
    }

    fn check_price(&self, _: &Record) -> CheckPrice {
        CheckPrice {
            read: 1,
            rights: 3,
            refused_writes: 1,
        }
    }

    fn prices(&self, record: &Record) -> Prices {
        let read = self.listing.calls(&record.zone);
        Prices {
            // A zone allows only 60 lists a minute. At three times their price, regular reads leave most of them to a failover.
            read: Price {
                per_zone: 3 * read,
                per_record: 0,
            },
            switch: Price {
                per_zone: 3 * read,
                per_record: 1,
            },
        }
    }

    fn keeps_fence_in_record(&self) -> bool {
        true
    }

    fn writes_name_together(&self) -> bool {
        true
    }

    fn fence_place(&self, record: &Record) -> String {
        format!("the metadata `{FENCE_KEY}` of {record}")
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        permissions::policy(&self.api.group_path, records)
    }
}

#[async_trait]
impl Scratch for Azure {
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
        let request = self
            .api
            .conditional(Method::DELETE, record, found.etag.as_deref());
        let answer = self.api.client.send(&request).await;
        answer
            .map(drop)
            .map_err(|failure| failure.of_write(record, api::is_stale))
    }
}
