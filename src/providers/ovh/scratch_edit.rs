//! Proves the rights of a service account on a TXT record that is staged, and deleted again before any `refresh`.
//!
//! If somebody publishes the zone in between, DNS has that record until the next publication. Nothing reads it.

use reqwest::Method;
use serde_json::{Value, json};

use super::client::CallError;
use super::entry::{Entry, quote};
use super::permissions::account_lacks_right;
use super::staged::RecordPath;
use super::{MIN_TTL, Ovh};
use crate::http::CallKind;
use crate::{Finding, ProviderError, Result};
use quorate_rules::{ClusterId, DomainName, Record};

const SCRATCH_LABEL: &str = "_quorate-check";

/// Why the edits have ended early.
enum Stop {
    Refused(Finding),
    Failed(ProviderError),
}

impl Ovh {
    /// The finding, if OVH has refused one of the edits.
    pub(super) async fn edit_unpublished(
        &self,
        record: &Record,
        cluster: &ClusterId,
    ) -> Result<Option<Finding>> {
        match self.create_change_delete(record, cluster).await {
            Ok(()) => Ok(None),
            Err(Stop::Refused(finding)) => Ok(Some(finding)),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    async fn create_change_delete(&self, record: &Record, cluster: &ClusterId) -> Result<(), Stop> {
        let zone = &record.zone;
        let at = RecordPath {
            record,
            sub_domain: SCRATCH_LABEL.to_owned(),
            field_type: "TXT".to_owned(),
        };
        let target = quote(&format!("a check by the Quorate cluster {cluster}"));

        // An earlier attempt may have left its record. Using that one keeps the zone from filling up.
        let mut entries = self.entries(&at).await.map_err(Stop::Failed)?;
        entries.retain(|entry| entry.target == target);
        if entries.is_empty() {
            let body = json!({ "fieldType": "TXT", "subDomain": SCRATCH_LABEL, "target": target, "ttl": MIN_TTL });
            let answer = self.try_call(zone, Method::POST, "", Some(body)).await?;
            let entry: Entry = crate::json::decode(&answer).map_err(|error| {
                Stop::Failed(ProviderError::transient(format!(
                    "OVH's answer to a new record is not what it documents: {error}"
                )))
            })?;
            self.notes().add_entry(zone, entry.clone());
            entries.push(entry);
        }

        for entry in entries {
            let id = format!("/{}", entry.id);
            let body = json!({ "target": target, "ttl": 2 * MIN_TTL });
            let changed = self.try_call(zone, Method::PUT, &id, Some(body)).await;
            // OVH can hide a new record for a while. Then the next attempt needs this one.
            if let Err(Stop::Failed(_)) = changed {
                return changed.map(drop);
            }
            let deleted = self.try_call(zone, Method::DELETE, &id, None).await;
            changed.and(deleted)?;
        }
        Ok(())
    }

    /// `id` is empty, or begins with a slash.
    async fn try_call(
        &self,
        zone: &DomainName,
        method: Method,
        id: &str,
        body: Option<Value>,
    ) -> Result<Vec<u8>, Stop> {
        let verb = match method {
            Method::POST => "create",
            Method::DELETE => "delete",
            _ => "edit",
        };
        let path = format!("/domain/zone/{zone}/record{id}");
        let body = body.map(|body| body.to_string());
        let answer = self.client.call(method, &path, &[], body.as_deref()).await;
        answer.map_err(|error| match error {
            // The refusal's own text has the record's id, which differs each time.
            CallError::Refused(refusal) if refusal.lacks_right() => {
                Stop::Refused(account_lacks_right(&format!("{verb} records in {zone}")))
            }
            error => Stop::Failed(error.into_provider_error(CallKind::Write)),
        })
    }
}
