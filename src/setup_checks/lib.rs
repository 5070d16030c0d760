//! Whether a visitor would be served after a failover. `service init`, the preview, the drill and each node's hourly round make
//! the same checks. None of them writes anything, moves traffic or holds a switch.
//!
//! | file | question |
//! |---|---|
//! | `delegation` | Do the nameservers that the world asks get the provider's changes? |
//! | `records` | Would another record of the name keep a client at the old region? |
//! | `standby` | Does each address of each standby serve each name, now and next week? |
//! | `probes` | Would the probes see this region fail, and only this one? |
//! | `expiry` | Will the provider's credentials still work next week? |
//! | `forwarding` | Do the web servers forward their visitors? That is optional, and no part of the hourly round |
//!
//! A node checks its right to write in `node/record_checks`, and its channels in `node/sending.rs`. Only the leader makes the check
//! `write`, in `leader/scratch_edits.rs`.

mod cache;
mod delegation;
mod dns;
mod expiry;
mod forwarding;
mod obstacles;
pub mod probes;
mod records;
mod site;
mod standby;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use time::OffsetDateTime;
use tokio::time::{Instant, timeout};

use self::cache::Cache;
pub use self::dns::{NoDns, PublicDns};
pub use self::forwarding::{Hop, HopResult};
pub use self::obstacles::Obstacle;
use self::site::Sites;
pub use self::standby::visitors_alias;
use quorate_base::dns::nameservers::delegation::ZoneCopy;
use quorate_probe::Client;
use quorate_providers::inspect::Inspectors;
use quorate_rules::{
    DomainName, ProviderName, RegionName, Service, SetupCheck, SetupFinding, SetupOutcome,
};

/// For how long the services of a zone share its check.
const ZONE_AGE: Duration = Duration::from_secs(4);
/// For how long they share what a provider says about its credentials.
const CREDENTIALS_AGE: Duration = Duration::from_hours(1);

/// Makes the checks from this machine.
pub struct Checker {
    prober: Arc<Client>,
    dns: Arc<dyn PublicDns>,
    providers: Inspectors,
    delegations: Cache<DomainName, Result<Option<Vec<ZoneCopy>>, String>>,
    provider_copies: Cache<(ProviderName, DomainName), Vec<ZoneCopy>>,
    lags: delegation::Lags,
    /// With the number of the provider's reloads.
    credentials: Cache<(ProviderName, u64), Option<OffsetDateTime>>,
}

/// What to check.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    pub service: &'a Service,
    /// The regions that are known to be down. They are not asked.
    pub dead: &'a BTreeSet<RegionName>,
    /// Whether a person waits, who may just have mended something. No earlier result serves then.
    pub is_fresh: bool,
    pub time_limit: Duration,
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Checked {
    /// At most one for each check and region.
    pub findings: Vec<SetupFinding>,
    /// Whether a region was left out, because it is down or a probe of it has failed.
    pub is_partial: bool,
}

impl Checker {
    pub fn new(prober: Arc<Client>, dns: Arc<dyn PublicDns>, providers: Inspectors) -> Self {
        Self {
            prober,
            dns,
            providers,
            delegations: Cache::default(),
            provider_copies: Cache::default(),
            lags: delegation::Lags::default(),
            credentials: Cache::default(),
        }
    }

    /// Makes each check that the service has not waived.
    pub fn check<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Checked> {
        self.make_checks(request).boxed()
    }

    async fn make_checks(&self, request: Request<'_>) -> Checked {
        let Request { service, .. } = request;
        let began = Instant::now();
        let max_age = |usual| {
            if request.is_fresh {
                Duration::ZERO
            } else {
                usual
            }
        };
        let sites = Sites::visit(&self.prober, service, request.dead).shared();

        let make = async |check| match check {
            SetupCheck::Delegation => self.check_delegation(service, max_age(ZONE_AGE)).await,
            SetupCheck::Records => self.check_records(service).await,
            SetupCheck::Standby => self.check_standbys(service, &sites.clone().await).await,
            SetupCheck::Probes => self.check_probes(service, &sites.clone().await).await,
            SetupCheck::Write => vec![],
            SetupCheck::Expiry => self.check_expiry(service, max_age(CREDENTIALS_AGE)).await,
        };
        let wanted = SetupCheck::ALL
            .into_iter()
            .filter(|check| !service.policy.waived_checks.contains(check));
        let checks = wanted.map(async |check| {
            let left = request.time_limit.saturating_sub(began.elapsed());
            let found = timeout(left, Box::pin(make(check))).await;
            let found =
                found.unwrap_or_else(|_| vec![Found::unknown("it got no answer in time", "")]);
            found.into_iter().map(move |found| found.of(check))
        });
        let mut findings: Vec<_> = join_all(checks).await.into_iter().flatten().collect();

        findings.sort_by(|a, b| (a.subject(), b.outcome).cmp(&(b.subject(), a.outcome)));
        findings.dedup_by(|later, first| later.subject() == first.subject());
        Checked {
            findings,
            is_partial: sites.peek().is_some_and(Sites::is_partial),
        }
    }
}

/// A finding, before it has the name of its check.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Found {
    outcome: SetupOutcome,
    region: Option<RegionName>,
    detail: String,
    hint: String,
}

impl Found {
    fn new(outcome: SetupOutcome, detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self {
            outcome,
            region: None,
            detail: detail.into(),
            hint: hint.into(),
        }
    }

    fn failed(detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::new(SetupOutcome::Failed, detail, hint)
    }

    fn unknown(detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::new(SetupOutcome::Unknown, detail, hint)
    }

    fn about(self, region: &RegionName) -> Self {
        Self {
            region: Some(region.clone()),
            ..self
        }
    }

    fn of(self, check: SetupCheck) -> SetupFinding {
        SetupFinding {
            check,
            region: self.region,
            outcome: self.outcome,
            detail: self.detail,
            hint: self.hint,
        }
    }
}
