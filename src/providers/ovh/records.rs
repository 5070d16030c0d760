//! Records of OVH's DNS zones.
//!
//! Edits are staged in the zone, and `refresh` publishes them. A write goes
//!
//! ```text
//! read ── as expected? ──▶ stage values ─▶ read back ─▶ refresh ─▶ status ─▶ stage fence ─▶ read back ─▶ refresh
//!            │ no                              │ other                                         │ other
//!            ▼                                 ▼                                               ▼
//!          Stale                         Indeterminate                                   Indeterminate
//! ```
//!
//! * A reading shows what is staged, and the API cannot tell whether that was published. A write that died between
//!   staging and refresh still has an older fence, and is repeated.
//! * A value is changed in place (`PUT`) where possible. Otherwise the new value is added before the old one is
//!   deleted. If somebody publishes the zone in between, the record is not empty and has only values of regions
//!   (invariant 5).
//! * `refresh` publishes everything that is staged in the zone, including unpublished edits of other people to other
//!   records. The API has no partial refresh and shows no difference. The provider checks only the record and its fence
//!   just before. If people work in the zone, give the record a zone of its own.
//! * OVH silently raises a TTL below 60 to 60, and replaces 0 by its own default. `normalize` says so before a write.

use futures::future::{join, try_join_all};
use reqwest::Method;
use serde_json::{Value, json};

use super::client::CallError;
use super::entry::{self, Entry, Soa, Status};
use super::{Ovh, interim_fence};
use crate::core::{DomainName, Record, RrSet, Sabotage, excerpt};
use crate::providers::conditional_write::zone_file_text;
use crate::providers::http::CallKind;
use crate::providers::{
    ConditionalWrite, FenceReading, Provider, ProviderError, Reading, Receipt, Result,
};

/// The most records of one name and type that are read: more than any RRset that fails over has.
const ENTRIES_LIMIT: usize = 100;

/// How the API addresses one RRset.
#[derive(Debug)]
struct RecordPath<'a> {
    record: &'a Record,
    /// The name within the zone.
    sub_domain: String,
    field_type: String,
}

/// Where a record and its fence are.
fn paths(record: &Record) -> Result<(RecordPath<'_>, RecordPath<'_>)> {
    let path = |name: &DomainName, field_type: String| match name.relative_to(&record.zone) {
        Some(sub_domain) => Ok(RecordPath {
            record,
            sub_domain: sub_domain.to_owned(),
            field_type,
        }),
        None => Err(ProviderError::bug(format!(
            "{name} is not in zone {}",
            record.zone
        ))),
    };
    Ok((
        path(&record.name, record.rtype.to_string())?,
        path(&record.fence_name(), "TXT".to_owned())?,
    ))
}

/// The staged record and fence, with OVH's ids.
pub(super) struct Staged {
    pub(super) reading: Reading,
    pub(super) entries: Vec<Entry>,
    pub(super) fence_entries: Vec<Entry>,
}

impl Ovh {
    pub(super) async fn read_records(&self, record: &Record) -> Result<Reading> {
        Ok(self.published(record, self.staged(record).await?.reading))
    }

    pub(super) async fn write_records(&self, change: &ConditionalWrite) -> Result<Receipt> {
        change.check()?;
        let record = &change.record;
        let (at, fence_at) = paths(record)?;
        let wanted = self.normalize(&change.rrset);

        // Until the first refresh, edits are only staged, and clients still get the old record.
        let before = self.staged(record).await?;
        change.require_condition(&self.published(record, before.reading.clone()))?;
        let targets: Vec<_> = wanted.values.iter().map(zone_file_text).collect();
        let old = canonical(record, before.entries)?;
        let interim = interim_fence(change);
        if let FenceReading::Present(fence) = &interim
            && before.reading.fence != interim
        {
            self.stage(
                &fence_at,
                &before.fence_entries,
                &[entry::quote(&fence.to_string())],
                wanted.ttl,
            )
            .await?;
        }
        self.stage(&at, &old, &targets, wanted.ttl).await?;
        let staged = self.confirm(record, &wanted, &interim).await?;
        self.refresh(record).await?;

        let publication = async {
            let deployed = self.check_deployed(record).await?;
            let fence = entry::quote(&change.fence.to_string());
            self.stage(&fence_at, &staged.fence_entries, &[fence], wanted.ttl)
                .await?;
            self.confirm(
                record,
                &wanted,
                &FenceReading::Present(change.fence.clone()),
            )
            .await?;
            self.refresh(record).await?;
            Ok(deployed)
        };
        let deployed = self.publish_fence(change, publication).await?;
        Ok(self.receipt(record, change, &wanted, deployed).await)
    }

    /// Reads the staged records of one name and type.
    async fn entries(&self, at: &RecordPath<'_>) -> Result<Vec<Entry>> {
        let RecordPath {
            record,
            sub_domain,
            field_type,
        } = at;
        let path = format!("/domain/zone/{}/record", record.zone);
        let failed = |error: CallError| error.into_provider_error(CallKind::Read);
        let ids: Vec<u64> = self
            .get(
                &path,
                &[("fieldType", field_type), ("subDomain", sub_domain)],
            )
            .await
            .map_err(failed)?;
        if ids.len() > ENTRIES_LIMIT {
            return Err(ProviderError::permanent(
                format!(
                    "{record} has {} records of type {field_type} at OVH",
                    ids.len()
                ),
                format!("remove all but a few; more than {ENTRIES_LIMIT} are not read"),
            ));
        }
        let paths: Vec<_> = ids.iter().map(|id| format!("{path}/{id}")).collect();
        let entries = try_join_all(paths.iter().map(|path| self.get::<Entry>(path, &[])))
            .await
            .map_err(|error| match error {
                CallError::Refused(refusal) if refusal.status == 404 => ProviderError::transient(
                    format!("a record was deleted during the read: {refusal}"),
                ),
                other => failed(other),
            })?;
        Ok(entries
            .into_iter()
            .filter(|entry| entry.is_at(sub_domain, field_type))
            .collect())
    }

    /// Reads the staged record and fence.
    pub(super) async fn staged(&self, record: &Record) -> Result<Staged> {
        let (at, fence_at) = paths(record)?;
        let (rrset, fence) = join(self.entries(&at), self.entries(&fence_at)).await;
        let (entries, fence_entries) = (rrset?, fence?);
        let rrset = entry::rrset(record.rtype, &record.zone, &entries);
        let rrset = rrset.map_err(|error| ProviderError::unwritable(record, &error))?;
        let fence = FenceReading::from_texts(
            fence_entries
                .iter()
                .map(|entry| entry::unquote(&entry.target))
                .collect(),
        );
        Ok(Staged {
            reading: Reading { rrset, fence },
            entries,
            fence_entries,
        })
    }

    /// Stages exactly `targets` for one name and type. Targets that stay are not touched. Each new one replaces an old
    /// one, or is added if there are none left. The remaining old ones are deleted last.
    async fn stage(
        &self,
        rrset: &RecordPath<'_>,
        old: &[Entry],
        targets: &[String],
        ttl: u32,
    ) -> Result<()> {
        let path = format!("/domain/zone/{}/record", rrset.record.zone);
        let mut spare: Vec<&Entry> = Vec::new();
        let mut kept: Vec<&Entry> = Vec::new();
        for entry in old {
            let wanted = targets.contains(&entry.target)
                && !kept.iter().any(|kept| kept.target == entry.target);
            if wanted {
                kept.push(entry)
            } else {
                spare.push(entry)
            }
        }
        for entry in kept.iter().filter(|entry| entry.ttl() != ttl) {
            self.update_entry(&path, entry.id, &entry.target, ttl)
                .await?;
        }
        let mut spare = spare.into_iter();
        for target in targets
            .iter()
            .filter(|target| !kept.iter().any(|kept| kept.target == **target))
        {
            if let Some(entry) = spare.next() {
                self.update_entry(&path, entry.id, target, ttl).await?;
            } else {
                let RecordPath {
                    sub_domain,
                    field_type,
                    ..
                } = rrset;
                let body = json!({ "fieldType": field_type, "subDomain": sub_domain, "target": target, "ttl": ttl });
                self.change(Method::POST, &path, Some(body)).await?;
            }
        }
        for entry in spare {
            self.change(Method::DELETE, &format!("{path}/{}", entry.id), None)
                .await?;
        }
        Ok(())
    }

    async fn update_entry(&self, path: &str, id: u64, target: &str, ttl: u32) -> Result<()> {
        self.change(
            Method::PUT,
            &format!("{path}/{id}"),
            Some(json!({ "target": target, "ttl": ttl })),
        )
        .await
    }

    /// Sends a call that stages or publishes. If a record no longer exists, somebody deleted it after the read.
    async fn change(&self, method: Method, path: &str, body: Option<Value>) -> Result<()> {
        match self
            .client
            .call(
                method,
                path,
                &[],
                body.map(|body| body.to_string()).as_deref(),
            )
            .await
        {
            Ok(_) => Ok(()),
            Err(CallError::Refused(refusal))
                if refusal.status == 404 && path.contains("/record/") =>
            {
                Err(ProviderError::Stale(format!(
                    "a record was deleted after the read: {refusal}"
                )))
            }
            Err(error) => Err(error.into_provider_error(CallKind::Write)),
        }
    }

    /// Publishes the zone. If this fails, the write fails: nothing is published before.
    async fn refresh(&self, record: &Record) -> Result<()> {
        self.change(
            Method::POST,
            &format!("/domain/zone/{}/refresh", record.zone),
            None,
        )
        .await
    }

    /// Fails if OVH reports an error in the zone that it should publish. If OVH does not answer, that is no error: the
    /// leader asks the nameservers next anyway.
    async fn check_deployed(&self, record: &Record) -> Result<&'static str> {
        let path = format!("/domain/zone/{}/status", record.zone);
        match self.get::<Status>(&path, &[]).await {
            Ok(status) if !status.errors.is_empty() => {
                let errors = excerpt(&status.errors.join("; "));
                let message = format!("OVH does not publish zone {}: {errors}", record.zone);
                Err(ProviderError::permanent(message, "repair the zone at OVH"))
            }
            Ok(Status {
                is_deployed: true, ..
            }) => Ok("deployed"),
            Ok(_) => Ok("deployment under way"),
            Err(_) => Ok("deployment unknown"),
        }
    }

    /// Checks, just before a refresh, that it will publish the right record and fence. Returns what is staged.
    async fn confirm(
        &self,
        record: &Record,
        wanted: &RrSet,
        fence: &FenceReading,
    ) -> Result<Staged> {
        let staged = self.staged(record).await?;
        let Reading {
            rrset,
            fence: staged_fence,
        } = &staged.reading;
        if Sabotage::NoFence.active() || rrset.as_ref() == Some(wanted) && staged_fence == fence {
            return Ok(staged);
        }
        Err(ProviderError::Indeterminate(format!(
            "somebody else is editing {record}: staged is {}; this write did not publish it",
            staged.reading
        )))
    }

    /// Serial, deployment, and a TTL that OVH raised.
    async fn receipt(
        &self,
        record: &Record,
        change: &ConditionalWrite,
        wanted: &RrSet,
        deployed: &str,
    ) -> Receipt {
        let soa = self
            .get::<Soa>(&format!("/domain/zone/{}/soa", record.zone), &[])
            .await;
        let serial = soa.map_or("unknown".to_owned(), |soa| soa.serial.to_string());
        let ttl = if wanted.ttl == change.rrset.ttl {
            String::new()
        } else {
            format!(", TTL {} raised to {}", change.rrset.ttl, wanted.ttl)
        };
        Receipt(format!(
            "{} refreshed zone {}: serial {serial}, {deployed}{ttl}",
            self.client.endpoint(),
            record.zone
        ))
    }
}

/// The entries with every target in the same spelling, so that equal values are equal texts.
pub(super) fn canonical(record: &Record, entries: Vec<Entry>) -> Result<Vec<Entry>> {
    let entries = entries.into_iter().map(|old| {
        let value = entry::value(record.rtype, &record.zone, &old.target)?;
        Ok(Entry {
            target: zone_file_text(&value),
            ..old
        })
    });
    entries
        .collect::<Result<_, String>>()
        .map_err(|error| ProviderError::unwritable(record, &error))
}
