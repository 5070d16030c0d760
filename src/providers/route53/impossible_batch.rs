//! A batch that Route 53 must refuse. It checks the permissions first and then lists the faults, so its refusal tells about a real batch.

use aws_sdk_route53::types::{ChangeAction, ChangeBatch, ResourceRecordSet};

use super::errors::{CHANGE_CALL, InvalidBatch, ROUTE53};
use super::{CurrentSets, Route53, entry};
use crate::aws::paid;
use crate::http::CallKind;
use crate::impossible_write::{example_value, unwritten_text};
use crate::{ProviderError, Result};
use quorate_rules::Record;

impl Route53 {
    /// Asks to replace what was found by the `new` sets, and to delete a fence that does not exist. So it changes nothing.
    ///
    /// It succeeds only if Route 53 refuses the batch for a mismatch, and names no other fault.
    pub(super) async fn try_batch(
        &self,
        record: &Record,
        found: &CurrentSets,
        new: &[ResourceRecordSet],
    ) -> Result<()> {
        let unwritten_fence = [entry::fence(record, &unwritten_text(), 1)?];
        let new_fence = [match &found.fence {
            Some(fence) => slightly_changed(fence),
            None => entry::fence(record, &unwritten_text(), 1)?,
        }];
        let mut batch =
            ChangeBatch::builder().comment("quorate: a check of permissions that changes nothing");
        for (action, sets) in [
            (ChangeAction::Delete, found.sets.as_slice()),
            (ChangeAction::Create, new),
            (ChangeAction::Delete, &unwritten_fence),
            (ChangeAction::Create, &new_fence),
        ] {
            for set in sets {
                batch = batch.changes(entry::change(action.clone(), set)?);
            }
        }

        let zone = self.zone_id(&record.zone).await?;
        let call = self
            .client()
            .await
            .change_resource_record_sets()
            .hosted_zone_id(zone)
            .change_batch(batch.build()?);
        let Err(error) = paid(&self.budget, call.send()).await? else {
            return Err(ProviderError::transient(
                "a batch that Route 53 must refuse was answered with success".to_owned(),
            ));
        };
        match InvalidBatch::of(&error) {
            Some(InvalidBatch::Mismatch(_)) => Ok(()),
            Some(InvalidBatch::MismatchAndMore(message)) => Err(ProviderError::transient(message)),
            Some(InvalidBatch::Lasting { message, hint }) => {
                Err(ProviderError::permanent(message, hint))
            }
            // Nothing is in doubt without an answer.
            None => Err(ROUTE53.error(&error, CHANGE_CALL, CallKind::Read)),
        }
    }
}

/// New sets that differ from those found, because a protection does not refuse a change that modifies nothing.
pub(super) fn smallest_change(
    record: &Record,
    found: &CurrentSets,
) -> Result<Vec<ResourceRecordSet>> {
    if !found.sets.is_empty() {
        return Ok(found.sets.iter().map(slightly_changed).collect());
    }
    // IAM judges only the names that a batch has.
    let set = ResourceRecordSet::builder()
        .name(record.name.as_str())
        .r#type(entry::rr_type(record)?)
        .ttl(1)
        .resource_records(entry::one(example_value(record.rtype))?);
    Ok(vec![set.build()?])
}

/// The same values with a weight or a TTL that differs by one. Weighted sets of one name must keep the same TTL.
///
/// A plain alias has neither, and stays as it is. The check of the regions' values tries to change it.
fn slightly_changed(set: &ResourceRecordSet) -> ResourceRecordSet {
    let mut changed = set.clone();
    if let Some(number) = changed.weight.as_mut().or(changed.ttl.as_mut()) {
        *number ^= 1;
    }
    changed
}
