//! Reads and writes many records with few requests.

use std::{collections::BTreeMap, sync::Arc};

use aws_sdk_route53::types::{Change as SetChange, ChangeBatch, ResourceRecordSet, RrType};
use tokio::sync::OnceCell;

use super::errors::{ROUTE53, batch_error};
use super::{Route53, entry};
use crate::http::CallKind;
use crate::shared_calls::in_batches;
use crate::{ProviderError, Receipt, Result, aws::paid};
use quorate_rules::DomainName;

/// Record sets per request, the most that Route 53 returns. One name cannot have so many.
const PAGE: i32 = 300;
/// Records per batch. Route 53 takes 1,000 values, and a switch has four or more.
const BATCH: usize = 100;

/// Which record sets to read: those of one name and type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SetName {
    pub(super) zone: String,
    pub(super) name: DomainName,
    pub(super) rtype: RrType,
}

/// The record sets of one name and type. There are several if they have a routing policy.
pub(super) type Sets = Vec<ResourceRecordSet>;

/// What the write of one record changes. Route 53 makes all of these changes or none.
#[derive(Debug, Clone)]
pub(super) struct Changes {
    pub(super) zone: String,
    pub(super) comment: String,
    pub(super) sets: Vec<SetChange>,
}

/// A batch that Route 53 took.
#[derive(Debug)]
pub(super) struct SentBatch {
    pub(super) id: String,
    pub(super) zone: String,
    /// Whether the change has reached all nameservers.
    pub(super) status: OnceCell<String>,
}

impl SentBatch {
    pub(super) fn receipt(&self, status: &str) -> Receipt {
        Receipt(format!(
            "Route 53 took change {} of hosted zone {}: {status}",
            self.id, self.zone
        ))
    }
}

impl Route53 {
    /// Reads each record's sets and its fence's.
    ///
    /// A request returns the sets that follow a name, so most names need no request of their own.
    pub(super) async fn read_together(&self, records: Vec<[SetName; 2]>) -> Vec<Result<[Sets; 2]>> {
        let mut names: Vec<&SetName> = records.iter().flatten().collect();
        // Route 53 sorts them by the last label first.
        names.sort_by_cached_key(|wanted| {
            wanted
                .name
                .as_str()
                .rsplit('.')
                .map(str::to_owned)
                .collect::<Vec<_>>()
        });
        let mut found: BTreeMap<SetName, Result<Sets>> = BTreeMap::new();
        for wanted in &names {
            if found.contains_key(wanted) {
                continue;
            }
            match self.page(wanted).await {
                Ok(page) => found.extend(page.into_iter().map(|(name, sets)| (name, Ok(sets)))),
                // The error also applies to the other names in this zone.
                Err(error) => {
                    for other in names.iter().filter(|other| other.zone == wanted.zone) {
                        found
                            .entry((*other).clone())
                            .or_insert_with(|| Err(error.clone()));
                    }
                }
            }
        }
        records
            .iter()
            .map(|[record, fence]| Ok([found[record].clone()?, found[fence].clone()?]))
            .collect()
    }

    /// The record sets from this name on, as many as Route 53 returns at once.
    async fn page(&self, from: &SetName) -> Result<BTreeMap<SetName, Sets>> {
        let call = self
            .client()
            .await
            .list_resource_record_sets()
            .hosted_zone_id(&from.zone)
            .max_items(PAGE);
        let call = call
            .start_record_name(entry::spelling(&from.name))
            .start_record_type(from.rtype.clone());
        let answer = ROUTE53
            .call(
                &self.budget,
                "ListResourceRecordSets",
                CallKind::Read,
                call.send(),
            )
            .await?;
        let mut found = BTreeMap::from([(from.clone(), vec![])]);
        let mut last = None;
        for set in answer.resource_record_sets() {
            let Some(name) = entry::name(set.name()) else {
                continue;
            };
            let name = SetName {
                zone: from.zone.clone(),
                name,
                rtype: set.r#type().clone(),
            };
            found.entry(name.clone()).or_default().push(set.clone());
            last = Some(name);
        }
        // The next page may have more sets of the last name.
        if let Some(last) = last.filter(|last| answer.is_truncated() && last != from) {
            found.remove(&last);
        }
        Ok(found)
    }

    /// Writes each record. Those of one zone go into one batch.
    pub(super) async fn write_together(
        &self,
        records: Vec<Changes>,
    ) -> Vec<Result<Arc<SentBatch>>> {
        let mut zones: BTreeMap<&str, Vec<(usize, &Changes)>> = BTreeMap::new();
        for (i, changes) in records.iter().enumerate() {
            zones.entry(&changes.zone).or_default().push((i, changes));
        }
        let mut results = BTreeMap::new();
        for records in zones.values() {
            let sent = in_batches(records, BATCH, |batch| self.send(batch)).await;
            results.extend(records.iter().map(|(i, _)| *i).zip(sent));
        }
        results.into_values().collect()
    }

    /// Sends the changes of these records, which are all in one zone.
    async fn send(&self, records: &[(usize, &Changes)]) -> Result<Arc<SentBatch>> {
        let (_, Changes { zone, comment, .. }) = records[0];
        let comment = if records.len() == 1 {
            comment.clone()
        } else {
            format!("quorate: {} records", records.len())
        };
        // The records of one name all replace the same fence, and Route 53 refuses a batch that has a change twice.
        let mut changes: Vec<SetChange> = vec![];
        for change in records.iter().flat_map(|(_, changes)| &changes.sets) {
            if !changes
                .iter()
                .any(|earlier| is_same_change(earlier, change))
            {
                changes.push(change.clone());
            }
        }
        let batch = ChangeBatch::builder()
            .comment(comment)
            .set_changes(Some(changes))
            .build()?;
        let call = self
            .client()
            .await
            .change_resource_record_sets()
            .hosted_zone_id(zone)
            .change_batch(batch);
        let answer = paid(&self.budget, call.send())
            .await?
            .map_err(|error| batch_error(&error))?;
        // Route 53 answers with the change that it took. An answer without one came from somebody else.
        let Some(info) = answer.change_info().filter(|info| !info.id().is_empty()) else {
            return Err(ProviderError::Indeterminate(
                "Route 53 answered without naming a change".to_owned(),
            ));
        };
        let id = entry::bare_id(info.id()).to_owned();
        Ok(Arc::new(SentBatch {
            id,
            zone: zone.clone(),
            status: OnceCell::new(),
        }))
    }
}

/// The TTL of a new fence does not matter, and is that of the record that was written with it.
fn is_same_change(one: &SetChange, other: &SetChange) -> bool {
    let (Some(set), Some(other_set)) = (one.resource_record_set(), other.resource_record_set())
    else {
        return false;
    };
    one.action() == other.action()
        && *set.r#type() == RrType::Txt
        && set.name() == other_set.name()
        && set.resource_records() == other_set.resource_records()
}
