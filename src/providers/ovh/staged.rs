//! Reads what is staged in a zone. Records that wait at the same time share the calls.

use std::slice;

use futures::future::{join, join_all, try_join_all};
use serde::Deserialize;

use super::Ovh;
use super::client::{CallError, ID_SEPARATOR};
use super::entry::{self, Entry, Soa};
use crate::http::CallKind;
use crate::{FenceReading, ProviderError, Reading, Result};
use quorate_rules::{DomainName, Record};

/// How many entries one call reads. More ids would make the URL too long for some gateways.
const IDS_PER_CALL: usize = 100;
/// The calls that read one record and its fence by their names.
pub(super) const CALLS_BY_NAME: u32 = 4;
/// The most records of one name and type that are read: more than any RRset that fails over has.
const ENTRIES_LIMIT: usize = 100;
/// The default TTL that is assumed for a zone whose own was never read, in seconds.
const ASSUMED_TTL: u32 = 3600;

/// How the API addresses one RRset.
#[derive(Debug)]
pub(super) struct RecordPath<'a> {
    pub(super) record: &'a Record,
    /// The name within the zone.
    pub(super) sub_domain: String,
    pub(super) field_type: String,
}

/// Where a record and its fence are.
pub(super) fn paths(record: &Record) -> Result<(RecordPath<'_>, RecordPath<'_>)> {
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
#[derive(Debug)]
pub(super) struct Staged {
    pub(super) reading: Reading,
    pub(super) entries: Vec<Entry>,
    pub(super) fence_entries: Vec<Entry>,
}

/// One item of the answer to a call with several ids.
#[derive(Debug, Deserialize)]
struct Item {
    value: Entry,
}

impl Ovh {
    /// Reads the staged record and fence.
    pub(super) async fn staged(&self, record: &Record) -> Result<Staged> {
        let reads = self.reads.of(&record.zone);
        reads
            .read(record.clone(), |records| self.staged_together(records))
            .await
    }

    /// Reads each record and its fence. All are in one zone.
    pub(super) async fn staged_together(&self, records: Vec<Record>) -> Vec<Result<Staged>> {
        match self.whole_zone(&records).await {
            Ok(Some(entries)) => {
                let default_ttl = self.default_ttl(&records, &entries).await;
                let select = |record| select(record, &entries, default_ttl);
                records.iter().map(select).collect()
            }
            Ok(None) => join_all(records.iter().map(|record| self.staged_by_name(record))).await,
            Err(error) => records.iter().map(|_| Err(error.clone())).collect(),
        }
    }

    /// Every entry of the zone. `None` if reading name by name takes fewer calls, or if OVH does not answer several ids as expected.
    async fn whole_zone(&self, records: &[Record]) -> Result<Option<Vec<Entry>>> {
        let [first, _, ..] = records else {
            return Ok(None);
        };
        self.all_entries(&first.zone, records.len() * CALLS_BY_NAME as usize)
            .await
    }

    /// `None` if that takes more than `calls`, or if OVH does not answer several ids as expected.
    pub(super) async fn all_entries(
        &self,
        zone: &DomainName,
        calls: usize,
    ) -> Result<Option<Vec<Entry>>> {
        let path = format!("/domain/zone/{zone}/record");
        let listed = self.get::<Vec<u64>>(&path, &[]).await;
        let ids = listed.map_err(|error| error.into_provider_error(CallKind::Read))?;
        if ids.len().div_ceil(IDS_PER_CALL) > calls {
            return Ok(None);
        }

        let mut entries = vec![];
        for ids in ids.chunks(IDS_PER_CALL) {
            let texts: Vec<_> = ids.iter().map(ToString::to_string).collect();
            let path = format!("{path}/{}", texts.join(ID_SEPARATOR));
            let read = if ids.len() == 1 {
                self.get::<Entry>(&path, &[])
                    .await
                    .map(|value| vec![Item { value }])
            } else {
                self.get_optional::<Vec<Item>>(&path).await
            };
            match read {
                Ok(items) if items.len() == ids.len() => {
                    entries.extend(items.into_iter().map(|item| item.value))
                }
                // A key may be limited to single ids, and an entry may just have been deleted.
                Ok(_) | Err(_) => return Ok(None),
            }
        }
        let mut notes = self.notes();
        for id in ids {
            notes.note_shown(id);
        }
        Ok(Some(entries))
    }

    pub(super) async fn staged_by_name(&self, record: &Record) -> Result<Staged> {
        let (at, fence_at) = paths(record)?;
        let (entries, fences) = join(self.entries(&at), self.entries(&fence_at)).await;
        let entries = [entries?, fences?].concat();
        let default_ttl = self.default_ttl(slice::from_ref(record), &entries).await;
        select(record, &entries, default_ttl)
    }

    /// What a TTL of 0 means in the zone of these records. OVH is asked only if one of them has it, and no switch fails for want of
    /// the answer.
    async fn default_ttl(&self, records: &[Record], entries: &[Entry]) -> u32 {
        let has_default = |record: &&Record| {
            let is_own = |entry: &Entry| {
                paths(record).is_ok_and(|(at, _)| entry.is_at(&at.sub_domain, &at.field_type))
            };
            entries.iter().any(|it| it.ttl() == 0 && is_own(it))
        };
        let Some(Record { zone, .. }) = records.iter().find(has_default) else {
            return ASSUMED_TTL;
        };
        let path = format!("/domain/zone/{zone}/soa");
        let soa = self.get_optional::<Soa>(&path).await;
        let mut notes = self.notes();
        if let Some(ttl @ 1..) = soa.ok().and_then(|soa| soa.ttl) {
            notes.default_ttls.insert(zone.clone(), ttl);
        }
        notes.default_ttls.get(zone).copied().unwrap_or(ASSUMED_TTL)
    }

    /// Reads the staged records of one name and type.
    pub(super) async fn entries(&self, at: &RecordPath<'_>) -> Result<Vec<Entry>> {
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
        let read = async |id: u64| match self.get::<Entry>(&format!("{path}/{id}"), &[]).await {
            // For a while, OVH can list a new record and not show it.
            Err(CallError::Refused(refusal)) if refusal.status == 404 => {
                self.notes().new_entry(id).ok_or_else(|| {
                    let why = format!("a record is new, or was deleted during the read: {refusal}");
                    ProviderError::transient(why)
                })
            }
            answer => answer
                .inspect(|_| self.notes().note_shown(id))
                .map_err(failed),
        };
        let entries = try_join_all(ids.into_iter().map(read)).await?;
        Ok(entries
            .into_iter()
            .filter(|entry| entry.is_at(sub_domain, field_type))
            .collect())
    }
}

/// The record and its fence among these entries. A wildcard is an entry of its own, and stands for no other name here.
fn select(record: &Record, all: &[Entry], default_ttl: u32) -> Result<Staged> {
    let at = |path: RecordPath<'_>| -> Vec<Entry> {
        let found = all
            .iter()
            .filter(|entry| entry.is_at(&path.sub_domain, &path.field_type));
        found.cloned().collect()
    };
    let (record_at, fence_at) = paths(record)?;
    let entries = at(record_at);
    let fence_entries = at(fence_at);
    let rrset = entry::rrset(record.rtype, &record.zone, &entries, default_ttl);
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
