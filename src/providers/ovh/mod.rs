//! OVH: DNS zones (`records`) and load balancers (`load_balancer`). Grade C: the API has no conditions, so a stale
//! write is detected, not refused.
//!
//! Both stage edits first and publish them with `refresh`. OVH shows what is staged, published or not. So the fence comes last,
//! with a refresh of its own, and counts only after that refresh has succeeded. It proves that the values were published.
//! A call that OVH may have received is never sent twice (see `client`).

pub(crate) mod client;
pub(crate) mod entry;
mod hidden;
mod kind;
pub(crate) mod load_balancer;
mod notes;
pub(crate) mod oauth2;
mod optional_reads;
mod permissions;
pub(crate) mod records;
mod scratch;
mod scratch_edit;
mod staged;
mod zone_listing;

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use reqwest::Method;
use serde::de::DeserializeOwned;
use time::OffsetDateTime;

use super::http::{self, BaseUrl};
use super::shared_calls::{Gathering, ZoneCalls};
use super::{
    ConditionalWrite, FenceReading, Finding, Grade, Grant, Provider, ProviderError, Reading,
    Receipt, Result, Scratch, ZoneListing,
};
use crate::budget::{Budget, CheckPrice, Price, Prices};
use crate::conditional_write::require_fence;
use client::{CallError, Client, Credentials};
pub use client::{Endpoint, EndpointError};
pub(crate) use kind::KIND;
use notes::Notes;
use optional_reads::RefusedReads;
pub use permissions::policy;
use quorate_base::secret::Secret;
use quorate_rules::{ClusterId, DomainName, Epoch, FencingToken, Record, RegionName, RrSet};
use staged::{CALLS_BY_NAME, Staged};

/// The minimum TTL that OVH publishes, in seconds.
const MIN_TTL: u32 = 60;
/// For how long OVH may still carry out a request after its connection was lost. OVH promises no limit. Two minutes are
/// an assumption, longer than every gateway timeout known to us, and not a measurement.
const LONGEST_REQUEST: Duration = Duration::from_mins(2);

/// Services notice an outage at different moments of their probes' interval. OVH needs far longer to publish than a write waits here.
const WRITES_GATHER: Gathering = Gathering {
    quiet: Duration::from_millis(150),
    longest: Duration::from_secs(2),
};

/// How to reach an account.
#[derive(Debug, Clone)]
pub struct OvhConfig {
    pub endpoint: Endpoint,
    pub application_key: Secret,
    /// The application secret, which signs.
    pub application_secret: Secret,
    /// The consumer key, which has the permissions.
    pub consumer_key: Secret,
    /// How long each request may take.
    pub timeout: Duration,
}

/// How to reach an account as a service account.
#[derive(Debug, Clone)]
pub struct OvhOAuth2Config {
    pub endpoint: Endpoint,
    /// The URL that issues tokens; known for OVH's own endpoints.
    pub token_url: Option<BaseUrl>,
    pub client_id: Secret,
    pub client_secret: Secret,
    /// How long each request may take.
    pub timeout: Duration,
}

/// Why an account cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OvhError {
    #[error("the {0} is empty")]
    Empty(&'static str),
    /// The URL that issues tokens is known only for OVH's own endpoints.
    #[error("`token_url` is missing: it is known for ovh-eu, ovh-ca and ovh-us only")]
    TokenUrl,
    /// No HTTP client could be created.
    #[error("{0}")]
    Client(String),
}

/// One OVH account.
#[derive(Debug)]
pub struct Ovh {
    client: Client,
    reads: ZoneCalls<Record, Result<Staged>>,
    writes: ZoneCalls<ConditionalWrite, Result<Receipt>>,
    refused_reads: RefusedReads,
    notes: Mutex<Notes>,
    /// One lock per load balancer, held during a write.
    balancer_locks: Mutex<BTreeMap<DomainName, Arc<tokio::sync::Mutex<()>>>>,
    /// The fences that this node staged and has not published.
    unpublished: Mutex<BTreeMap<Record, FencingToken>>,
    /// How long to wait for a load balancer's deployment.
    deploy_within: Duration,
}

impl Ovh {
    /// Checks the credentials' format. Does not connect.
    pub fn new(config: &OvhConfig) -> Result<Self, OvhError> {
        for (what, secret) in [
            ("application key", &config.application_key),
            ("application secret", &config.application_secret),
            ("consumer key", &config.consumer_key),
        ] {
            if secret.expose().is_empty() {
                return Err(OvhError::Empty(what));
            }
        }
        let credentials = Credentials::Keys(config.clone());
        let client = Client::new(config.endpoint.clone(), credentials, config.timeout)
            .map_err(OvhError::Client)?;
        Ok(Self::with_client(client))
    }

    fn with_client(client: Client) -> Self {
        Self {
            client,
            reads: ZoneCalls::new(Gathering::BRIEF),
            writes: ZoneCalls::new(WRITES_GATHER),
            refused_reads: RefusedReads::default(),
            notes: Mutex::default(),
            balancer_locks: Mutex::default(),
            unpublished: Mutex::default(),
            deploy_within: load_balancer::DEPLOY_WITHIN,
        }
    }

    /// Pays its calls from this budget.
    #[must_use]
    pub fn with_budget(mut self, budget: Budget) -> Self {
        self.client.meter.budget = budget;
        self
    }

    /// Waits this long for a load balancer's deployment.
    #[must_use]
    pub fn with_deployment_within(self, deploy_within: Duration) -> Self {
        Self {
            deploy_within,
            ..self
        }
    }

    /// As [`Self::new`], for a service account (`OAuth2` client credentials).
    pub fn with_oauth2(config: &OvhOAuth2Config) -> Result<Self, OvhError> {
        for (what, secret) in [
            ("client id", &config.client_id),
            ("client secret", &config.client_secret),
        ] {
            if secret.expose().is_empty() {
                return Err(OvhError::Empty(what));
            }
        }
        let known = || oauth2::token_url(&config.endpoint).and_then(|url| url.parse().ok());
        let token_url = config
            .token_url
            .clone()
            .or_else(known)
            .ok_or(OvhError::TokenUrl)?;
        let oauth2 = oauth2::OAuth2::new(
            token_url,
            config.client_id.clone(),
            config.client_secret.clone(),
        );
        let client = Client::new(
            config.endpoint.clone(),
            Credentials::OAuth2(oauth2),
            config.timeout,
        );
        Ok(Self::with_client(client.map_err(OvhError::Client)?))
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unpublished(&self) -> MutexGuard<'_, BTreeMap<Record, FencingToken>> {
        self.unpublished
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Corrects a staged reading: an unpublished fence reads as the previous epoch, so that the leader writes it again.
    fn published(&self, record: &Record, staged: Reading) -> Reading {
        match self.unpublished().get(record) {
            Some(fence) if staged.fence == FenceReading::Present(fence.clone()) => Reading {
                fence: FenceReading::Present(fence_before(fence)),
                ..staged
            },
            _ => staged,
        }
    }

    /// Stages and publishes the fence, the last part of a write. Until this has succeeded, the fence does not count.
    async fn publish_fence<T>(
        &self,
        change: &ConditionalWrite,
        publication: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        self.unpublished()
            .insert(change.record.clone(), change.fence.clone());
        let published = publication
            .await
            .map_err(|error| after_publication(&change.fence, error))?;
        self.unpublished().remove(&change.record);
        Ok(published)
    }

    async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<T, CallError> {
        let body = self.client.call(Method::GET, path, query, None).await?;
        crate::json::decode(&body).map_err(|error| {
            http::CallError::Unanswered(format!(
                "GET {path}: the answer is not what OVH documents: {error}"
            ))
            .into()
        })
    }
}

#[async_trait]
impl Provider for Ovh {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn budget(&self) -> Option<&Budget> {
        Some(&self.client.meter.budget)
    }

    fn deletes_fence(&self, record: &Record) -> bool {
        record.rtype.is_in_dns()
    }

    async fn delete_fence(&self, record: &Record, expected: &FencingToken) -> Result<()> {
        self.wait_until_shown(record).await?;
        let staged = self.staged(record).await?;
        // An earlier attempt may have deleted it, and failed to publish that.
        if staged.reading.fence != FenceReading::Absent {
            require_fence(
                record,
                expected,
                &self.published(record, staged.reading).fence,
            )?;
            let (_, fence_at) = staged::paths(record)?;
            self.stage(&fence_at, &staged.fence_entries, &[], record.ttl)
                .await?;
        }
        self.refresh(&record.zone).await
    }

    fn scratch(self: Arc<Self>) -> Option<Arc<dyn Scratch>> {
        Some(self)
    }

    fn prices(&self, record: &Record) -> Prices {
        if !record.rtype.is_in_dns() {
            return Prices::unshared(6, 40);
        }
        // A switch reads five times, and refreshes twice with a question after each. Value and fence take an edit each.
        Prices {
            read: Price {
                per_zone: CALLS_BY_NAME,
                per_record: 0,
            },
            switch: Price {
                per_zone: 5 * CALLS_BY_NAME + 4,
                per_record: 2,
            },
        }
    }

    fn check_price(&self, record: &Record) -> CheckPrice {
        // Only a consumer key has rules to read.
        let rules = u32::from(!self.client.is_service_account());
        if record.rtype.is_in_dns() {
            CheckPrice {
                read: CALLS_BY_NAME,
                rights: CALLS_BY_NAME + 2 + rules,
                refused_writes: 1 - rules,
            }
        } else {
            // The farm, its list of servers, and each server. A farm that can fail over has two at least.
            let read = 2 + self.notes().farm_sizes.get(record).copied().unwrap_or(2);
            CheckPrice {
                read,
                rights: 2 * read + 1 + rules,
                refused_writes: 0,
            }
        }
    }

    fn grade(&self) -> Grade {
        Grade::C
    }

    /// 110 ± 100 s, as certbot's users have measured (its issue 9065).
    fn publication_time(&self, record: &Record) -> Option<Duration> {
        record.rtype.is_in_dns().then_some(Duration::from_secs(110))
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    fn normalize(&self, wanted: &RrSet) -> RrSet {
        // A farm's servers have no TTL.
        let ttl = if wanted.is_in_dns() {
            wanted.ttl.max(MIN_TTL)
        } else {
            0
        };
        RrSet {
            ttl,
            ..wanted.part_by_value()
        }
    }

    /// A load balancer farm shows an interrupted switch as completed. DNS records do not.
    fn writes_atomically(&self, record: &Record) -> bool {
        !record.rtype.is_in_dns()
    }

    /// Servers of UDP farms have no weight.
    fn supports_weights(&self, record: &Record) -> bool {
        !record.rtype.is_in_dns() && !record.name.as_str().starts_with("udp-")
    }

    fn fence_place(&self, record: &Record) -> String {
        load_balancer::fence_place(record).unwrap_or_else(|| record.fence_place())
    }

    async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        self.list_names(zone).await
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        if record.rtype.is_in_dns() {
            self.read_records(record).await
        } else {
            self.read_farm(record).await
        }
    }

    /// A consumer key reads its own rules.
    fn hides_rights(&self) -> bool {
        self.client.is_service_account()
    }

    async fn edit_scratch_record(
        &self,
        record: &Record,
        cluster: &ClusterId,
    ) -> Result<Option<Finding>> {
        self.edit_unpublished(record, cluster).await
    }

    async fn credentials_end(&self) -> Option<OffsetDateTime> {
        self.key_end().await
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        if record.rtype.is_in_dns() {
            self.record_findings(record).await
        } else {
            self.farm_findings(record).await
        }
    }

    async fn check_region_values(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        if record.rtype.is_in_dns() {
            self.value_count_findings(record, regions).await
        } else {
            self.server_findings(record, regions).await
        }
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        if self.client.is_service_account() {
            permissions::iam_policy(records)
        } else {
            policy(self.client.endpoint(), records)
        }
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        if change.record.rtype.is_in_dns() {
            self.write_records(change).await
        } else {
            self.write_farm(change).await
        }
    }
}

/// An error after the values were published.
fn after_publication(fence: &FencingToken, error: ProviderError) -> ProviderError {
    let progress = format!(
        "the values of epoch {} were sent for publication, its marker was not",
        fence.epoch
    );
    error.after(&progress)
}

/// The fence that a record has until its new values are published. It is always older than the new fence. So even
/// values that are rewritten under the same epoch count only after publication.
fn interim_fence(change: &ConditionalWrite) -> FenceReading {
    match &change.expected.fence {
        FenceReading::Present(old) if old.epoch >= change.fence.epoch => {
            FenceReading::Present(fence_before(&change.fence))
        }
        old => old.clone(),
    }
}

fn fence_before(fence: &FencingToken) -> FencingToken {
    FencingToken {
        cluster: fence.cluster.clone(),
        epoch: Epoch(fence.epoch.0.saturating_sub(1)),
    }
}
