//! Hetzner DNS, by the Cloud API. Grade C: the API has no conditions, so a stale write is detected, not refused.
//!
//! The fence is in the comments of the values. So one action replaces both, and a late write brings its old epoch with it. A new TTL
//! takes a second action, which comes after the values.

mod actions;
pub(super) mod api;
mod kind;
mod permissions;
pub(super) mod sets;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use reqwest::Method;
use serde_json::json;

use super::budget::{Budget, Price, Prices};
use super::cloud::{self, Listing, Request, SetKey};
use super::conditional_write::require_dns;
use super::http::BaseUrl;
use super::scratch::require_unchanged;
use super::shared_calls::{Gathering, ZoneCalls};
use super::{
    ConditionalWrite, Finding, Grade, Grant, HeldWrite, Provider, Reading, Receipt, Result,
    Scratch, ZoneListing,
};
use actions::Actions;
use api::Api;
pub(crate) use kind::KIND;
use quorate_base::secret::Secret;
use quorate_rules::{DomainName, Record, RegionName, RrSet};
use sets::Set;

/// For how long Hetzner may still carry out a request after its connection was lost: an assumption.
const LONGEST_REQUEST: Duration = Duration::from_mins(2);
const LEAST_TTL: u32 = 60;
/// The most values of a record set.
const VALUES_LIMIT: usize = 50;
/// About how often a write asks whether its action has ended.
const QUESTIONS: u32 = 6;

/// How to reach a project.
#[derive(Debug, Clone)]
pub struct HetznerConfig {
    pub base_url: BaseUrl,
    pub token: Secret,
    /// How long each request may take.
    pub timeout: Duration,
}

/// The zones of one project.
#[derive(Debug)]
struct Hetzner {
    api: Api,
    listing: Listing,
    actions: Actions,
    default_ttls: ZoneCalls<(), Result<u32>>,
}

/// A record and its fence, as Hetzner has them.
struct Found {
    reading: Reading,
    set: Set,
}

impl Hetzner {
    fn new(config: &HetznerConfig, budget: Budget) -> Result<Self, String> {
        Ok(Self {
            api: Api::new(config, budget)?,
            listing: Listing::default(),
            actions: Actions::new(),
            default_ttls: ZoneCalls::new(Gathering::BRIEF),
        })
    }

    async fn find(&self, record: &Record) -> Result<Found> {
        require_dns(record)?;
        let zone = &record.zone;
        let set = match self
            .listing
            .read(&self.api, zone, SetKey::relative(record))
            .await?
        {
            Some(set) => cloud::decode(record, set)?,
            None => Set::default(),
        };
        let ttl = match set.ttl {
            None if set.exists() => {
                self.default_ttls
                    .of(zone)
                    .read_same(|| self.api.default_ttl(zone))
                    .await?
            }
            own => own.unwrap_or_default(),
        };
        Ok(Found {
            reading: set.reading(record, ttl)?,
            set,
        })
    }

    async fn send_write(
        &self,
        change: &ConditionalWrite,
        Found { set, .. }: Found,
    ) -> Result<Receipt> {
        let record = &change.record;
        let (zone, key) = (&record.zone, SetKey::relative(record));
        let (records, ttl) = (set.replacement(change), self.normalize(&change.rrset).ttl);
        let run = |request| self.actions.run(&self.api.client, record, request);
        if !set.exists() {
            let body =
                json!({ "name": key.name, "type": key.rtype, "ttl": ttl, "records": records });
            let id = run(Request::new(Method::POST, api::sets_path(zone)).body(body)).await?;
            return Ok(Receipt(format!(
                "Hetzner created the record set in action {id}"
            )));
        }
        let id = run(api::set_action(
            zone,
            &key,
            "set_records",
            json!({ "records": records }),
        ))
        .await?;
        let done = format!("Hetzner set the values in action {id}");
        if set.ttl == Some(ttl) {
            return Ok(Receipt(done));
        }
        let id = run(api::set_action(
            zone,
            &key,
            "change_ttl",
            json!({ "ttl": ttl }),
        ))
        .await
        .map_err(|error| error.after(&done))?;
        Ok(Receipt(format!("{done}, and the TTL in action {id}")))
    }
}

#[async_trait]
impl Provider for Hetzner {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn grade(&self) -> Grade {
        Grade::C
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    fn budget(&self) -> Option<&Budget> {
        Some(self.api.client.budget())
    }

    async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        cloud::zone_listing::hetzner(&self.api, zone).await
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
        match self.find(record).await {
            Ok(found) => cloud::findings(
                &api::DIALECT,
                record,
                permissions::check(&self.api, record, found).await,
            ),
            Err(error) => {
                cloud::unreadable(&self.api, record, SetKey::relative(record), &error).await
            }
        }
    }

    async fn check_region_values(
        &self,
        _: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        cloud::too_many_values(&api::DIALECT, VALUES_LIMIT, regions)
    }

    fn prices(&self, record: &Record) -> Prices {
        let read = self.listing.calls(&record.zone);
        Prices {
            read: Price {
                per_zone: read,
                per_record: 0,
            },
            // Actions end at different times, so not all records share the read that follows.
            switch: Price {
                per_zone: 3 * read + QUESTIONS,
                per_record: 2,
            },
        }
    }

    fn normalize(&self, wanted: &RrSet) -> RrSet {
        RrSet {
            ttl: wanted.ttl.max(LEAST_TTL),
            values: wanted.values.clone(),
        }
    }

    fn grants_whole_zones(&self) -> bool {
        true
    }

    fn keeps_fence_in_record(&self) -> bool {
        true
    }

    fn writes_name_together(&self) -> bool {
        true
    }

    fn fence_place(&self, record: &Record) -> String {
        format!("`[quorate …]` in the comments of {record}")
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        permissions::policy(records)
    }
}

#[async_trait]
impl Scratch for Hetzner {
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
        let request = Request::new(
            Method::DELETE,
            api::set_path(&record.zone, &SetKey::relative(record)),
        );
        self.actions
            .run(&self.api.client, record, request)
            .await
            .map(drop)
    }
}
