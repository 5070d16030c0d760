//! Reads the records of a zone that wait at the same time, with one call.

use futures::future::{join_all, try_join};

use super::entry::Entry;
use super::{Cloudflare, CurrentRecords, entry};
use crate::{ProviderError, Reading, Result};
use quorate_rules::{DomainName, Record};

/// The most records of one name and type that are read: more than any RRset that fails over has.
const ENTRIES_LIMIT: usize = 100;
/// The most entries in one answer. A zone with more is read name by name.
pub(super) const PAGE: &str = "2000";

impl Cloudflare {
    /// Reads each record and its fence. All are in one zone.
    pub(super) async fn find_together(&self, records: Vec<Record>) -> Vec<Result<CurrentRecords>> {
        let listed = async {
            let zone = self.zones.id(&self.client, &records[0].zone).await?;
            let entries = self.list(&zone, &records).await?;
            Ok::<_, ProviderError>((zone, entries))
        };
        match listed.await {
            Ok((zone, Some(entries))) => records
                .iter()
                .map(|record| self.select(&zone, record, &entries))
                .collect(),
            Ok((zone, None)) => {
                join_all(
                    records
                        .iter()
                        .map(|record| self.find_by_name(&zone, record)),
                )
                .await
            }
            Err(error) => records.iter().map(|_| Err(error.clone())).collect(),
        }
    }

    /// Entries of the zone, among them all of these records and their fences. `None` if they do not fit into one answer.
    async fn list(&self, zone: &str, records: &[Record]) -> Result<Option<Vec<Entry>>> {
        let zone_name = &records[0].zone;
        let ending = common_ending(records);
        let is_whole_zone = ending == zone_name.as_str();
        if is_whole_zone && self.notes().large_zones.contains(zone_name) {
            return Ok(None);
        }

        let mut query = vec![("per_page", PAGE)];
        // Cloudflare may spell a zone's name in Unicode.
        if !is_whole_zone && !ending.contains("xn--") {
            query.push(("name.endswith", ending));
        }
        let path = format!("/zones/{zone}/dns_records");
        let entries = self.client.read_whole(&path, &query).await?;
        if entries.is_none() {
            self.notes().large_zones.insert(zone_name.clone());
        }
        Ok(entries)
    }

    async fn find_by_name(&self, zone: &str, record: &Record) -> Result<CurrentRecords> {
        let (entries, fences) = try_join(
            self.entries(zone, &record.name, &record.rtype.to_string()),
            self.entries(zone, &record.fence_name(), "TXT"),
        )
        .await?;
        self.select(zone, record, &[entries, fences].concat())
    }

    async fn entries(&self, zone: &str, name: &DomainName, rtype: &str) -> Result<Vec<Entry>> {
        let limit = ENTRIES_LIMIT.to_string();
        let query = [
            ("type", rtype),
            ("name.exact", name.as_str()),
            ("per_page", &limit),
        ];
        self.client
            .read(&format!("/zones/{zone}/dns_records"), &query)
            .await
    }

    /// The record and its fence among these entries. A wildcard is an entry of its own, and stands for no other name here.
    fn select(&self, zone: &str, record: &Record, all: &[Entry]) -> Result<CurrentRecords> {
        let at = |name: &DomainName, rtype: &str| {
            let found: Vec<Entry> = all
                .iter()
                .filter(|entry| entry.is_at(name, rtype))
                .cloned()
                .collect();
            if found.len() < ENTRIES_LIMIT {
                return Ok(found);
            }
            Err(ProviderError::permanent(
                format!(
                    "{name} has {} records of type {rtype} at Cloudflare",
                    found.len()
                ),
                format!("remove all but a few; {ENTRIES_LIMIT} and more are not read"),
            ))
        };
        let entries = at(&record.name, &record.rtype.to_string())?;
        let fence_entries = at(&record.fence_name(), "TXT")?;

        if entries.iter().any(Entry::is_hidden) {
            self.notes().hidden.insert(record.clone());
        } else {
            self.notes().hidden.remove(record);
        }
        let rrset = entry::rrset(record, &entries)
            .map_err(|error| ProviderError::unwritable(record, &error))?;
        Ok(CurrentRecords {
            zone: zone.to_owned(),
            reading: Reading {
                rrset,
                fence: entry::fence(&fence_entries),
            },
            entries,
            fence_entries,
        })
    }
}

/// The labels with which the names of all these records and of their fences end.
fn common_ending(records: &[Record]) -> &str {
    let mut ending = records[0].name.as_str();
    for record in records {
        for name in [&record.name, &record.fence_name()] {
            while !name.as_str().ends_with(ending) {
                ending = ending.split_once('.').map_or("", |(_, rest)| rest);
            }
        }
    }
    ending
}
