//! Amazon Route 53. Grade A: one change batch deletes exactly what was read and creates the new record sets. Route 53
//! applies all of a batch or nothing.
//!
//! ```text
//! DELETE old record set ─┐
//! CREATE new record set  ├─ one ChangeResourceRecordSets: a DELETE must match name, type, TTL and every value
//! DELETE old fence       │
//! CREATE new fence      ─┘
//! ```
//!
//! * Never UPSERT: it has no condition, and a late one would overwrite a newer one (invariant 6).
//! * A record set with a routing policy (weighted, latency, …) is one of several with its name. Quorate changes the one
//!   with the configured set identifier. It keeps the weight, the health check and everything else, and leaves the
//!   others alone.
//! * The steps of a rollout make two weighted record sets of a simple one, with the identifiers `quorate-1` and `quorate-2`. The last step
//!   makes it simple again.
//! * An alias (`alias:ZONE:NAME`) is a value like any other. It has no TTL. `EvaluateTargetHealth` stays as it is: the
//!   quorum decides whether the target is healthy.
//! * After the batch, the provider waits for a limited time until the change is INSYNC on all of Route 53's
//!   nameservers. The receipt says when. If no answer comes, that is no error of the write.
//!
//! An account has ten requests a second for everything. So records of one zone that wait to be read or written share requests
//! (`batch`).
//!
//! It never sends a batch twice (the SDK's own retries are off). The change counts before it is INSYNC: if the leader
//! steps down while it waits, its successor reads the change.

mod batch;
pub(crate) mod entry;
pub(crate) mod errors;
mod impossible_batch;
mod kind;
mod partition;
mod permissions;
pub(crate) mod protections;
mod scratch;
mod values;
mod zone_listing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use aws_sdk_route53::Client;
use aws_sdk_route53::config::Builder as Config;
use aws_sdk_route53::types::{
    Change as SetChange, ChangeAction, ChangeStatus, HostedZoneConfig, ResourceRecordSet, RrType,
};
use tokio::sync::OnceCell;

use super::http::CallKind;
use super::shared_calls::{Gathering, SharedCalls, ZoneCalls};
use super::{
    ConditionalWrite, FenceReading, Finding, Grade, Grant, Provider, ProviderError, Reading,
    Receipt, Result, Scratch, ZoneListing,
};
use crate::budget::{Budget, CheckPrice, Price, Prices};
use crate::conditional_write::require_fence;
use batch::{Changes, SentBatch, SetName, Sets};
use errors::ROUTE53;
pub(crate) use kind::KIND;
pub use partition::Partition;
pub use permissions::policy;
use protections::Protection;
use quorate_aws::{Access, Clock, Settings};
use quorate_rules::{DomainName, FencingToken, Record, RecordValue, RegionName, RrSet};

/// Hosted zones per page, and the most pages that are read: an account has at most 500 zones unless it asked for more.
const ZONES: i32 = 100;
const ZONE_PAGES: i32 = 5;
/// Route 53 stores a batch when it accepts it. Only the propagation to the nameservers happens later.
const LONGEST_REQUEST: Duration = Duration::from_mins(1);

/// How to reach an account.
#[derive(Debug, Clone)]
pub struct Route53Config {
    pub aws: Settings,
    pub partition: Partition,
    /// The ids of zones, by name. Others are looked up, which needs one more permission.
    pub hosted_zones: BTreeMap<DomainName, String>,
    /// Which record set is ours where there are several under a name.
    pub set_identifier: Option<String>,
    /// How long each call may take.
    pub timeout: Duration,
    /// How long a change is followed until it is INSYNC.
    pub insync_within: Duration,
}

impl Route53Config {
    /// The default of `insync_within`. Route 53 usually needs up to 60 s.
    pub const INSYNC_WITHIN: Duration = Duration::from_secs(60);
}

/// One AWS account.
#[derive(Debug)]
pub struct Route53 {
    access: Access,
    client: OnceCell<Client>,
    clock: Clock,
    hosted_zones: Mutex<BTreeMap<DomainName, String>>,
    config: Route53Config,
    budget: Budget,
    lookups: ZoneCalls<(), Result<BTreeSet<String>>>,
    protections: ZoneCalls<(), Result<Arc<[Protection]>>>,
    reads: SharedCalls<[SetName; 2], Result<[Sets; 2]>>,
    writes: SharedCalls<Changes, Result<Arc<SentBatch>>>,
    /// What was read last, for the write that depends on it.
    last_read: Mutex<BTreeMap<Record, CurrentSets>>,
}

/// The record sets of a record and its fence, as Route 53 has them.
#[derive(Debug, Clone)]
struct CurrentSets {
    reading: Reading,
    /// Several while a rollout divides the traffic.
    sets: Vec<ResourceRecordSet>,
    fence: Option<ResourceRecordSet>,
}

impl Route53 {
    /// Does not connect.
    #[must_use]
    pub fn new(config: &Route53Config) -> Self {
        Self {
            access: Access::new(config.aws.clone()),
            client: OnceCell::new(),
            clock: Clock::default(),
            hosted_zones: Mutex::new(config.hosted_zones.clone()),
            config: config.clone(),
            budget: Budget::default(),
            lookups: ZoneCalls::new(Gathering::BRIEF),
            protections: ZoneCalls::new(Gathering::BRIEF),
            reads: SharedCalls::new(Gathering::BRIEF),
            writes: SharedCalls::new(Gathering::BRIEF),
            last_read: Mutex::default(),
        }
    }

    /// Pays its calls from this budget.
    #[must_use]
    pub fn with_budget(mut self, budget: Budget) -> Self {
        self.budget = budget;
        self
    }

    async fn client(&self) -> &Client {
        let make = || async {
            let config = Config::from(
                &self
                    .access
                    .config(self.config.partition.region, self.config.timeout)
                    .await,
            );
            Client::from_conf(config.interceptor(self.clock.clone()).build())
        };
        Box::pin(self.client.get_or_init(make)).await
    }

    fn known_zone(&self, zone: &DomainName) -> Option<String> {
        self.hosted_zones
            .lock()
            .expect("nobody panics with the lock")
            .get(zone)
            .cloned()
    }

    /// The id of the one public hosted zone of this name.
    async fn zone_id(&self, zone: &DomainName) -> Result<String> {
        if let Some(id) = self.known_zone(zone) {
            return Ok(id);
        }
        let ids = self
            .lookups
            .of(zone)
            .read_same(|| Box::pin(self.public_zones(zone)))
            .await?;
        let (Some(id), 1) = (ids.first(), ids.len()) else {
            return Err(ProviderError::permanent(
                format!(
                    "Route 53 has {} public hosted zones named {zone}",
                    ids.len()
                ),
                format!("name the right one: hosted_zones = {{ \"{zone}\" = \"Z…\" }}"),
            ));
        };
        self.hosted_zones
            .lock()
            .expect("nobody panics with the lock")
            .insert(zone.clone(), id.clone());
        Ok(id.clone())
    }

    /// The ids of all public hosted zones of this name. Route 53 lists zones by name from this one on, [`ZONES`] at a
    /// time, with private ones of the same name between them.
    async fn public_zones(&self, zone: &DomainName) -> Result<BTreeSet<String>> {
        let (mut ids, mut next) = (BTreeSet::new(), None);
        for _ in 0..ZONE_PAGES {
            let call = self
                .client()
                .await
                .list_hosted_zones_by_name()
                .dns_name(zone.as_str())
                .max_items(ZONES);
            let answer = ROUTE53
                .call(
                    &self.budget,
                    "ListHostedZonesByName",
                    CallKind::Read,
                    call.set_hosted_zone_id(next).send(),
                )
                .await?;
            let of_name = answer
                .hosted_zones()
                .iter()
                .filter(|found| entry::is_name(found.name(), zone));
            let public =
                of_name.filter(|found| !found.config().is_some_and(HostedZoneConfig::private_zone));
            ids.extend(public.map(|found| entry::bare_id(found.id()).to_owned()));
            next = answer.next_hosted_zone_id().map(str::to_owned);
            let goes_on = answer
                .next_dns_name()
                .is_some_and(|name| entry::is_name(name, zone))
                && next.is_some();
            if !(answer.is_truncated() && goes_on) {
                return Ok(ids);
            }
        }
        Err(ProviderError::permanent(
            format!(
                "Route 53 has more than {} hosted zones named {zone}",
                ZONE_PAGES * ZONES
            ),
            format!("name the right one: hosted_zones = {{ \"{zone}\" = \"Z…\" }}"),
        ))
    }

    /// Reads the record sets of a record and its fence.
    async fn find(&self, record: &Record) -> Result<CurrentSets> {
        self.select(record, self.list(record).await?)
    }

    /// All record sets with the record's name and type, and those with its fence's.
    async fn list(&self, record: &Record) -> Result<[Sets; 2]> {
        let rtype = entry::rr_type(record)?;
        let zone = self.zone_id(&record.zone).await?;
        let names = [
            SetName {
                zone: zone.clone(),
                name: record.name.clone(),
                rtype,
            },
            SetName {
                zone,
                name: record.fence_name(),
                rtype: RrType::Txt,
            },
        ];
        self.reads
            .read(names, |names| self.read_together(names))
            .await
    }

    /// Picks the sets that Quorate switches. An error is about this record alone.
    fn select(&self, record: &Record, [sets, fences]: [Sets; 2]) -> Result<CurrentSets> {
        let sets = entry::ours(record, sets, self.config.set_identifier.as_deref())?;
        let rrset = entry::whole(record, &sets)?;
        // Quorate never writes a fence with a routing policy.
        let texts: Vec<String> = fences.iter().flat_map(entry::texts).collect();
        let fence = match &fences[..] {
            [fence] if fence.set_identifier().is_none() => FenceReading::from_texts(texts),
            [] => FenceReading::Absent,
            _ => FenceReading::Unreadable(texts),
        };
        Ok(CurrentSets {
            reading: Reading { rrset, fence },
            sets,
            fence: fences.into_iter().next(),
        })
    }

    /// The changes that replace exactly what was found.
    fn changes(&self, change: &ConditionalWrite, found: &CurrentSets) -> Result<Vec<SetChange>> {
        let identifier = self.config.set_identifier.as_deref();
        let sets = entry::sets(
            &change.record,
            &change.rrset,
            found.sets.first(),
            identifier,
        )?;
        let fence = entry::fence(
            &change.record,
            &change.fence.to_string(),
            change.record.ttl.max(1),
        )?;
        let mut changes = vec![];
        let has_condition = change.condition().is_some();
        for old in found
            .sets
            .iter()
            .chain(&found.fence)
            .filter(|_| has_condition)
        {
            changes.push(entry::change(ChangeAction::Delete, old)?);
        }
        for new in sets.iter().chain([&fence]) {
            changes.push(entry::change(
                if has_condition {
                    ChangeAction::Create
                } else {
                    ChangeAction::Upsert
                },
                new,
            )?);
        }
        Ok(changes)
    }

    /// The changes of a write, if the record is as it expects.
    async fn prepare(&self, change: &ConditionalWrite) -> Result<Changes> {
        change.check_values(|value| !matches!(value, RecordValue::Member(_)))?;
        let record = &change.record;
        // The batch must name TTLs and routing policies, which a reading does not have. Route 53 itself refuses it if somebody
        // wrote since that reading.
        let last_read = self
            .last_read
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(record);
        let found = match last_read.filter(|found| found.reading == change.expected) {
            Some(found) => found,
            None => self.find(record).await?,
        };
        change.require_condition(&found.reading)?;
        let zone = self.zone_id(&record.zone).await?;
        Ok(Changes {
            zone,
            comment: format!("quorate {}", change.fence),
            sets: self.changes(change, &found)?,
        })
    }

    async fn send_with_others(&self, changes: Changes) -> Result<Arc<SentBatch>> {
        self.writes
            .write(changes, |changes| self.write_together(changes))
            .await
    }

    /// Waits until a change is INSYNC on all nameservers, or the time is over.
    async fn follow(&self, id: &str) -> String {
        let client = self.client().await;
        let is_insync = || async move {
            let answer = ROUTE53
                .call(
                    &self.budget,
                    "GetChange",
                    CallKind::Read,
                    client.get_change().id(id).send(),
                )
                .await?;
            Ok(answer
                .change_info()
                .is_some_and(|info| *info.status() == ChangeStatus::Insync))
        };
        ROUTE53
            .follow_change(
                &self.budget,
                ["PENDING", "INSYNC"],
                self.config.insync_within,
                is_insync,
            )
            .await
    }
}

impl Route53 {
    /// Route 53 refuses the whole change if one of these sets is not exactly as given.
    async fn delete_sets(
        &self,
        record: &Record,
        sets: &[ResourceRecordSet],
        comment: &str,
    ) -> Result<()> {
        let sets = sets
            .iter()
            .map(|set| entry::change(ChangeAction::Delete, set));
        let changes = Changes {
            sets: sets.collect::<Result<_>>()?,
            zone: self.zone_id(&record.zone).await?,
            comment: comment.to_owned(),
        };
        self.send_with_others(changes).await.map(drop)
    }
}

#[async_trait]
impl Provider for Route53 {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn budget(&self) -> Option<&Budget> {
        Some(&self.budget)
    }

    fn deletes_fence(&self, _: &Record) -> bool {
        true
    }

    async fn delete_fence(&self, record: &Record, expected: &FencingToken) -> Result<()> {
        let found = self.find(record).await?;
        require_fence(record, expected, &found.reading.fence)?;
        self.delete_sets(
            record,
            found.fence.as_slice(),
            "quorate: a marker is not needed any more",
        )
        .await
    }

    fn scratch(self: Arc<Self>) -> Option<Arc<dyn Scratch>> {
        Some(self)
    }

    fn prices(&self, _: &Record) -> Prices {
        Prices {
            read: Price {
                per_zone: 1,
                per_record: 0,
            },
            switch: Price {
                per_zone: 4,
                per_record: 0,
            },
        }
    }

    /// A read, the list of protections and a batch. An alias takes another batch for each standby, of which this counts one.
    fn check_price(&self, record: &Record) -> CheckPrice {
        let last_read = self
            .last_read
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let set = last_read.get(record).and_then(|found| found.sets.first());
        let aliases = u32::from(set.is_some_and(|set| set.alias_target().is_some()));
        let health_checks = u32::from(set.is_some_and(|set| set.health_check_id().is_some()));
        CheckPrice {
            read: 1,
            rights: 3 + aliases + health_checks,
            refused_writes: 1 + aliases,
        }
    }

    /// One batch has A, AAAA and their fence. One after the other, the second would wait until the first is INSYNC.
    fn writes_name_together(&self) -> bool {
        true
    }

    fn grade(&self) -> Grade {
        Grade::A
    }

    /// Usually within that time, says AWS.
    fn publication_time(&self, _: &Record) -> Option<Duration> {
        Some(Duration::from_mins(1))
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    /// An alias has no TTL. Addresses that share the traffic with one keep theirs.
    fn normalize(&self, wanted: &RrSet) -> RrSet {
        let values: Vec<_> = wanted
            .parts()
            .into_iter()
            .flat_map(|part| part.values)
            .collect();
        let is_alias = |value: &RecordValue| matches!(value, RecordValue::Alias(_));
        let has_only_aliases = !values.is_empty() && values.iter().all(is_alias);
        RrSet {
            ttl: if has_only_aliases { 0 } else { wanted.ttl },
            values: wanted.values.clone(),
        }
    }

    fn publishes_values(&self, _: &Record) -> bool {
        // A routing policy chooses among several sets, and the others are not Quorate's.
        self.config.set_identifier.is_none()
    }

    /// With a set identifier, the operator manages the weights.
    fn supports_weights(&self, record: &Record) -> bool {
        record.rtype.is_in_dns() && self.config.set_identifier.is_none()
    }

    async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        Box::pin(self.list_names(zone)).await
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        let found = self.find(record).await?;
        let reading = found.reading.clone();
        self.last_read
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(record.clone(), found);
        Ok(reading)
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        self.permission_findings(record).await
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        let reads_health_checks = self.config.set_identifier.is_some();
        policy(
            self.config.partition,
            &|zone| self.known_zone(zone),
            reads_health_checks,
            records,
        )
    }

    async fn check_region_values(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        self.value_findings(record, regions).await
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        let changes = self.prepare(change).await?;
        let batch = self.send_with_others(changes).await?;
        let status = batch.status.get_or_init(|| self.follow(&batch.id)).await;
        Ok(batch.receipt(status))
    }
}
