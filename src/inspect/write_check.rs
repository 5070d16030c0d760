//! Whether this node could write a record in a failover. These are the findings of a drill that depend on the node and the provider.

use tokio::time::timeout;

use super::{InspectContext, RECORD_TIMEOUT};
use quorate_providers::inspect::Inspector;
use quorate_providers::{Finding, subject};
use quorate_rules::{Record, RegionName, RrSet, RuleOutcome, ServiceName, clean};

/// Why it could not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteFailure {
    /// Without the name of the record: other records of the zone may fail alike.
    pub why: String,
    pub cause: Cause,
}

/// What a failure says of the other records of the zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The provider refuses this record.
    Record,
    /// It would refuse the others too.
    Zone,
    /// It gave no answer, or one that proves nothing.
    NoAnswer,
}

impl WriteFailure {
    fn new(why: &str, cause: Cause) -> Self {
        Self {
            why: clean(why),
            cause,
        }
    }
}

impl InspectContext {
    /// Checks route, credentials, clock and zone with a read.
    pub async fn check_read(
        &self,
        service: &ServiceName,
        record: &Record,
    ) -> Result<(), WriteFailure> {
        let inspector = self.required_inspector(service, record)?;
        in_time(read(&inspector, record)).await
    }

    /// Checks the permissions too. `standbys` are the values that a failover would write.
    pub async fn check_write(
        &self,
        service: &ServiceName,
        record: &Record,
        standbys: &[(RegionName, RrSet)],
    ) -> Result<(), WriteFailure> {
        let inspector = self.required_inspector(service, record)?;
        in_time(check_in_full(&inspector, record, standbys)).await
    }

    fn required_inspector(
        &self,
        service: &ServiceName,
        record: &Record,
    ) -> Result<Inspector, WriteFailure> {
        self.inspector(Some(service), record).ok_or_else(|| {
            let missing = self.missing_provider(&record.provider);
            WriteFailure::new(&missing.detail, Cause::Zone)
        })
    }
}

/// As [`InspectContext::check_write`], without a time limit.
pub async fn check_in_full(
    inspector: &Inspector,
    record: &Record,
    standbys: &[(RegionName, RrSet)],
) -> Result<(), WriteFailure> {
    read(inspector, record).await?;
    if inspector.check_price(record).rights == 0 {
        return Ok(());
    }
    let (rights, values) = tokio::join!(
        inspector.check_permissions(record),
        inspector.check_region_values(record, standbys)
    );
    let findings = || rights.iter().chain(&values);
    // A right that only a write can show is unknown, and counts as granted: the provider will never say more.
    let failed = findings().find(|it| it.outcome == RuleOutcome::Fail);
    match failed.or_else(|| findings().find(|it| it.is_inconclusive())) {
        Some(it) => Err(WriteFailure::new(&it.detail, cause(inspector, it))),
        None => Ok(()),
    }
}

async fn read(inspector: &Inspector, record: &Record) -> Result<(), WriteFailure> {
    let Err(error) = inspector.read(record).await else {
        return Ok(());
    };
    let fails_zone =
        |it: &Finding| it.outcome == RuleOutcome::Fail && cause(inspector, it) == Cause::Zone;
    let cause = if error.retryable() {
        Cause::NoAnswer
    } else if inspector
        .check_permissions(record)
        .await
        .iter()
        .any(fails_zone)
    {
        Cause::Zone
    } else {
        Cause::Record
    };
    Err(WriteFailure::new(&error.to_string(), cause))
}

async fn in_time(
    check: impl Future<Output = Result<(), WriteFailure>>,
) -> Result<(), WriteFailure> {
    timeout(RECORD_TIMEOUT, check).await.unwrap_or_else(|_| {
        let why = format!("no answer within {} s", RECORD_TIMEOUT.as_secs());
        Err(WriteFailure::new(&why, Cause::NoAnswer))
    })
}

fn cause(inspector: &Inspector, finding: &Finding) -> Cause {
    match &*finding.subject {
        _ if finding.is_inconclusive() => Cause::NoAnswer,
        subject::CREDENTIALS | subject::CLOCK | subject::ZONE => Cause::Zone,
        subject::PERMISSIONS if inspector.grants_whole_zones() => Cause::Zone,
        _ => Cause::Record,
    }
}
