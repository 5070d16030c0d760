//! What the DNS APIs of Google, Azure and Hetzner share: JSON calls with a token, and zones that list their record sets in pages.

mod client;
mod listing;
mod tokens;
pub(crate) mod zone_listing;

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Finding, ProviderError, Result, subject};
pub(super) use client::{Client, Dialect};
pub use client::{Failure, Refusal, Request};
pub(super) use listing::{Listing, Page, SetKey, Zones};
use quorate_rules::{Record, RecordValue, RegionName, RrSet, excerpt};
pub(super) use tokens::{Session, TokenSource, bearer};

/// Gives a record set of a [`Listing`] its type.
pub fn decode<T: DeserializeOwned>(record: &Record, set: Value) -> Result<T> {
    serde_json::from_value(set).map_err(|error| {
        let why = excerpt(&error.to_string());
        ProviderError::transient(format!(
            "the answer for {record} is not as documented: {why}"
        ))
    })
}

/// `None` without values.
pub(super) fn rrset<'t>(
    record: &Record,
    ttl: u32,
    texts: impl IntoIterator<Item = &'t str>,
) -> Result<Option<RrSet>> {
    let values: BTreeSet<_> = texts
        .into_iter()
        .map(|text| RecordValue::parse(record.rtype, text))
        .collect::<Result<_, _>>()
        .map_err(|error| ProviderError::unwritable(record, &excerpt(&error.to_string())))?;
    Ok((!values.is_empty()).then_some(RrSet { ttl, values }))
}

/// What a record that was read proves, followed by the finding on writes.
pub(super) fn findings(dialect: &Dialect, record: &Record, writes: Finding) -> Vec<Finding> {
    let name = dialect.name;
    vec![
        Finding::pass(subject::CREDENTIALS, format!("{name} accepts them")),
        Finding::pass(
            subject::ZONE,
            format!("{name} serves {} to them", record.zone),
        ),
        writes,
    ]
}

/// Finds out whose fault it is that a record was not read. That of one record must not count against the rest of its zone.
pub(super) async fn unreadable(
    api: &dyn Zones,
    record: &Record,
    key: SetKey,
    error: &ProviderError,
) -> Vec<Finding> {
    let subject = if !record.rtype.is_in_dns()
        || !error.retryable() && api.look_up(&record.zone, &key).await.is_ok()
    {
        subject::RECORD
    } else if api.client().has_token() {
        subject::ZONE
    } else {
        subject::CREDENTIALS
    };
    vec![Finding::from_error(subject, error)]
}

/// Judges the answer to a write that cannot succeed. Permissions are checked first, so the `expected` refusal proves them.
pub(super) fn impossible_write<T>(
    record: &Record,
    answer: Result<T, Failure>,
    expected: impl Fn(&Refusal) -> bool,
) -> Finding {
    match answer {
        Err(Failure::Refused(refusal)) if expected(&refusal) => Finding::pass(
            subject::PERMISSIONS,
            format!(
                "they may change {} {} and its marker",
                record.name, record.rtype
            ),
        ),
        Err(failure) => Finding::from_error(subject::PERMISSIONS, &failure.into()),
        Ok(_) => Finding::inconclusive(
            subject::PERMISSIONS,
            "a write that the provider must refuse was answered with success",
        ),
    }
}

/// A failure for each region that has more values than a record set takes.
pub(super) fn too_many_values(
    dialect: &Dialect,
    limit: usize,
    regions: &[(RegionName, RrSet)],
) -> Vec<Finding> {
    let finding = |(region, rrset): &(RegionName, RrSet)| {
        Finding::fail(
            subject::VALUES,
            format!(
                "{region} has {} values, and {} takes {limit}",
                rrset.values.len(),
                dialect.name
            ),
            "give the region fewer addresses, or a load balancer",
        )
    };
    regions
        .iter()
        .filter(|(_, rrset)| rrset.values.len() > limit)
        .map(finding)
        .collect()
}
