//! What every provider can do.

use std::{fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::budget::{Budget, CheckPrice, Prices};
use super::inspect::{Finding, Grant, subject};
use super::{ConditionalWrite, FenceReading, ProviderError, Reading, Result, ZoneListing};
use quorate_rules::{ClusterId, DomainName, FencingToken, Record, RegionName, RrSet, ServiceName};

/// How long each call to a provider may take, unless configured.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How strongly a provider refuses a stale write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Grade {
    /// The provider itself compares the whole old record and fence, and changes both or nothing.
    A,
    /// The provider refuses by the identity of the old record.
    B,
    /// The provider has no condition: a stale write is detected and undone, not refused.
    C,
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// What a provider answered to a successful write, for people and evidence: a change id or a serial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt(pub String);

/// One provider account or server.
#[async_trait]
pub trait Provider: Send + Sync + fmt::Debug {
    /// The `type` under which a node's configuration names this kind of provider.
    fn kind(&self) -> &'static str {
        "other"
    }

    /// How strongly it refuses a stale write.
    fn grade(&self) -> Grade;

    /// How long a write may still be carried out after it was sent.
    fn longest_request(&self) -> Duration;

    /// Reads the record and its fence from the provider itself, never from a cache.
    async fn read(&self, record: &Record) -> Result<Reading>;

    /// Writes once. The caller limits the time by dropping the future, which may leave the write indeterminate.
    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt>;

    /// The addresses and aliases of a zone. It only reads.
    async fn list_zone(&self, _: &DomainName) -> Result<ZoneListing> {
        let kind = self.kind();
        Err(ProviderError::transient(format!(
            "the type `{kind}` lists no zones"
        )))
    }

    /// The budget that pays for its calls; `None` for a server that limits nothing.
    fn budget(&self) -> Option<&Budget> {
        None
    }

    /// About how many calls the record needs. The budget plans with this, and counts the real ones.
    fn prices(&self, _: &Record) -> Prices {
        Prices::ONE_CALL_EACH
    }

    /// The calls of a node's regular checks of the record.
    fn check_price(&self, _: &Record) -> CheckPrice {
        CheckPrice::ONE_REFUSED_WRITE
    }

    /// Whether the records of one name can be written at the same time, although they share a fence.
    fn writes_name_together(&self) -> bool {
        false
    }

    /// Whether a write may expect what the record held some time ago. That needs grade A, a condition of nothing but values and
    /// fence, and no limit of calls.
    fn writes_without_read(&self) -> bool {
        false
    }

    /// How many switches in quick succession still read before they write.
    fn reads_before_burst(&self) -> usize {
        16
    }

    /// The values and TTL that the provider will publish for `wanted`: some raise a TTL. Readings and the nameservers'
    /// answers are compared with this.
    fn normalize(&self, wanted: &RrSet) -> RrSet {
        wanted.clone()
    }

    /// Whether a write of this record changes all or nothing.
    ///
    /// Where it does not, a leader that is lost between two steps leaves values of two regions in the record. Quorate
    /// treats such a mixture under its own fence as an interrupted switch and completes it.
    fn writes_atomically(&self, _: &Record) -> bool {
        true
    }

    /// Whether the record can have [parts](quorate_rules::Part): other values for a part of the traffic.
    fn supports_weights(&self, _: &Record) -> bool {
        false
    }

    /// Whether values and fence can be lost together, as when a load balancer restarts. Then a record without a fence is written
    /// again. Elsewhere a person may have created it again.
    fn forgets(&self) -> bool {
        false
    }

    /// Whether nameservers answer the record with its own values. It may rely on the last read of the record.
    fn publishes_values(&self, _: &Record) -> bool {
        true
    }

    /// How long its nameservers usually need to answer a write; `None` if nobody has said or measured that.
    fn publication_time(&self, _: &Record) -> Option<Duration> {
        None
    }

    /// Whether the fence of a DNS record is a part of its record set, and no TXT record.
    fn keeps_fence_in_record(&self) -> bool {
        false
    }

    /// Where the fence of a record is, in words for a person who must look at it or remove it.
    fn fence_place(&self, record: &Record) -> String {
        record.fence_place()
    }

    /// Whether the fence of this record is a TXT record that [`Self::delete_fence`] can delete.
    fn deletes_fence(&self, _: &Record) -> bool {
        false
    }

    /// Reads only the fence. That may work where the record cannot be read.
    async fn read_fence(&self, record: &Record) -> Result<FenceReading> {
        Ok(self.read(record).await?.fence)
    }

    /// Deletes the fence if it still is `expected`, as strictly as the grade allows. It never touches the record's values.
    async fn delete_fence(&self, record: &Record, _expected: &FencingToken) -> Result<()> {
        let message = format!("Quorate cannot delete {}", self.fence_place(record));
        Err(ProviderError::permanent(
            message,
            "delete it at the provider",
        ))
    }

    /// The same provider, with every request naming this service; `None` if requests name no service. Call
    /// [`for_service`] instead.
    fn for_service(&self, _: &ServiceName) -> Option<Arc<dyn Provider>> {
        None
    }

    /// What `quoratectl provider test` needs; `None` where Quorate cannot create a record and remove it again.
    fn scratch(self: Arc<Self>) -> Option<Arc<dyn super::Scratch>> {
        None
    }

    /// Checks **without changing anything** whether the credentials may switch the record. It sends requests that only
    /// read, or requests that the provider must reject whatever its permissions are. Limited in time like a read.
    ///
    /// The findings have the subjects of [`inspect::subject`](super::inspect::subject): `CREDENTIALS` (does the
    /// provider know them?), `CLOCK` (where it checks one), `ZONE` (does it serve the zone?) and `PERMISSIONS` (one
    /// finding for each permission that a switch needs: record, fence, publication). Use [`Finding::unknown`] for what
    /// only a write can show, with a hint how to find out. Use [`Finding::fail`] for a missing permission, with a hint
    /// that names what to grant. The caller compares the record, its TTL and its fence itself, from [`Self::read`].
    async fn check_permissions(&self, _: &Record) -> Vec<Finding> {
        let hint = "compare what was granted with `quoratectl provider policy TYPE --zone ZONE --record NAME:TYPE`";
        vec![Finding::unknown(
            subject::PERMISSIONS,
            "only a write can show them",
            hint,
        )]
    }

    /// Whether only an edit of a real DNS record proves that the credentials may write. See [`Self::edit_scratch_record`].
    fn hides_rights(&self) -> bool {
        false
    }

    /// Creates, changes and deletes a scratch record in the zone of this record, and publishes nothing. Only a confirmed leader may
    /// call this (invariant 2). A refusal of the provider is a finding that fails; any other trouble is an error.
    async fn edit_scratch_record(&self, _: &Record, _: &ClusterId) -> Result<Option<Finding>> {
        Ok(None)
    }

    /// When the credentials end. `None` if they do not, or the provider does not tell.
    async fn credentials_end(&self) -> Option<OffsetDateTime> {
        None
    }

    /// Checks **without changing anything** whether the record can have every region's values. Only the provider knows
    /// the names of a pool's members, and a switch is too late to find a typing error. The findings have the subject
    /// [`VALUES`](super::inspect::subject::VALUES); there are none where any value of the right type can be written.
    async fn check_region_values(&self, _: &Record, _: &[(RegionName, RrSet)]) -> Vec<Finding> {
        vec![]
    }

    /// Whether credentials may change all records of a zone, or none. Then a refusal of one record fails the zone.
    fn grants_whole_zones(&self) -> bool {
        false
    }

    /// The least that these credentials must be allowed for these records and their fences, as text to paste. All
    /// records are this provider's. Empty where the provider has no such policies.
    fn policy(&self, _: &[Record]) -> Vec<Grant> {
        vec![]
    }
}

/// The provider with every request naming this service, where its requests name one.
pub fn for_service(provider: &Arc<dyn Provider>, service: &ServiceName) -> Arc<dyn Provider> {
    provider
        .for_service(service)
        .unwrap_or_else(|| provider.clone())
}
