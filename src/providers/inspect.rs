//! What a provider check can find out without changing anything, and the permissions to ask for.
//!
//! A drill and `quoratectl provider check` get an [`Inspector`] instead of a provider. It has no way to write, so
//! nothing that is built on it can write either.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use tokio::time::timeout;

use super::budget::{Budget, CheckPrice, Plan, cost_finding};
use super::{Configured, Grade, ProviderError, Providers, Reading, Result, ZoneListing};
use crate::zone_listing::CALLS_LIMIT;
use quorate_rules::{
    DomainName, ProviderName, Record, RegionName, RrSet, RuleOutcome, Service, ServiceName,
    clock_difference,
};

/// How long the listing of a zone may take: `quoratectl` waits 10 s.
const LISTING_TIMEOUT: Duration = Duration::from_secs(8);
const ASK_AGAIN: &str = "ask again; if only this node finds it so, look at its network, else at the provider's status page";

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// What was checked: one of [`subject`], or a word of the provider's own.
    pub subject: Cow<'static, str>,
    /// Whether a switch can rely on it. Unknown where only a write can show it.
    pub outcome: RuleOutcome,
    /// What was found, in words and figures. Never a credential, nor a part of one.
    pub detail: String,
    /// What to do about it; empty when nothing is to be done.
    pub hint: String,
}

/// The subjects that every provider's findings share.
pub mod subject {
    /// The node has the provider's credentials, and the provider knows them.
    pub const CREDENTIALS: &str = "credentials";
    /// The two clocks agree as far as the provider demands.
    pub const CLOCK: &str = "clock";
    /// The provider serves the zone.
    pub const ZONE: &str = "zone";
    /// The record exists.
    pub const RECORD: &str = "record";
    /// The provider has what the regions' values name.
    pub const VALUES: &str = "values";
    /// The provider publishes the TTL that the service file asks for.
    pub const TTL: &str = "ttl";
    /// The fence is ours, or there is none yet.
    pub const FENCE: &str = "fence";
    /// The credentials may change the record and its fence.
    pub const PERMISSIONS: &str = "permissions";
    /// The account has enough calls left for a failover.
    pub const CALLS: &str = "calls";
    /// What the regular checks of the nodes cost.
    pub const CHECKS: &str = "checks";
}

impl Finding {
    /// The provider accepted what it must refuse, so the check shows nothing.
    pub(super) fn bug(subject: &'static str, detail: &'static str) -> Self {
        Self::unknown(subject, detail, "report this as a bug")
    }

    /// A switch can rely on it.
    pub fn pass(subject: impl Into<Cow<'static, str>>, detail: impl Into<String>) -> Self {
        Self {
            subject: subject.into(),
            outcome: RuleOutcome::Pass,
            detail: detail.into(),
            hint: String::new(),
        }
    }

    /// It would stop a switch.
    pub fn fail(
        subject: impl Into<Cow<'static, str>>,
        detail: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        Self {
            subject: subject.into(),
            outcome: RuleOutcome::Fail,
            detail: detail.into(),
            hint: hint.into(),
        }
    }

    /// The check could not tell; the hint says how a person can find out.
    pub fn unknown(
        subject: impl Into<Cow<'static, str>>,
        detail: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        Self {
            subject: subject.into(),
            outcome: RuleOutcome::Unknown,
            detail: detail.into(),
            hint: hint.into(),
        }
    }

    /// A check that ended with an error: a permanent one fails, any other leaves the outcome unknown.
    pub fn from_error(subject: impl Into<Cow<'static, str>>, error: &ProviderError) -> Self {
        match error {
            ProviderError::Permanent { message, hint } => Self::fail(subject, message, hint),
            other => Self::inconclusive(subject, other.to_string()),
        }
    }

    /// The provider gave no answer, or one that proves nothing. Another attempt may tell.
    pub fn inconclusive(subject: impl Into<Cow<'static, str>>, detail: impl Into<String>) -> Self {
        Self::unknown(subject, detail, ASK_AGAIN)
    }

    /// Whether it is unknown for now, unlike a right that only a write can show.
    pub fn is_inconclusive(&self) -> bool {
        self.outcome == RuleOutcome::Unknown && self.hint == ASK_AGAIN
    }

    /// Compares the clock of `server` with this node's. A difference above `limit` seconds fails. From half of `limit`,
    /// the finding passes with the hint.
    pub fn clock(server: &str, seconds_ahead: i64, limit: u64, hint: &str) -> Self {
        let (seconds, detail) = (
            seconds_ahead.unsigned_abs(),
            clock_difference(server, seconds_ahead),
        );
        if seconds > limit {
            return Self::fail(subject::CLOCK, detail, hint);
        }
        let hint = if seconds > limit / 2 { hint } else { "" };
        Self {
            hint: hint.to_owned(),
            ..Self::pass(subject::CLOCK, detail)
        }
    }
}

/// A part of the least-privilege policy: what to paste, and where.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// Where to paste it: `named.conf, in the zone's block`.
    pub place: String,
    /// What to paste or open there.
    pub text: String,
}

/// The zones of some records, each once and in order.
pub(super) fn zones<'r>(records: impl IntoIterator<Item = &'r Record>) -> BTreeSet<&'r DomainName> {
    records.into_iter().map(|record| &record.zone).collect()
}

/// A provider that can be read and checked, but not written to.
#[derive(Debug, Clone)]
pub struct Inspector(Configured);

/// The configured providers, read-only.
#[derive(Debug, Clone)]
pub struct Inspectors(Providers);

/// Wraps the providers so that callers cannot write.
pub fn read_only(providers: &Providers) -> Inspectors {
    Inspectors(providers.clone())
}

impl Inspectors {
    pub fn get(&self, name: &ProviderName) -> Option<Inspector> {
        self.0.get(name).map(Inspector)
    }

    pub fn names(&self) -> impl Iterator<Item = &ProviderName> {
        self.0.names()
    }

    /// The budget that pays for the provider's calls, if it has one.
    pub fn budget(&self, name: &ProviderName) -> Option<Budget> {
        self.0.get(name)?.budget().cloned()
    }

    /// What the regular checks of so many nodes cost there; `None` if none of the records is this provider's.
    pub fn check_cost(
        &self,
        name: &ProviderName,
        records: &[&Record],
        nodes: usize,
    ) -> Option<Finding> {
        cost_finding(&self.0, name, records, nodes)
    }

    /// As [`Plan::of_accounts`].
    pub fn plans<'s>(&self, services: impl IntoIterator<Item = &'s Service>) -> Vec<Plan> {
        Plan::of_accounts(&self.0, services)
    }
}

impl Inspector {
    /// As [`super::for_service`].
    #[must_use]
    pub fn for_service(&self, service: &ServiceName) -> Self {
        Self(self.0.for_service(service))
    }

    pub fn budget(&self) -> Option<&Budget> {
        self.0.budget()
    }

    pub fn check_every(&self) -> Duration {
        self.0.check_every()
    }

    pub fn reloads(&self) -> u64 {
        self.0.reloads()
    }

    pub fn check_price(&self, record: &Record) -> CheckPrice {
        self.0.check_price(record)
    }

    pub fn writes_atomically(&self, record: &Record) -> bool {
        self.0.writes_atomically(record)
    }

    pub fn grants_whole_zones(&self) -> bool {
        self.0.grants_whole_zones()
    }

    pub fn supports_weights(&self, record: &Record) -> bool {
        self.0.supports_weights(record)
    }

    pub fn fence_place(&self, record: &Record) -> String {
        self.0.fence_place(record)
    }

    pub fn deletes_fence(&self, record: &Record) -> bool {
        self.0.deletes_fence(record)
    }

    pub fn keeps_fence_in_record(&self) -> bool {
        self.0.keeps_fence_in_record()
    }

    pub fn kind(&self) -> &'static str {
        self.0.kind()
    }

    pub fn grade(&self) -> Grade {
        self.0.grade()
    }

    pub fn publication_time(&self, record: &Record) -> Option<Duration> {
        self.0.publication_time(record)
    }

    pub fn longest_request(&self) -> Duration {
        self.0.longest_request()
    }

    pub fn publishes_values(&self, record: &Record) -> bool {
        self.0.publishes_values(record)
    }

    pub fn normalize(&self, wanted: &RrSet) -> RrSet {
        self.0.normalize(wanted)
    }

    pub async fn read(&self, record: &Record) -> Result<Reading> {
        self.0.read(record).await
    }

    pub async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        let usage = self.0.budget().and_then(Budget::usage);
        // A short limit only spaces the calls, and is never used up.
        let lacks_calls = usage
            .is_some_and(|usage| !usage.limit.is_short() && (usage.room as usize) < CALLS_LIMIT);
        if lacks_calls {
            return Err(ProviderError::transient(
                "the account's other calls are kept for a failover".to_owned(),
            ));
        }
        let listing = timeout(LISTING_TIMEOUT, self.0.list_zone(zone)).await;
        listing.unwrap_or_else(|_| {
            Err(ProviderError::transient(
                "the provider took too long".to_owned(),
            ))
        })
    }

    pub async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        self.0.check_permissions(record).await
    }

    pub async fn credentials_end(&self) -> Option<OffsetDateTime> {
        self.0.credentials_end().await
    }

    pub async fn check_region_values(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        self.0.check_region_values(record, regions).await
    }

    pub fn policy(&self, records: &[Record]) -> Vec<Grant> {
        self.0.policy(records)
    }
}
